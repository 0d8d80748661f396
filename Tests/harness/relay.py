"""A relay for the native protocol that can replace a client's frames or close its connection."""

import contextlib
import socket
import socketserver
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

from .node import Node
from .wait import together

FRAME_HEADER_BYTES = 16
# In a request frame, the kind of request follows the header, a tag of 8 bytes and a timeout of 4.
REQUEST_KIND_OFFSET = FRAME_HEADER_BYTES + 12


@contextlib.contextmanager
def relayed(node: Node, path: Path, edit: Callable[[int, bytes], bytes | None]) -> Iterator[None]:
    """Serves `node` on the Unix socket `path`.

    `edit` receives each frame of a client with its number on that connection, where 0 is the handshake. It returns the frame to
    forward, or None to close the connection.
    """

    class Relay(socketserver.StreamRequestHandler):
        def frames(self) -> Iterator[bytes]:
            while header := self.rfile.read(FRAME_HEADER_BYTES):
                yield header + self.rfile.read(int.from_bytes(header[:4]))

        def forward_requests(self, upstream: socket.socket) -> None:
            # A command that has its answer exits without reading the rest.
            with contextlib.suppress(ConnectionError):
                for number, frame in enumerate(self.frames()):
                    edited = edit(number, frame)
                    if edited is None:
                        break
                    upstream.sendall(edited)
            upstream.shutdown(socket.SHUT_RDWR)

        def forward_replies(self, upstream: socket.socket) -> None:
            with contextlib.suppress(ConnectionError):
                while data := upstream.recv(65536):
                    self.wfile.write(data)

        def handle(self) -> None:
            with socket.create_connection((node.host, node.ports["listen"])) as upstream:
                together(lambda: self.forward_requests(upstream), lambda: self.forward_replies(upstream))

    with socketserver.ThreadingUnixStreamServer(str(path), Relay) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield
        finally:
            server.shutdown()
