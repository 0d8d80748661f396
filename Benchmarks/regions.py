"""What a link costs: three nodes without one, with one to three nodes 100 ms away, and with that cut.

usage: regions.py GYRE [ROUNDS]

The measured nodes and their clients have the first processor. The other region has the second, and its files in memory.
"""

import os
import signal
import socket
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from rig import HERE, Node, Result, Rig, until

GYRE, ROUNDS, PORT = sys.argv[1], int(sys.argv[2]) if sys.argv[2:] else 7, 19900
COMMANDS = {
    "SET": "SET k:KEY VALUE100",
    "GET": "GET k:KEY",
    "INCR": "INCR c:KEY",
    "HSET": "HSET h:KEY f VALUE100",
    "LPUSH": "LPUSH l:KEY VALUE100",
    "EVAL": "EVAL return~redis.call('INCR',KEYS[1]) 1 e:KEY",
}


def region(rig: Rig, name: str, first: int, program: str, home: Path) -> list[Node]:
    flags = f"--region={name} --seed=127.0.0.1:{first}"
    nodes = [
        rig.node(program, home / f"n{port}", f"{flags} --listen=127.0.0.1:{port} --advertise-region=127.0.0.1:{port + 10}")
        for port in range(first, first + 3)
    ]
    until(lambda: all(node.is_healthy(3) for node in nodes))
    return nodes


def compare(rig: Rig, title: str, clusters: list[list[Node]]) -> None:
    for name, command in COMMANDS.items():
        line = f"{title:7}{name:6}"
        for clients in 4, 64:
            rounds = [[rig.load([node.port for node in nodes], command, 1, clients=clients) for nodes in clusters] for _ in range(ROUNDS)]
            alone, linked = (Result(*map(statistics.median, zip(*side, strict=True))) for side in zip(*rounds, strict=True))
            line += f" | {clients} clients: {linked.rate:6.0f}/s {linked.rate / alone.rate:.2f} x, p99 {linked.p99:5.2f} ms {linked.p99 / alone.p99:.2f} x"
        print(line, flush=True)


def lags(here: Node, there: Node, seconds: float) -> list[float]:
    """From the reply to a write until the other region shows it."""
    near, far = (socket.create_connection(("127.0.0.1", node.port)) for node in (here, there))
    waits, end = [], time.monotonic() + seconds
    with near, far:
        while (key := time.monotonic()) < end:
            near.sendall(f"SET {key} 1\r\n".encode())
            assert near.recv(99) == b"+OK\r\n"
            began = time.monotonic()
            while far.send(f"EXISTS {key}\r\n".encode()) and far.recv(99) != b":1\r\n":
                time.sleep(0.002)
            waits.append(time.monotonic() - began)
    return sorted(waits)


with tempfile.TemporaryDirectory(dir="/dev/shm") as memory, Rig() as rig, ThreadPoolExecutor() as pool:
    os.sched_setaffinity(0, {0})
    pairs = " ".join(f"{port + 10}:{port}" for port in range(PORT, PORT + 6))
    delay = rig.start(f"taskset -c 1 {sys.executable} {HERE}/../cluster/delay.py 100 {pairs}")
    eu, us = region(rig, "eu", PORT, GYRE, rig.home), region(rig, "us", PORT + 3, f"taskset -c 1 {GYRE}", Path(memory))
    both = [rig.cluster(GYRE), eu]
    eu[0].gyre("region", "add", "us", f"127.0.0.1:{PORT + 13}")
    eu[0].gyre("region", "wait")
    compare(rig, "linked", both)
    delay.send_signal(signal.SIGSTOP)
    compare(rig, "cut", both)
    delay.send_signal(signal.SIGCONT)
    eu[0].gyre("region", "wait")
    load = pool.submit(rig.load, [node.port for node in eu], COMMANDS["SET"], 20)
    found = lags(eu[0], us[0], 20)
    print(
        f"lag at {load.result().rate:.0f} SETs a second: median {statistics.median(found) * 1e3:.0f} ms, p99 {found[len(found) * 99 // 100] * 1e3:.0f} ms"
    )
