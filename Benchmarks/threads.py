"""Processor time of a request, by thread, of one node with and without threads of their own for sockets (`--io-threads 1`).

Both run at the same time and are driven in short turns, so that they meet the same machine: redis-benchmark with 64 clients. Prints medians.

usage: threads.py GYRE [ROUNDS=5] [FLAG_OF_SERVE …]
"""

import collections
import contextlib
import statistics
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from rig import Launcher, flag_options

WORKLOADS = [("set", 1, 10_000), ("get", 1, 10_000), ("set", 16, 50_000), ("get", 16, 100_000)]
TURNS = 10


def nanoseconds(process: int) -> collections.Counter[str]:
    """What the threads have used so far, by name; those of one kind differ in a number."""
    used: collections.Counter[str] = collections.Counter()
    for task in Path(f"/proc/{process}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            used[(task / "comm").read_text().rstrip("0123456789-\n")] += int((task / "schedstat").read_text().split()[0])
    return used


def load(port: str, test: str, depth: int, count: int) -> None:
    shape = ["-c", "64", "-d", "100", "-r", "10000", "-P", str(depth), "-n", str(count), "-q"]
    subprocess.run(["redis-benchmark", "-p", port, "-t", test, *shape], check=True, stdout=subprocess.DEVNULL)


@contextlib.contextmanager
def serving(gyre: str, threads: int, flags: list[str]) -> Iterator[tuple[int, str]]:
    with Launcher(gyre) as cluster:
        (node,) = cluster(1, **{"http": None, "io_threads": threads} | flag_options(flags))
        port = str(node.ports["resp"])
        load(port, "set", 1, 30_000)
        yield node.pid, port


def measure(nodes: list[tuple[int, str]], results: dict) -> None:
    for test, depth, count in WORKLOADS:
        before = [nanoseconds(process) for process, _ in nodes]
        for _, port in nodes * TURNS:
            load(port, test, depth, count)
        for threads, (process, _) in enumerate(nodes):
            used = nanoseconds(process) - before[threads]
            for name, value in {**used, "all": used.total()}.items():
                results[test, depth][threads][name].append(value / 1_000 / count / TURNS)


def main() -> None:
    gyre, rounds, flags = sys.argv[1], int((sys.argv + ["5"])[2]), sys.argv[3:]
    results = collections.defaultdict(lambda: collections.defaultdict(lambda: collections.defaultdict(list)))
    for _ in range(rounds):
        with serving(gyre, 0, flags) as without, serving(gyre, 1, flags) as with_one:
            measure([without, with_one], results)
    for (test, depth), by_threads in results.items():
        for threads, parts in sorted(by_threads.items()):
            medians = sorted(((statistics.median(values), name) for name, values in parts.items()), reverse=True)
            text = "  ".join(f"{name} {value:.2f}" for value, name in medians if value >= 0.1)
            print(f"{test}, {depth} in flight, {threads} socket threads, us a request: {text}")
        rises = [100 * (then / first - 1) for first, then in zip(by_threads[0]["all"], by_threads[1]["all"], strict=True)]
        print(f"  rise: {statistics.median(rises):+.1f} %; from {min(rises):+.0f} to {max(rises):+.0f} in single rounds")


main()
