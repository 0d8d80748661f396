"""A RESP2 and RESP3 client that returns error replies as values."""

import socket
import ssl
from collections.abc import Iterable, Sequence
from typing import Any, Self

Command = Sequence[object]


class Error(str):
    """An error reply."""


def is_error(reply: object, code: str | tuple[str, ...] = "") -> bool:
    return isinstance(reply, Error) and reply.startswith(code)


def encoded(command: Command) -> bytes:
    words = [word if isinstance(word, bytes) else str(word).encode() for word in command]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)


class Client:
    """`client("GET", "key")` returns the reply. Bulk strings are `str`, or `bytes` with `decode=False`."""

    def __init__(
        self, port: int, host: str = "127.0.0.1", *, timeout: float = 60, decode: bool = True, tls: ssl.SSLContext | None = None
    ) -> None:
        self.decode = decode
        self.socket = socket.create_connection((host, port), timeout=timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.file = self.socket.makefile("rb")

    def __call__(self, *words: object) -> Any:
        return self.pipeline([words])[0]

    def send(self, commands: Iterable[Command]) -> None:
        self.socket.sendall(b"".join(map(encoded, commands)))

    def pipeline(self, commands: Sequence[Command]) -> list[Any]:
        self.send(commands)
        return [self.reply() for _ in commands]

    def multi(self, *commands: Command) -> Any:
        """Runs the commands as a transaction and returns the reply to EXEC."""
        return self.pipeline([["MULTI"], *commands, ["EXEC"]])[-1]

    def raw(self, *words: object) -> Any:
        """Sends one command and returns its `raw_reply`."""
        self.send([words])
        return self.raw_reply()

    def reply(self) -> Any:
        """Reads the next reply. Sets and pushes become lists, and maps become dictionaries."""
        line = self._line()
        kind = line[:1]
        text = line[1:-2].decode(errors="replace")
        match kind:
            case b"+":
                return text
            case b"-":
                return Error(text)
            case b":" | b"(":
                return int(text)
            case b"$" | b"*" if text == "-1":
                return None
            case b"$" | b"=":
                value = self._bytes(int(text) + 2)[4 if kind == b"=" else 0 : -2]
                return value.decode(errors="replace") if self.decode else value
            case b"*" | b"~" | b">":
                return [self.reply() for _ in range(int(text))]
            case b"%":
                return {self.reply(): self.reply() for _ in range(int(text))}
            case b"_":
                return None
            case b",":
                return float(text)
            case b"#":
                return text == "t"
        raise ValueError(f"invalid RESP reply: {line!r}")

    def raw_reply(self) -> Any:
        """Reads the next reply as the bytes that were sent. An aggregate is a list of its header line and its elements."""
        line = self._line()
        kind = line[:1]
        if kind in b"$=" and int(line[1:]) >= 0:
            return line + self._bytes(int(line[1:]) + 2)
        if kind in b"*~>%" and int(line[1:]) >= 0:
            count = int(line[1:]) * (2 if kind == b"%" else 1)
            return [line, *(self.raw_reply() for _ in range(count))]
        return line

    def _line(self) -> bytes:
        line = self.file.readline()
        if not line.endswith(b"\n"):
            raise ConnectionError("the server closed the connection")
        return line

    def _bytes(self, count: int) -> bytes:
        data = self.file.read(count)
        if len(data) < count:
            raise ConnectionError("the server closed the connection in the middle of a reply")
        return data

    def close(self) -> None:
        self.file.close()
        self.socket.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
