"""What a link costs: three nodes without one, with one to three nodes 100 ms away, and with that cut.

usage: regions.py GYRE [ROUNDS]

The measured nodes and their clients have the first processor. The other region has the second, and its files in memory.
"""

import os
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from rig import HERE, Node, Result, Rig, resp_ports

GYRE = sys.argv[1]
ROUNDS = int(sys.argv[2]) if sys.argv[2:] else 7
COMMANDS = {
    "SET": "SET k:KEY VALUE100",
    "GET": "GET k:KEY",
    "INCR": "INCR c:KEY",
    "HSET": "HSET h:KEY f VALUE100",
    "LPUSH": "LPUSH l:KEY VALUE100",
    "EVAL": "EVAL return~redis.call('INCR',KEYS[1]) 1 e:KEY",
}


def region(rig: Rig, name: str, program: str, home: Path, relays: dict[Node, int]) -> list[Node]:
    """Starts three nodes, and adds to `relays` the ports at which the other region reaches them."""
    nodes = rig.cluster(program, region=name, start=False)
    for node in nodes:
        relays[node] = rig.port()
        node.configure(data=home / node.name, advertise_region=f"127.0.0.1:{relays[node]}")
    nodes.start()
    return nodes


def compare(rig: Rig, title: str, clusters: list[list[Node]]) -> None:
    for name, command in COMMANDS.items():
        line = f"{title:7}{name:6}"
        for clients in 4, 64:
            rounds = [[rig.load(resp_ports(nodes), command, 1, clients=clients) for nodes in clusters] for _ in range(ROUNDS)]
            alone, linked = (Result(*map(statistics.median, zip(*side, strict=True))) for side in zip(*rounds, strict=True))
            line += f" | {clients} clients: {linked.rate:6.0f}/s {linked.rate / alone.rate:.2f} x, p99 {linked.p99:5.2f} ms {linked.p99 / alone.p99:.2f} x"
        print(line, flush=True)


def lags(here: Node, there: Node, seconds: float) -> list[float]:
    """From the reply to a write until the other region shows it."""
    waits, end = [], time.monotonic() + seconds
    with here.client() as local, there.client() as remote:
        while (key := time.monotonic()) < end:
            assert local("SET", key, 1) == "OK"
            began = time.monotonic()
            while remote("EXISTS", key) != 1:
                time.sleep(0.002)
            waits.append(time.monotonic() - began)
    return sorted(waits)


with tempfile.TemporaryDirectory(dir="/dev/shm") as memory, Rig() as rig, ThreadPoolExecutor() as pool:
    os.sched_setaffinity(0, {0})
    relays: dict[Node, int] = {}
    eu = region(rig, "eu", GYRE, rig.directory, relays)
    us = region(rig, "us", f"taskset -c 1 {GYRE}", Path(memory), relays)
    pairs = [f"{port}:{node.ports['listen']}" for node, port in relays.items()]
    delay = rig.spawn("taskset", "-c", 1, sys.executable, HERE.parent / "cluster/delay.py", 100, *pairs, ready="^ready")
    both = [rig.cluster(GYRE), eu]
    eu[0].gyre("region", "add", "us", f"127.0.0.1:{relays[us[0]]}")
    eu[0].gyre("region", "wait", timeout=3600)
    compare(rig, "linked", both)
    with delay.paused():
        compare(rig, "cut", both)
    eu[0].gyre("region", "wait", timeout=3600)
    load = pool.submit(rig.load, resp_ports(eu), COMMANDS["SET"], 20)
    found = lags(eu[0], us[0], 20)
    print(
        f"lag at {load.result().rate:.0f} SETs a second: median {statistics.median(found) * 1e3:.0f} ms, p99 {found[len(found) * 99 // 100] * 1e3:.0f} ms"
    )
