"""One node whose store grows: values of 1,000 random bytes, caches of 512 MiB, 64 clients that read random keys."""

import argparse
import contextlib
import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from statistics import median

from rig import Cluster, Node, Result, Rig, resp_ports

# In seconds, for one job on a large store.
TIMEOUT = 3600


def serve(rig: Rig, gyre: str, data: Path) -> Cluster:
    nodes = rig.cluster(gyre, 0, replicas=1, memory="1GiB")
    nodes.add(data.name, data=data)
    return nodes


def bytes_written(node: Node) -> int:
    return int(Path(f"/proc/{node.pid}/io").read_text().split("wchar:")[1].split()[0])


def settle(node: Node) -> None:
    """Waits until tables are merged."""
    written = -1
    while written < (written := bytes_written(node)) - 100_000:
        time.sleep(1)


@contextlib.contextmanager
def timed(what: str, keys: int) -> Iterator[None]:
    began = time.monotonic()
    yield
    took = time.monotonic() - began
    print(f"{keys} keys, {what}: {took:.1f} s, {took * 1e6 / keys:.1f} s a GB", flush=True)


def load(rig: Rig, gyre: str, data: Path, keys: int) -> None:
    (node,) = serve(rig, gyre, data)
    rate, _, longest = rig.load(resp_ports([node]), "|".join(["SET k:NEXT VALUE1000"] * 8), 7200, keys)
    factor = bytes_written(node) / keys / 1000
    print(f"{keys} keys, loading: {8 * rate:.0f}/s, longest wait {longest:.0f} ms, {factor:.0f} bytes written for one", flush=True)
    node.stop()


def read(rig: Rig, gyre: str, stores: dict[int, Path]) -> None:
    nodes = {keys: serve(rig, gyre, data)[0] for keys, data in stores.items()}
    for node in nodes.values():
        settle(node)

    def run(keys: int) -> Result:
        # Some hosts take back pages that nobody has read for a while.
        subprocess.check_call(["cat", *stores[keys].glob("store/*.ldb")], stdout=subprocess.DEVNULL)
        return rig.load(resp_ports([nodes[keys]]), "GET k:KEY", 1.5, keys)

    runs = [list(map(run, nodes)) for _ in range(6)]
    for (keys, node), own in zip(nodes.items(), zip(*runs[1:], strict=True), strict=True):
        rate, p99 = median(one.rate for one in own), median(one.p99 for one in own)
        print(f"{keys} keys, GET: {rate:.0f}/s, p99 {p99:.1f} ms, {node.memory_bytes('VmHWM') >> 20} MiB resident", flush=True)
        node.stop()


def slow(rig: Rig, gyre: str, data: Path, keys: int) -> None:
    for table in data.glob("store/*.ldb"):
        with table.open() as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    (node,) = serve(rig, rig.slow + gyre, data)
    rig.load(resp_ports([node]), "GET k:KEY", 3, keys)
    for command in "GET k:KEY", "SET k:KEY VALUE1000":
        runs = [[rig.load(resp_ports([node]), command, 1, keys, clients).rate for clients in (1, 64)] for _ in range(3)]
        one, many = map(median, zip(*runs, strict=True))
        print(f"{keys} keys, slow disk, {command[:3]}: one client {one:.0f}/s, 64 {many:.0f}/s, {many / one:.1f} x", flush=True)
    node.stop()


def jobs(rig: Rig, gyre: str, store: Path, keys: int) -> None:
    home = rig.directory / str(keys)
    # Tables never change, so the copy shares them.
    data = shutil.copytree(
        store, home / store.name, copy_function=lambda old, new: (os.link if old.endswith(".ldb") else shutil.copy)(old, new)
    )
    with timed("start", keys):
        nodes = serve(rig, gyre, data)
    first = nodes[0]
    with timed("backup", keys):
        first.gyre("backup", home / "backup", timeout=TIMEOUT)
    shutil.rmtree(home / "backup")
    with timed("a second node joins", keys):
        second = nodes.add("second", data=home / "second", wait=False)
        nodes.wait_until_healthy(TIMEOUT)
    with timed("N goes to 2", keys):
        first.gyre("replicas", 2, "--yes", "--wait", timeout=TIMEOUT)
        nodes.wait_until_healthy(TIMEOUT)
    with timed("repair", keys):
        first.gyre("repair", "--wait", timeout=TIMEOUT)
    first.kill()
    with timed("start after kill -9, and repair", keys):
        first.start(replicas=None, seed=second.address)
        nodes.wait_until_healthy(TIMEOUT)
        first.gyre("repair", "--wait", timeout=TIMEOUT)
    nodes.kill()
    shutil.rmtree(home)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gyre")
    parser.add_argument("folder", type=Path, help="keeps the stores from step to step")
    parser.add_argument("step", choices=["load", "read", "slow", "jobs"])
    parser.add_argument("keys", type=int, nargs="+")
    options = parser.parse_args()
    stores = {keys: options.folder / f"keys{keys}" for keys in options.keys}
    with Rig() as rig:
        if options.step == "read":
            return read(rig, options.gyre, stores)
        for keys, data in stores.items():
            {"load": load, "slow": slow, "jobs": jobs}[options.step](rig, options.gyre, data, keys)


main()
