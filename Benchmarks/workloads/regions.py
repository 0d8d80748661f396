"""Three nodes with a link to a region that is 100 ms away, compared with three nodes without a link.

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

from support.paired import SET, System, alternate, rate_ratio
from support.rig import ROOT, Node, Rig, resp_ports
from support.workload import Report, Setup


def region(rig: Rig, name: str, program: str, core: int, home: Path, relays: dict[Node, int]) -> list[Node]:
    """Starts three nodes, and adds to `relays` the ports at which the other region reaches them."""
    nodes = rig.cluster(program, wrapper=["taskset", "-c", core], region=name, start=False)
    for node in nodes:
        relays[node] = rig.port()
        node.configure(data=home / node.name, advertise_region=f"127.0.0.1:{relays[node]}")
    nodes.start()
    return nodes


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


@contextlib.contextmanager
def linked_regions(program: str) -> Iterator[LinkedRegions]:
    """Starts the clusters, and keeps this process on the first processor until they are stopped."""
    processors = os.sched_getaffinity(0)
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory, Rig() as rig:
        rig.cleanup.callback(os.sched_setaffinity, 0, processors)
        os.sched_setaffinity(0, {0})
        relays: dict[Node, int] = {}
        eu = region(rig, "eu", program, 0, rig.directory, relays)
        us = region(rig, "us", program, 1, Path(memory), relays)
        pairs = [f"{port}:{node.ports['listen']}" for node, port in relays.items()]
        rig.spawn("taskset", "-c", 1, sys.executable, ROOT / "cluster/delay.py", 100, *pairs, ready="^ready")
        unlinked = rig.cluster(program, wrapper=["taskset", "-c", 0])
        eu[0].gyre("region", "add", "us", f"127.0.0.1:{relays[us[0]]}")
        eu[0].gyre("region", "wait", timeout=3600)
        yield LinkedRegions(rig, eu, us, unlinked)


def lag_under_load(regions: LinkedRegions, seconds: float, keys: int) -> tuple[float, float]:
    """The median and 99th percentile of the replication lag in milliseconds, while 64 clients write."""
    regions.local[0].gyre("region", "wait", timeout=3600)
    with ThreadPoolExecutor() as pool:
        load = pool.submit(regions.rig.load, resp_ports(regions.local), SET.commands, seconds, keys)
        found = lags(regions.local[0], regions.remote[0], seconds)
        load.result()
    return statistics.median(found) * 1e3, found[len(found) * 99 // 100] * 1e3


def measure(setup: Setup) -> Report:
    with linked_regions(setup.gyre) as linked:
        runs = [(System.of(nodes), SET) for nodes in (linked.unlinked, linked.local)]
        without_link, with_link = alternate(linked.rig, runs, setup)
        median_lag, p99_lag = lag_under_load(linked, setup.rounds * setup.seconds, setup.keys)
    table = [
        ["Measurement", "Result"],
        ["Rate of `SET` with a link ÷ without", rate_ratio(with_link, without_link)],
        ["Median replication lag under this load (ms)", f"{median_lag:.0f}"],
        ["p99 replication lag (ms)", f"{p99_lag:.0f}"],
    ]
    return Report(table)
