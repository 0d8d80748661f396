"""An HTTP client that keeps one connection to each server, and uses them in turn."""

import http.client
import itertools
import json
import socket
from collections.abc import Mapping, Sequence
from typing import Any


class HTTPClient:
    def __init__(self, ports: Sequence[int]) -> None:
        self._connections = [http.client.HTTPConnection("127.0.0.1", port, timeout=120) for port in ports]
        self._turns = itertools.cycle(self._connections)

    def request(self, method: str, target: str, body: bytes = b"", headers: Mapping[str, str] | None = None) -> bytes:
        """Returns the body of a successful response."""
        connection = next(self._turns)
        connection.request(method, target, body or None, dict(headers or {}))
        # A delayed acknowledgment would stall a server that sends the head and the body of a response separately.
        connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        response = connection.getresponse()
        content = response.read()
        assert response.status < 300, f"{method} {target} failed with {response.status}: {content[:500]!r}"
        return content

    def json(self, method: str, target: str, document: object = None, headers: Mapping[str, str] | None = None) -> Any:
        return json.loads(self.request(method, target, b"" if document is None else json.dumps(document).encode(), headers))

    def close(self) -> None:
        """Closes the connections before a server does so. The next request opens a new one."""
        for connection in self._connections:
            connection.close()
