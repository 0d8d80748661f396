"""Sends prepared HTTP requests in a closed loop. Unlike `http.client`, it is fast enough to keep the servers busy."""

import contextlib
import itertools
import random
import re
import selectors
import socket
import time
from collections.abc import Callable, Mapping, Sequence

TIMEOUT_SECONDS = 30
CONTENT_LENGTH = re.compile(rb"\r\ncontent-length: (\d+)\r\n", re.IGNORECASE)


def encode(method: str, target: str, headers: Mapping[str, str] | None = None, body: bytes = b"") -> bytes:
    fields = {"host": "localhost", **(headers or {}), "content-length": str(len(body))}
    lines = [f"{method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in fields.items())]
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body


def complete_body(response: bytes) -> bytes | None:
    """The body of a successful response, or None if more bytes are to come."""
    head, separator, body = response.partition(b"\r\n\r\n")
    if not separator:
        return None
    length = CONTENT_LENGTH.search(head + separator)
    assert length, f"the response has no length: {head!r}"
    assert head.startswith(b"HTTP/1.1 200"), f"a request failed: {response[:500]!r}"
    return body if len(body) == int(length[1]) else None


def repeat(ports: Sequence[int], requests: Sequence[bytes], is_right: Callable[[bytes], bool], clients: int, seconds: float) -> int:
    """Each client sends random requests, one at a time. Returns the number of responses."""
    count = 0
    with selectors.DefaultSelector() as selector, contextlib.ExitStack() as connections:
        received: dict[socket.socket, bytes] = {}
        for port in itertools.islice(itertools.cycle(ports), clients):
            connection = connections.enter_context(socket.create_connection(("127.0.0.1", port)))
            selector.register(connection, selectors.EVENT_READ, connection)
            received[connection] = b""
            connection.sendall(random.choice(requests))
        deadline = time.monotonic() + seconds
        while received:
            events = selector.select(TIMEOUT_SECONDS)
            assert events, f"no response has arrived for {TIMEOUT_SECONDS} s"
            for event, _ in events:
                connection = event.data
                part = connection.recv(1 << 16)
                assert part, "the server has closed a connection"
                received[connection] += part
                if (body := complete_body(received[connection])) is None:
                    continue
                assert is_right(body), f"unexpected response: {body[:500]!r}"
                count += 1
                if time.monotonic() < deadline:
                    received[connection] = b""
                    connection.sendall(random.choice(requests))
                else:
                    del received[connection]
                    selector.unregister(connection)
    return count
