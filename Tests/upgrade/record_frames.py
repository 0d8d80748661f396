"""Records the frames that the nodes, clients and linked regions of a release send.

usage, in Tests: python3 -m upgrade.record_frames RELEASED_BINARY >upgrade/frames-VERSION.txt

Each node is reached through a relay that keeps a few frames of each kind of message. Each line of the output is one frame in
hexadecimal.
"""

import collections
import contextlib
import os
import socket
import sys
import threading
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import Cluster, Launcher, Node, gyre, together, until
from harness.formats import CURRENT_FORMAT, disk_format

HEADER_BYTES = 16
BATCH = 0x43
ENTRY_HEADER_BYTES = 4
FRAME_BYTES_MAX = 1_500
FRAMES_MAX = 3
# By frame kind, the offset in the payload of the byte that tells the kind of message; see FrameKind.swift and PeerCodec.swift.
NUMBER_AT = {
    0x02: 0,
    0x10: 12,
    0x11: 8,
    0x21: 8,
    0x23: 8,
    0x24: 12,
    0x25: 8,
    0x26: 0,
    0x29: 16,
    0x2A: 12,
    0x2B: 0,
    0x30: 0,
    0x31: 0,
    0x35: 8,
    0x36: 25,
    0x37: 0,
    0x39: 0,
    0x3A: 0,
    0x3E: 16,
    0x3F: 0,
    0x40: 0,
    0x41: 8,
    0x42: 8,
    0x46: 0,
}


class Recording:
    """Up to `FRAMES_MAX` frames of different lengths for each kind of message."""

    def __init__(self) -> None:
        self._frames: dict[tuple[int, int], dict[int, bytes]] = collections.defaultdict(dict)
        self._lock = threading.Lock()
        self._is_paused = False

    @contextlib.contextmanager
    def paused_until_adoption(self, *nodes: Node) -> Iterator[None]:
        """Omits the frames of new nodes, which have the form of the previous release until the nodes adopt the current format."""
        self._is_paused = True
        yield
        until(lambda: all(disk_format(node.data) == CURRENT_FORMAT for node in nodes), "the nodes have adopted the format")
        self._is_paused = False

    def keep(self, frame: bytes) -> None:
        kind, payload = frame[5], frame[HEADER_BYTES:]
        if kind == BATCH:
            # A batch counts as its first message.
            kind, payload = payload[0], payload[ENTRY_HEADER_BYTES:]
        number = payload[NUMBER_AT[kind]] if kind in NUMBER_AT else 0
        with self._lock:
            frames = self._frames[kind, number]
            if not self._is_paused and len(frame) <= FRAME_BYTES_MAX and len(frames) < FRAMES_MAX:
                frames.setdefault(len(frame), frame)

    def lines(self) -> list[str]:
        with self._lock:
            return [frame.hex() for _, frames in sorted(self._frames.items()) for _, frame in sorted(frames.items())]


class Relay:
    """Forwards connections to a node, which advertises the relay's address."""

    def __init__(self, node: Node, recording: Recording) -> None:
        self._node = node
        self._recording = recording
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        while True:
            dialer = self._listener.accept()[0]
            try:
                node = socket.create_connection((self._node.host, self._node.ports["listen"]))
            except ConnectionRefusedError:
                # The node is down, and its peer will try again.
                dialer.close()
                continue
            for source, target in (dialer, node), (node, dialer):
                threading.Thread(target=self._forward, args=(source, target), daemon=True).start()

    def _forward(self, source: socket.socket, target: socket.socket) -> None:
        pending = b""
        # Either end may close the connection at any time.
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                pending += data
                while len(pending) >= (length := HEADER_BYTES + int.from_bytes(pending[:4])):
                    self._recording.keep(pending[:length])
                    pending = pending[length:]
                target.sendall(data)
        for end in source, target:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


def run(nodes: Cluster, *words: object, code: int = 0) -> None:
    """Runs a command through the relays."""
    addresses = ",".join(node.settings["advertise"] for node in nodes.running)
    gyre(*words, "--timeout=20s", binary=nodes[0].binary, code=code, env={"GYRE_NODES": addresses})


def use_keys(nodes: Cluster) -> None:
    for number in range(20):
        run(nodes, "put", f"k{number}", "value", "--ttl", "1h", "--content-type", "text/plain")
    run(nodes, "put", "k1", "sibling", "--blind")
    run(nodes, "put", "new", "value", "--if-absent")
    run(nodes, "put", "new", "value", "--if-absent", code=1)
    run(nodes, "get", "k1")
    run(nodes, "get", "k2", "--r", "all", "--head")
    run(nodes, "get", "missing", code=1)
    run(nodes, "delete", "k3")
    run(nodes, "keys", "--prefix", "k")
    run(nodes, "bucket", "set", "b", "r=1", "w=all", "ttl=7d", "conflicts=lww")
    run(nodes, "put", "--bucket", "b", "key", "value")
    run(nodes, "incr", "--bucket", "b", "counter")
    trace = {"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}
    for node in nodes:
        node.http("PUT", "/buckets/b/keys/traced", "value", trace)
        node.http("GET", "/buckets/b/keys/traced", headers=trace)
    run(nodes, "bucket", "clear", "b")


def use_queries(nodes: Cluster) -> None:
    for key in "a/1", "a/2", "b/1":
        run(nodes, "put", "--bucket", "rows@ordered", key, "value", "--index", "size_int=5", "--index", f"name_bin={key}")
    for bounds in ["--prefix", "a/"], ["--reverse", "--keys-only"], ["--index", "size_int", "--term", "5"]:
        run(nodes, "query", "--bucket", "rows@ordered", *bounds)


def use_redis(nodes: Cluster) -> None:
    nodes[0].client()("SUBSCRIBE", "news")
    nodes[0].client()("ZADD", "board", *(word for number in range(500) for word in (number, f"m{number}")))
    for node in nodes:
        client = node.client()
        client("SET", node.name, "value")
        client("INCR", "counter")
        client("MGET", "counter", *(other.name for other in nodes))
        client("ZINCRBY", "board", 1, "m1")
        client("PUBLISH", "news", "hello")
        client("BLPOP", "queue", 0.1)
        for command in ["WATCH", "counter"], ["MULTI"], ["INCR", "a"], ["INCR", "b"], ["EXEC"]:
            client(*command)


def administer(nodes: Cluster, backup: Path) -> None:
    run(nodes, "bucket", "show", "b")
    run(nodes, "bucket", "list")
    run(nodes, "ring", "k1")
    run(nodes, "explain", "k1")
    for report in "status", "plan", "usage", "jobs", "settings":
        run(nodes, report)
    run(nodes, "repair", "--wait")
    run(nodes, "backup", backup)
    nodes[0].add_user("app", "read:b")
    run(nodes, "user", "list")
    run(nodes, "restore", backup, "--bucket", "default", "--into", "restored")


def wait_for_collection(node: Node) -> None:
    until(lambda: node.json("status")["deleted"]["tombstones"] == 0, "the tombstones have been collected", 120)


def record_cluster(launcher: Launcher, recording: Recording) -> None:
    nodes = launcher(4, start=False, partitions=8, anti_entropy="1s")
    addresses = [Relay(node, recording).address for node in nodes]
    for node, address in zip(nodes, addresses, strict=True):
        node.configure(advertise=address, seed=addresses)
    with recording.paused_until_adoption(*nodes):
        nodes.start()
    use_keys(nodes)
    use_queries(nodes)
    use_redis(nodes)
    run(nodes, "strict-redis", "on")
    use_redis(nodes)
    administer(nodes, launcher.directory / "backup")

    nodes[1].kill()
    for number in range(20):
        run(nodes, "put", f"hinted{number}", "value")
        run(nodes, "get", f"hinted{number}")
    nodes.start()
    wait_for_collection(nodes[0])

    newcomer = nodes.add(start=False)
    with recording.paused_until_adoption(newcomer):
        newcomer.start(advertise=Relay(newcomer, recording).address, seed=addresses, hold=True)
    run(nodes, "join", newcomer.name)
    nodes.wait_until_healthy()
    nodes.stop()


def record_regions(launcher: Launcher, recording: Recording) -> None:
    (eu,) = launcher(1, prefix="eu", region="eu", partitions=8, anti_entropy="1s", start=False)
    (us,) = launcher(1, prefix="us", region="us", partitions=8, anti_entropy="1s", start=False)
    for node in eu, us:
        with recording.paused_until_adoption(node):
            node.start(advertise_region=Relay(node, recording).address)
        node.gyre("put", node.name, "value")
    eu.gyre("bucket", "set", "jobs", "w=1", "ttl=7d")
    eu.gyre("region", "add", "us", us.settings["advertise_region"], "--home=none")
    eu.gyre("region", "wait")
    for home in "eu", "us":
        eu.gyre("bucket", "set", "jobs", f"home={home}")
    eu.add_user("app", "read:jobs")
    eu.client()("PUBLISH", "news", "hello")
    eu.client()("ZADD", "board", *(word for number in range(500) for word in (number, f"m{number}")))
    for command in ["ZINCRBY", "board", 1, "m1"], ["ZREM", "board", "m1"], ["DEL", "board"]:
        eu.gyre("region", "wait")
        together(*(partial(node.client(), *command) for node in (eu, us)))
    eu.gyre("delete", eu.name)
    wait_for_collection(eu)
    eu.gyre("region", "remove", "us")


def main() -> None:
    recording = Recording()
    with Launcher(os.path.abspath(sys.argv[1])) as launcher:
        record_cluster(launcher, recording)
        record_regions(launcher, recording)
    print(*recording.lines(), sep="\n")


if __name__ == "__main__":
    main()
