"""The memory and read rate of one node, for two stores that differ tenfold in size. docs/operating/install.md quotes the memory."""

import subprocess
import time
from functools import partial
from pathlib import Path

from support.paired import medians
from support.rig import Node, Rig, resp_ports
from support.workload import Report, Setup, rounded

LOAD_TIMEOUT_SECONDS = 7200
IDLE_BYTES_PER_SECOND = 100_000


def bytes_written(node: Node) -> int:
    return int(Path(f"/proc/{node.pid}/io").read_text().split("wchar:")[1].split()[0])


def wait_for_compactions(node: Node) -> None:
    while True:
        before = bytes_written(node)
        time.sleep(1)
        if bytes_written(node) - before <= IDLE_BYTES_PER_SECOND:
            return


def start_filled_node(rig: Rig, gyre: str, keys: int) -> Node:
    nodes = rig.cluster(gyre, 1, memory="1GiB", cache="512MiB")
    rig.load(resp_ports(nodes), "|".join(["SET k:NEXT VALUE1000"] * 8), LOAD_TIMEOUT_SECONDS, keys)
    # After a restart, the peak memory does not include the loading.
    nodes.stop()
    nodes.start()
    wait_for_compactions(nodes[0])
    return nodes[0]


def sstables(node: Node) -> list[Path]:
    return list(node.data.glob("store/*.ldb"))


def read(rig: Rig, node: Node, keys: int, seconds: float) -> tuple[float, float]:
    # Some hosts reclaim cached pages that have not been read for a while.
    subprocess.check_call(["cat", *sstables(node)], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
    result = rig.load(resp_ports([node]), "GET k:KEY", seconds, keys)
    return result.rate, result.p99


def measure(setup: Setup) -> Report:
    table = [["Keys", "Store (GB)", "`GET` (ops/s)", "p99 (ms)", "Peak memory (MiB)"]]
    with Rig() as rig:
        nodes = {keys: start_filled_node(rig, setup.gyre, keys) for keys in (setup.keys // 10, setup.keys)}
        results = medians([partial(read, rig, node, keys, setup.seconds) for keys, node in nodes.items()], setup.rounds)
        for (keys, node), (rate, p99) in zip(nodes.items(), results, strict=True):
            gigabytes = sum(path.stat().st_size for path in sstables(node)) / 1e9
            table.append([f"{keys:,}", f"{gigabytes:.1f}", rounded(rate), f"{p99:.1f}", f"{node.memory_bytes('VmHWM') >> 20}"])
    return Report(table)
