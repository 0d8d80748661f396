"""What a link costs: three nodes without one, with one to three nodes 100 ms away, and with that cut.

usage: regions.py GYRE [ROUNDS]

The measured nodes and their clients have the first processor. The other region has the second, and its files in memory.
"""

import contextlib
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from rig import HERE, Node, Process, Result, Rig, resp_ports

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


def compare(rig: Rig, title: str, clusters: list[list[Node]], count: int) -> None:
    for name, command in COMMANDS.items():
        line = f"{title:7}{name:6}"
        for clients in 4, 64:
            rounds = [[rig.load(resp_ports(nodes), command, 1, clients=clients) for nodes in clusters] for _ in range(count)]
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


class LinkedRegions(NamedTuple):
    rig: Rig
    local: list[Node]
    remote: list[Node]
    # Three nodes without a link, on the same processor as `local`.
    unlinked: list[Node]
    # The proxy that delays all traffic between the regions. Pausing it interrupts the link.
    delay: Process


@contextlib.contextmanager
def linked_regions(program: str) -> Iterator[LinkedRegions]:
    """Starts the clusters, and keeps this process on the first processor until they are stopped."""
    processors = os.sched_getaffinity(0)
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory, Rig() as rig:
        rig.cleanup.callback(os.sched_setaffinity, 0, processors)
        os.sched_setaffinity(0, {0})
        relays: dict[Node, int] = {}
        eu = region(rig, "eu", f"taskset -c 0 {program}", rig.directory, relays)
        us = region(rig, "us", f"taskset -c 1 {program}", Path(memory), relays)
        pairs = [f"{port}:{node.ports['listen']}" for node, port in relays.items()]
        delay = rig.spawn("taskset", "-c", 1, sys.executable, HERE.parent / "cluster/delay.py", 100, *pairs, ready="^ready")
        unlinked = rig.cluster(f"taskset -c 0 {program}")
        eu[0].gyre("region", "add", "us", f"127.0.0.1:{relays[us[0]]}")
        eu[0].gyre("region", "wait", timeout=3600)
        yield LinkedRegions(rig, eu, us, unlinked, delay)


def lag_under_load(regions: LinkedRegions, seconds: float) -> tuple[float, float, float]:
    """The rate of SETs from 64 clients, and the median and 99th percentile of the replication lag in milliseconds."""
    regions.local[0].gyre("region", "wait", timeout=3600)
    with ThreadPoolExecutor() as pool:
        load = pool.submit(regions.rig.load, resp_ports(regions.local), COMMANDS["SET"], seconds)
        found = lags(regions.local[0], regions.remote[0], seconds)
        return load.result().rate, statistics.median(found) * 1e3, found[len(found) * 99 // 100] * 1e3


def main(program: str, rounds: str = "7") -> None:
    with linked_regions(program) as regions:
        both = [regions.unlinked, regions.local]
        compare(regions.rig, "linked", both, int(rounds))
        with regions.delay.paused():
            compare(regions.rig, "cut", both, int(rounds))
        rate, median, p99 = lag_under_load(regions, 20)
        print(f"lag at {rate:.0f} SETs per second: median {median:.0f} ms, p99 {p99:.0f} ms")


if __name__ == "__main__":
    main(*sys.argv[1:])
