"""The throughput of backups, their pause, and their effect on 64 clients that write."""

import shutil
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, NamedTuple

from support.rig import Cluster, Result, Rig, resp_ports
from support.workload import Report, Setup, Table, rounded, with_range

VALUE_BYTES = 4_000
WRITES = "SET hot:KEY VALUE100"
HOT_KEYS = 10_000
TIMEOUT = 3_600


class Run(NamedTuple):
    """One task, and the windows of load that ran beside it."""

    seconds: float
    receipt: dict[str, Any]
    windows: list[Result]


def run_task(task: Callable[[], dict[str, Any]], load: Callable[[], Result] | None) -> Run:
    def timed() -> Run:
        began = time.monotonic()
        receipt = task()
        return Run(time.monotonic() - began, receipt, [])

    windows = []
    with ThreadPoolExecutor(1) as pool:
        future = pool.submit(timed)
        while load and not future.done():
            windows.append(load())
        return future.result()._replace(windows=windows)


def row(title: str, runs: list[Run], data_bytes: float = 0) -> list[str]:
    seconds = statistics.median(run.seconds for run in runs)
    pauses = [run.receipt["pause_ms"] for run in runs if run.receipt.get("pause_ms") is not None]
    cells = [
        title,
        with_range([run.seconds for run in runs], "{:.1f}".format) if seconds else "",
        f"{data_bytes / seconds / 1e6:.0f}" if data_bytes else "",
        f"{max(pauses):.0f}" if pauses else "",
    ]
    windows = [window for run in runs for window in run.windows]
    if not windows:
        return [*cells, "", "", ""]
    cells.append(with_range([statistics.median(window.rate for window in run.windows) for run in runs], rounded))
    cells.append(f"{statistics.median(window.p99 for window in windows):.1f}")
    cells.append(f"{max(window.longest for window in windows):.0f}")
    return cells


def backup_rows(rig: Rig, nodes: Cluster, setup: Setup) -> Table:
    data_bytes = setup.keys * VALUE_BYTES
    store = rig.directory / "backups"
    load = partial(rig.load, resp_ports(nodes), WRITES, setup.seconds, HOT_KEYS)
    back_up = partial(nodes[0].json, "backup", store, timeout=TIMEOUT)

    def back_up_anew(writers: Callable[[], Result] | None) -> Run:
        if store.exists():
            shutil.rmtree(store)
        return run_task(back_up, writers)

    def restore() -> Run:
        (target,) = rig.cluster(setup.gyre, 1)
        run = run_task(partial(target.json, "restore", store, timeout=TIMEOUT), None)
        target.kill()
        shutil.rmtree(target.data)
        return run

    # The tasks alternate because the speed of the machine varies.
    rounds = [
        (back_up_anew(None), Run(0, {}, [load()]), back_up_anew(load), run_task(back_up, load), restore()) for _ in range(setup.rounds)
    ]
    alone, undisturbed, full, incremental, restores = map(list, zip(*rounds, strict=True))
    return [
        row("Full backup, no clients", alone, data_bytes),
        row("64 writers, no backup", undisturbed),
        row("Full backup, 64 writers", full, data_bytes),
        row("Incremental backup, 64 writers", incremental),
        row("Restore into one node", restores, data_bytes),
    ]


def measure(setup: Setup) -> Report:
    header = ["Task", "Time (s)", "MB/s", "Longest pause (ms)", "Writes per second", "p99 (ms)", "Longest write (ms)"]
    with Rig() as rig:
        nodes = rig.cluster(setup.gyre)
        rig.load(resp_ports(nodes), f"SET key:NEXT VALUE{VALUE_BYTES}", TIMEOUT, setup.keys)
        nodes.wait_until_healthy(TIMEOUT)
        return Report([header, *backup_rows(rig, nodes, setup)])
