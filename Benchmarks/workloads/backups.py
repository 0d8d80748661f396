"""The throughput of backups, their pause, and their effect on 64 clients that write."""

import shutil
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, NamedTuple

from support.rig import Cluster, Result, Rig, resp_ports
from support.workload import Report, Setup, Table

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
        f"{seconds:.1f}" if seconds else "",
        f"{data_bytes / seconds / 1e6:.0f}" if data_bytes else "",
        f"{max(pauses):.0f}" if pauses else "",
    ]
    windows = [window for run in runs for window in run.windows]
    if not windows:
        return [*cells, "", "", ""]
    cells.append(f"{statistics.median(window.rate for window in windows):,.0f}")
    cells.append(f"{statistics.median(window.p99 for window in windows):.1f}")
    cells.append(f"{max(window.longest for window in windows):.0f}")
    return cells


def backup_rows(rig: Rig, nodes: Cluster, setup: Setup) -> Table:
    data_bytes = setup.keys * VALUE_BYTES
    store = rig.directory / "backups"
    load = partial(rig.load, resp_ports(nodes), WRITES, setup.seconds, HOT_KEYS)
    back_up = partial(nodes[0].json, "backup", store, timeout=TIMEOUT)
    table = [row("Full backup, no clients", [run_task(back_up, None)], data_bytes)]
    shutil.rmtree(store)
    full = run_task(back_up, load)
    undisturbed = []
    incremental = []
    # The rounds alternate because the speed of the machine varies.
    for _ in range(setup.rounds):
        undisturbed.append(Run(0, {}, [load()]))
        incremental.append(run_task(back_up, load))
    table.append(row("64 writers, no backup", undisturbed))
    table.append(row("Full backup, 64 writers", [full], data_bytes))
    table.append(row("Incremental backup, 64 writers", incremental))
    (target,) = rig.cluster(setup.gyre, 1)
    restore = partial(target.json, "restore", store, timeout=TIMEOUT)
    table.append(row("Restore into one node", [run_task(restore, None)], data_bytes))
    return table


def measure(setup: Setup) -> Report:
    header = ["Task", "Time (s)", "MB/s", "Longest pause (ms)", "Writes per second", "p99 (ms)", "Longest write (ms)"]
    with Rig() as rig:
        nodes = rig.cluster(setup.gyre)
        rig.load(resp_ports(nodes), f"SET key:NEXT VALUE{VALUE_BYTES}", TIMEOUT, setup.keys)
        nodes.wait_until_healthy(TIMEOUT)
        return Report([header, *backup_rows(rig, nodes, setup)])
