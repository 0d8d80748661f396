"""Makes a running node sick, and healthy again. Disks and links are slowed down by preload/faults.c.

faults = Faults(cluster)
nodes = cluster(5, env=faults.env)
with faults.hung_disk(nodes[4]):
    ...
"""

import contextlib
import struct
import threading
from collections.abc import Iterator

from .cluster import Launcher
from .node import Node

SLOW_SYNC_MILLISECONDS = 100
SLOW_LINK_MILLISECONDS = 300
PAUSE_SECONDS = 0.5

# The layout of `struct control` in preload/faults.c. The file begins with 32-bit integers, which have these indexes.
_SLOW_LINK_PORT = 0
_LINK_MILLISECONDS = 1
_SYNC_MILLISECONDS = 2
_PORT_COUNT = 65536
_CONTROL_BYTES = 4 * (_SYNC_MILLISECONDS + _PORT_COUNT) + _PORT_COUNT
_SYNC_HANGS = -1


class Faults:
    """Each fault lasts for a `with` block. All nodes of the cluster must have been started with `env`."""

    def __init__(self, launcher: Launcher) -> None:
        self._control = launcher.directory / "faults"
        self._control.write_bytes(bytes(_CONTROL_BYTES))
        self.env = launcher.preload("faults") | {"TEST_FAULTS": self._control}

    def hung_disk(self, node: Node) -> contextlib.AbstractContextManager[None]:
        """No `fdatasync` returns until the fault ends."""
        return self._setting(_SYNC_MILLISECONDS + node.ports["listen"], _SYNC_HANGS)

    def slow_disk(self, node: Node) -> contextlib.AbstractContextManager[None]:
        """Each `fdatasync` takes SLOW_SYNC_MILLISECONDS longer."""
        return self._setting(_SYNC_MILLISECONDS + node.ports["listen"], SLOW_SYNC_MILLISECONDS)

    @contextlib.contextmanager
    def slow_link(self, node: Node) -> Iterator[None]:
        """Messages to and from all peers take SLOW_LINK_MILLISECONDS in each direction. Only one node can have this fault."""
        with self._setting(_LINK_MILLISECONDS, SLOW_LINK_MILLISECONDS), self._setting(_SLOW_LINK_PORT, node.ports["listen"]):
            yield

    @contextlib.contextmanager
    def pauses(self, node: Node) -> Iterator[None]:
        """The process is stopped for the first half of each second."""
        is_over = threading.Event()

        def pause_repeatedly() -> None:
            while node.is_running:
                with node.paused():
                    is_over.wait(PAUSE_SECONDS)
                if is_over.wait(1 - PAUSE_SECONDS):
                    return

        thread = threading.Thread(target=pause_repeatedly, daemon=True)
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()

    @contextlib.contextmanager
    def _setting(self, index: int, value: int) -> Iterator[None]:
        self._write(index, value)
        try:
            yield
        finally:
            self._write(index, 0)

    def _write(self, index: int, value: int) -> None:
        with self._control.open("r+b") as file:
            file.seek(4 * index)
            file.write(struct.pack("=i", value))
