"""An HTTP client for several threads, whose connections are spread evenly over the servers."""

import http.client
import itertools
import json
import threading
from collections.abc import Mapping, Sequence
from typing import Any


class HTTPClient:
    def __init__(self, ports: Sequence[int]) -> None:
        self._ports = itertools.cycle(ports)
        self._connections: dict[int, http.client.HTTPConnection] = {}

    def request(self, method: str, target: str, body: bytes = b"", headers: Mapping[str, str] | None = None) -> bytes:
        """Returns the body of a successful response. Each thread has its own connection."""
        thread = threading.get_ident()
        if thread not in self._connections:
            self._connections[thread] = http.client.HTTPConnection("127.0.0.1", next(self._ports), timeout=120)
        connection = self._connections[thread]
        connection.request(method, target, body or None, dict(headers or {}))
        response = connection.getresponse()
        content = response.read()
        assert response.status < 300, f"{method} {target} failed with {response.status}: {content[:500]!r}"
        return content

    def json(self, method: str, target: str, document: object = None, headers: Mapping[str, str] | None = None) -> Any:
        return json.loads(self.request(method, target, b"" if document is None else json.dumps(document).encode(), headers))

    def close(self) -> None:
        """Closes the connections before a server does so. The next request opens a new one."""
        while self._connections:
            self._connections.popitem()[1].close()
