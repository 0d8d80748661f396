"""The duration of an import, a repair, a backup and a rebuild on an otherwise idle cluster."""

import shutil
import time
from collections.abc import Callable

from support.paired import SET, System, fill
from support.rig import Rig, until
from support.workload import Report, Setup


def elapsed(action: Callable[[], object]) -> str:
    began = time.monotonic()
    action()
    return f"{time.monotonic() - began:.1f}"


def measure(setup: Setup) -> Report:
    table = [["Task", "Time (s)"]]
    with Rig() as rig:
        source = rig.redis(binary=setup.peers["Valkey"])
        fill(rig, System([source.port], [source]), SET.commands, setup.keys)
        with source.client() as client:
            assert client("SAVE") == "OK"
            key_count = client("DBSIZE")
        nodes = rig.cluster(setup.gyre)
        first = nodes[0]
        last = nodes[-1]

        def gyre(*words: object) -> str:
            return elapsed(lambda: first.gyre(*words, timeout=3600))

        def is_rebuilt() -> bool:
            # The status also lists the identity that the node had before it lost its data.
            counts = [node["keys"] for node in first.json("status")["nodes"] if node["state"] != "removed"]
            return counts == [key_count] * len(nodes)

        def rebuild() -> None:
            last.start()
            until(is_rebuilt, "every node has all keys", 120)
            nodes.wait_until_healthy()

        table.append(["`gyre import` of an RDB file, including its verification", gyre("import", source.data / "dump.rdb")])
        table.append(["`gyre repair --wait` when all replicas are in sync", gyre("repair", "--wait")])
        table.append(["`gyre backup` to a local directory", gyre("backup", rig.directory / "backup")])
        last.stop()
        shutil.rmtree(last.data / "store")
        table.append(["Automatic rebuild of a node that has lost its stored data", elapsed(rebuild)])
    return Report(table)
