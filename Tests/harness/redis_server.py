"""A real redis-server, for comparisons and as a source of imports."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from .process import Process
from .resp import Client


class RedisServer(Process):
    ready_pattern = "[Rr]eady to accept connections"

    def __init__(self, name: str, log_path: Path, binary: str, data: Path, port: int, options: Sequence[object]) -> None:
        super().__init__(name, log_path)
        self.binary = binary
        self.data = data
        self.port = port
        self.address = f"127.0.0.1:{port}"
        self.options = options

    def command(self) -> list[str]:
        defaults = ["--port", self.port, "--bind", "127.0.0.1", "--save", "", "--dir", self.data]
        return [str(word) for word in (self.binary, *defaults, *self.options)]

    def client(self, **options: Any) -> Client:
        return Client(self.port, **options)
