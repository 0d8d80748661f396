"""Records what the program of 8569ea5 says and hears, or what two linked regions of 0.19.1 send each other.

usage, in Tests: python3 -m upgrade.record_frames OLD_BINARY NEW_BINARY >upgrade/frames.txt
                 python3 -m upgrade.record_frames BINARY_OF_0.19.1 >upgrade/region_frames22.txt

Each node is reached through a relay that keeps a few frames of each kind of
message; the examples that 8569ea5 tested itself with add what does not happen in a short run. A line is the versions of the one
who speaks and of the one who listens, then the frame in hexadecimal. No node may have met a frame that it could not read.
"""

import collections
import json
import os
import socket
import subprocess
import sys
import threading
import time
from functools import partial

from harness import Launcher, gyre, together, until

OLD = os.path.abspath(sys.argv[1])
NEW = os.path.abspath(sys.argv[2]) if len(sys.argv) > 2 else None
REGIONS_VERSION = 22
VERSIONS = {OLD: 2, NEW: 3} if NEW else {OLD: REGIONS_VERSION}
HEADER_BYTES = 16
FRAME_BYTES_MAX = 1_500
FRAMES_MAX = 3
# Where in a payload the number stands that says what kind of message it is; see Frame.swift and PeerCodec.swift.
NUMBER_AT = {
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
    0x3F: 0,
}

kept = collections.defaultdict(dict)
lock = threading.Lock()
# The nodes of `record_cluster`, and the addresses of their relays.
nodes = []
addresses = []


def keep(speaker, listener, frame):
    kind, payload = frame[5], frame[HEADER_BYTES:]
    number = payload[NUMBER_AT[kind]] if kind in NUMBER_AT else None
    with lock:
        frames = kept[speaker, listener, kind, number]
        if len(frame) <= FRAME_BYTES_MAX and len(frames) < FRAMES_MAX:
            frames.setdefault(len(frame), frame)


class Relay:
    """Forwards connections to a node, which advertises the relay's address."""

    def __init__(self, node):
        self.node = node
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            threading.Thread(target=self.connect, args=(self.listener.accept()[0],), daemon=True).start()

    def connect(self, dialler):
        # A node that is starting gets a second. After that the connection is closed, and the peer tries again.
        for _ in range(100):
            try:
                node = socket.create_connection((self.node.host, self.node.ports["listen"]))
                break
            except OSError:
                time.sleep(0.01)
        else:
            return dialler.close()
        versions = {"dialler": None, "node": VERSIONS[self.node.binary]}
        for source, target, speaker, listener in ((dialler, node, "dialler", "node"), (node, dialler, "node", "dialler")):
            threading.Thread(target=relay, args=(source, target, versions, speaker, listener), daemon=True).start()


def relay(source, target, versions, speaker, listener):
    pending = b""
    try:
        while data := source.recv(1 << 16):
            pending += data
            while len(pending) >= HEADER_BYTES:
                length = HEADER_BYTES + int.from_bytes(pending[:4])
                if len(pending) < length:
                    break
                frame, pending = pending[:length], pending[length:]
                if versions[speaker] is None:
                    versions[speaker] = int.from_bytes(frame[HEADER_BYTES : HEADER_BYTES + 2])
                keep(versions[speaker], versions[listener], frame)
            target.sendall(data)
    except OSError:
        pass
    for end in (source, target):
        try:
            end.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass


def run(program, *words, codes=(0,)):
    result = gyre(*words, binary=program, code=None, env={"GYRE_NODES": ",".join(addresses)})
    assert result.code in codes, f"{words}: {result}"
    return result.stdout


def wait_until_healthy():
    until(lambda: json.loads(run(OLD, "status", "--json", codes=(0, 2, 69)) or "{}").get("healthy"), "the cluster is healthy")


def use(program):
    """Everything that clients and operators ask."""
    for number in range(20):
        run(program, "put", f"k{number}", "value", "--ttl", "1h", "--content-type", "text/plain")
    run(program, "put", "k1", "sibling", "--blind")
    run(program, "put", "new", "value", "--if-absent", codes=(0, 1))
    run(program, "get", "k1")
    run(program, "get", "k2", "--r", "all", "--head")
    run(program, "get", "missing", codes=(1,))
    run(program, "delete", "k3")
    run(program, "keys", "--prefix", "k")
    run(program, "bucket", "set", "b", "r=1", "w=all", "ttl=7d", "conflicts=lww")
    run(program, "bucket", "show", "b")
    run(program, "bucket", "list")
    run(program, "put", "--bucket", "b", "key", "value")
    run(program, "ring", "k1")
    run(program, "explain", "k1")
    run(program, "plan")
    run(program, "repair", "--wait")
    for node in nodes:
        trace = {"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}
        node.http("PUT", f"/buckets/b/keys/{node.name}", "value", trace)
        node.http("GET", f"/buckets/b/keys/{node.name}", headers=trace)


def examples():
    """The bytes that 8569ea5 holds its own codecs to."""
    source = subprocess.run(
        ["git", "show", "8569ea5:Tests/GyreWireTests/GoldenBytes.swift"], capture_output=True, text=True, check=True
    ).stdout
    for line in source.replace("\\\n", "").split('"""')[1].splitlines():
        name, *words = line.split() or [""]
        if name:
            yield bytes.fromhex("".join(words))


def print_frames(version):
    with lock:
        for (speaker, listener, _, _), frames in sorted(kept.items(), key=str):
            if version in (speaker, listener):
                for _, frame in sorted(frames.items()):
                    print(speaker, listener, frame.hex())


def record_cluster(cluster):
    nodes[:] = cluster(4, start=False, partitions=8, anti_entropy="1s", resp=None)
    addresses[:] = [Relay(node).address for node in nodes]
    for node, address in zip(nodes, addresses, strict=True):
        node.start(advertise=address, seed=addresses)
    wait_until_healthy()
    use(OLD)
    nodes[1].kill()
    for number in range(20):
        run(OLD, "put", "--timeout=10s", f"hinted{number}", "value")
        run(OLD, "get", "--timeout=10s", f"hinted{number}")
    nodes[1].start(binary=OLD)
    wait_until_healthy()
    for node in nodes[2:]:
        node.stop()
        node.start(binary=NEW)
        wait_until_healthy()
    use(OLD)
    use(NEW)
    nodes[3].stop()
    for number in range(20):
        run(NEW, "put", "--timeout=10s", f"again{number}", "value")
    nodes[3].start(binary=NEW)
    wait_until_healthy()
    status = json.loads(run(OLD, "status", "--json"))
    for node in status["nodes"]:
        assert node["counters"]["frames_rejected"] == 0, f"{node['name']} could not read a frame"
    print_frames(2)
    for frame in examples():
        print(2, 2, frame.hex())


def record_regions(cluster):
    (eu,) = cluster(1, prefix="eu", region="eu", partitions=8, anti_entropy="1s", start=False)
    (us,) = cluster(1, prefix="us", region="us", partitions=8, anti_entropy="1s", start=False)
    for node in eu, us:
        node.start(advertise_region=Relay(node).address)
        node.gyre("put", node.name, "value", "--timeout=10s")
    eu.gyre("bucket", "set", "jobs", "w=1", "ttl=7d")
    eu.gyre("region", "add", "us", us.settings["advertise_region"])
    eu.gyre("region", "wait")
    for home in "eu", "us":
        eu.gyre("bucket", "set", "jobs", f"home={home}")
    eu.gyre("user", "add", "app", "--grant=read:jobs", admin=True)
    eu.client()("PUBLISH", "news", "hello")
    eu.client()("ZADD", "board", *(word for number in range(500) for word in (number, f"m{number}")))
    for command in ["ZINCRBY", "board", 1, "m1"], ["ZREM", "board", "m1"], ["DEL", "board"]:
        eu.gyre("region", "wait")
        together(*(partial(node.client(), *command) for node in (eu, us)))
    eu.gyre("delete", eu.name)
    until(lambda: eu.json("status")["deleted"]["tombstones"] == 0, "the tombstones have been collected", 120)
    eu.gyre("region", "remove", "us")
    print_frames(REGIONS_VERSION)


with Launcher(OLD) as launcher:
    if NEW:
        record_cluster(launcher)
    else:
        record_regions(launcher)
