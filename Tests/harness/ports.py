"""Reserves loopback ports, so that a node keeps its addresses across restarts while other tests run."""

import fcntl
import os
import random
import socket
import threading
from typing import IO

# The range and the lock files are those of `take_ports` in Tests/lib.sh. The kernel assigns no ephemeral ports in this range.
BLOCK_SIZE = 50
BLOCKS = range(20000, 30000, BLOCK_SIZE)


class Ports:
    def __init__(self) -> None:
        self._mutex = threading.Lock()
        self._locks: list[IO[str]] = []
        self._unused: list[int] = []

    def take(self) -> int:
        """Returns a port on which nothing listens. It stays reserved until `release`."""
        with self._mutex:
            while True:
                if not self._unused:
                    self._reserve_block()
                port = self._unused.pop(0)
                # Processes of other users do not share our lock files.
                if _can_bind(port):
                    return port

    def release(self) -> None:
        self._unused.clear()
        while self._locks:
            self._locks.pop().close()

    def _reserve_block(self) -> None:
        for first in random.SystemRandom().sample(BLOCKS, len(BLOCKS)):
            lock = open(f"/tmp/gyre-ports-{os.getuid()}-{first}", "w")  # noqa: SIM115
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                lock.close()
                continue
            self._locks.append(lock)
            self._unused = list(range(first, first + BLOCK_SIZE))
            return
        raise RuntimeError(f"all ports from {BLOCKS.start} to {BLOCKS.stop} are reserved")


def _can_bind(port: int) -> bool:
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True
