"""Starts clusters and other servers, and cleans up after them."""

import contextlib
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Self

from .cli import default_binary
from .node import Node
from .ports import Ports
from .process import Process, Program
from .redis_server import RedisServer
from .tls import Certificates
from .wait import until

LOG_TAIL_LINES = 40


class Cluster(list[Node]):
    """The nodes of one cluster, in the order in which they were added."""

    def __init__(self, launcher: "Launcher", directory: Path, prefix: str, options: dict[str, Any]) -> None:
        super().__init__()
        self.directory = directory
        self._launcher = launcher
        self._prefix = prefix
        self._options = options
        self._added = 0

    def add(self, name: str | None = None, *, start: bool = True, wait: bool = True, host: str = "127.0.0.1", **options: Any) -> Node:
        """Adds a node with the cluster's options and these (see `Node.configure`). Its seed is the first running node.

        With `wait`, returns when the cluster is healthy.
        """
        self._added += 1
        name = name or f"{self._prefix}{self._added}"
        # A replacement can have the name of an earlier node, but it has its own disk and log.
        data = self.directory / name
        if self._launcher.log_path(data).exists():
            data = self.directory / f"{name}-{self._added}"
        ports = {listener: self._launcher.port() for listener in ("listen", "resp", "http")}
        node = Node(name, self._launcher.log_path(data), self._launcher.binary, data, host, ports)
        seeds = [other.address for other in (self.running or self)[:1]]
        node.configure(**{"seed": seeds} | self._options | options)
        self._launcher.processes.append(node)
        self.append(node)
        if start:
            node.start()
            if wait:
                self.wait_until_healthy()
        return node

    @property
    def running(self) -> list[Node]:
        return [node for node in self if node.is_running]

    def wait_until_healthy(self, seconds: float = 120) -> None:
        """Waits until every running node reports a healthy cluster that consists of the running nodes."""
        nodes = self.running
        assert nodes, "no node is running"
        what = f"the cluster of {len(nodes)} is healthy"
        # Each check starts a process, so frequent checks would take the processor from the nodes.
        until(lambda: all(node.is_healthy(len(nodes)) for node in nodes), what, seconds, interval=0.25)

    def start(self, *, wait: bool = True) -> None:
        """Starts the nodes that are not running."""
        stopped = [node for node in self if not node.is_running]
        for node in stopped:
            node.launch()
        for node in stopped:
            node.wait_until_ready()
        if wait:
            self.wait_until_healthy()

    def stop(self) -> None:
        for node in self:
            node.stop()

    def kill(self) -> None:
        for node in self:
            node.kill()


class Launcher:
    """Owns a temporary `directory`, reserved ports and processes, until it is closed. Calling it starts a cluster."""

    def __init__(self, binary: str | Path | None = None) -> None:
        self.binary = str(binary or default_binary())
        self.directory = Path(tempfile.mkdtemp(prefix="gyre-test-"))
        self.processes: list[Process] = []
        # Callbacks registered here run after the processes have ended and before the directory is removed.
        self.cleanup = contextlib.ExitStack()
        self._ports = Ports()
        self._logs = self._new_directory("logs")

    def __call__(self, count: int = 3, *, prefix: str = "n", start: bool = True, wait: bool = True, **options: Any) -> Cluster:
        """Starts a cluster of nodes named n1, n2 and so on, and waits until it is healthy.

        The options are described at `Node.configure`; `certificates=True` creates an authority and turns TLS on. A cluster of
        one or two nodes has that many replicas unless `replicas` is given. For nodes that differ, call `add` on a cluster of 0.
        """
        if count in (1, 2):
            options.setdefault("replicas", count)
        if options.get("certificates") is True:
            options["certificates"] = self.certificates()
        nodes = Cluster(self, self._new_directory("cluster"), prefix, options)
        for _ in range(count):
            nodes.add(start=start, wait=False)
        if nodes and start and wait:
            nodes.wait_until_healthy()
        return nodes

    def redis(self, *options: object, binary: str = "redis-server", start: bool = True) -> RedisServer:
        """Starts a redis-server with these command-line options."""
        data = self._new_directory("redis")
        server = RedisServer(data.name, self.log_path(data), binary, data, self.port(), options)
        self.processes.append(server)
        if start:
            server.start()
        return server

    def spawn(self, *words: object, ready: str = "", env: Mapping[str, object] | None = None) -> Process:
        """Starts another program in the background, and waits until its output matches the regular expression `ready`."""
        name = f"{Path(str(words[0])).name}-{len(self.processes) + 1}"
        program = Program(name, self._logs / f"{name}.log", words, ready)
        program.env = env or {}
        self.processes.append(program)
        program.start()
        return program

    def certificates(self) -> Certificates:
        """Creates a certificate authority."""
        return Certificates(self._new_directory("certs"), self.binary)

    def preload(self, name: str) -> dict[str, object]:
        """Compiles preload/NAME.c, and returns the `env` of a process that loads it."""
        library = self.directory / f"{name}.so"
        if not library.exists():
            source = Path(__file__).with_name("preload") / f"{name}.c"
            subprocess.run(["gcc", "-Wall", "-Werror", "-shared", "-fPIC", "-o", library, source], check=True)
        return {"LD_PRELOAD": library}

    def clock_offset(self, seconds: int) -> dict[str, object]:
        """The `env` of a node or command whose wall clock is ahead by `seconds`, or behind if they are negative."""
        return self.preload("clock_offset") | {"TEST_CLOCK_OFFSET": seconds}

    def port(self) -> int:
        """Reserves a loopback port on which nothing listens."""
        return self._ports.take()

    def log_path(self, data: Path) -> Path:
        """The log file of the server whose data directory is `data`."""
        return self._logs / ("-".join(data.relative_to(self.directory).parts) + ".log")

    def take_crashes(self) -> list[str]:
        return [crash for process in self.processes for crash in process.take_crashes()]

    def log_tails(self) -> dict[str, str]:
        """The last lines of each log, by file name."""
        return {process.log_path.name: "\n".join(process.log().splitlines()[-LOG_TAIL_LINES:]) for process in self.processes}

    def save_logs(self, destination: Path) -> None:
        shutil.copytree(self._logs, destination, dirs_exist_ok=True)

    def close(self) -> None:
        """Kills all processes and removes their files. Fails if a process crashed and that has not been reported yet."""
        try:
            for process in self.processes:
                process.kill()
            crashes = self.take_crashes()
            assert not crashes, "; ".join(crashes) + "\n" + self._format_logs()
        finally:
            self.cleanup.close()
            self._ports.release()
            shutil.rmtree(self.directory, ignore_errors=True)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if isinstance(error, Exception):
            error.add_note(self._format_logs())
        self.close()

    def _format_logs(self) -> str:
        return "\n".join(f"--- {name}\n{tail}" for name, tail in self.log_tails().items())

    def _new_directory(self, kind: str) -> Path:
        number = 1
        while True:
            with contextlib.suppress(FileExistsError):
                (path := self.directory / f"{kind}{number}").mkdir()
                return path
            number += 1
