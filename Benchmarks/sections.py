"""The measurements in docs/reference/benchmarks.md. Each function starts its own servers and returns the rows of one table."""

import shutil
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from statistics import median

from paired import KEY_COUNT, Cost, Figures, Schedule, System, Workload, alternate, fill, medians
from regions import lag_under_load, linked_regions
from rig import Rig, Table, until
from shared_set import shared_set_table
from sick import latency_table
from twin import ROWS, WAIT_FOR_REPLICA, twin

SET = Workload("`SET`", ROWS["SET"])
GET = Workload("`GET`", ROWS["GET"])
INCR = Workload("`INCR`", ROWS["INCR"])
HSET = Workload("`HSET`", ROWS["HSET"])
EXEC = Workload("`MULTI`/`EXEC` with two `INCR`s", ROWS["EXEC"])
SCRIPT = Workload("Script with `INCR` and `EXPIRE`", ROWS["script"])
PIPELINED_SET = Workload("`SET`, pipelines of 16", ROWS["SET"], pipeline=16)
PIPELINED_HSET = Workload("`HSET`, pipelines of 16", ROWS["HSET"], pipeline=16)
PIPELINED_GET = Workload("`GET`, pipelines of 16", ROWS["GET"], pipeline=16)
SINGLE_SET = Workload("`SET`, one client", ROWS["SET"], clients=1)
SINGLE_GET = Workload("`GET`, one client", ROWS["GET"], clients=1)
# Valkey's AOF rewrite continues after its own round, and would occupy the disk for most of a short round of the next system.
LARGE_SET = Workload("`SET` of 100 kB, 1,000 keys", "SET large:KEY VALUE100000", keys=1000, duration_factor=10)


@dataclass(frozen=True)
class Setup:
    gyre: str
    valkey: str
    schedule: Schedule
    # Another build of Gyre, which takes part in the comparisons with three Valkey servers.
    baseline: str | None = None


def rounded(rate: float) -> str:
    """Three significant digits. The noise is larger than that."""
    return f"{float(f'{rate:.3g}'):,.0f}"


def print_against_baseline(title: str, gyre: Cost | Figures, baseline: Cost | Figures) -> None:
    """The page describes only one build, so this comparison is printed and is not part of a table."""
    print(
        f"{title}: {gyre.per_second / baseline.per_second:.2f} x the rate and "
        f"{gyre.cpu_microseconds / baseline.cpu_microseconds:.2f} x the CPU time of the baseline "
        f"({rounded(baseline.per_second)}/s, {rounded(baseline.cpu_microseconds)} µs)",
        flush=True,
    )


def compare(rig: Rig, systems: dict[str, System], workloads: list[Workload], schedule: Schedule) -> Table:
    """Compares the second system with the first. A third system is a baseline for the second."""
    for system in systems.values():
        for workload in (SET, INCR, HSET):
            if workload in workloads:
                fill(rig, system, workload.commands)
    first, second, *_ = systems
    table = [["Workload", f"{first} (ops/s)", f"{second} (ops/s)", "Rate ratio", f"{first} p99 (ms)", f"{second} p99 (ms)", "CPU ratio"]]
    for workload in workloads:
        base, other, *baselines = alternate(rig, [(system, workload) for system in systems.values()], schedule)
        for baseline in baselines:
            print_against_baseline(workload.title, other, baseline)
        table.append(
            [
                workload.title,
                rounded(base.per_second),
                rounded(other.per_second),
                f"{other.per_second / base.per_second:.2f}",
                f"{base.p99_ms:.1f}",
                f"{other.p99_ms:.1f}",
                f"{other.cpu_microseconds / base.cpu_microseconds:.1f}",
            ]
        )
    return table


def start_three_node_systems(rig: Rig, setup: Setup) -> dict[str, System]:
    primary = twin(rig, setup.valkey)
    systems = {"Valkey": System([primary], list(rig.processes), WAIT_FOR_REPLICA)}
    systems["Gyre"] = System.of(rig.cluster(setup.gyre))
    if setup.baseline:
        systems["Baseline"] = System.of(rig.cluster(setup.baseline))
    return systems


def three_nodes(setup: Setup) -> Table:
    workloads = [SET, GET, INCR, HSET, SCRIPT, EXEC, PIPELINED_SET, PIPELINED_HSET, PIPELINED_GET, SINGLE_SET, SINGLE_GET, LARGE_SET]
    with Rig() as rig:
        return compare(rig, start_three_node_systems(rig, setup), workloads, setup.schedule)


def applications(setup: Setup) -> Table:
    # Imported here because the other tables need nothing but the standard library.
    try:
        from job_queues import WORKLOADS, Runner
    except ModuleNotFoundError as error:
        raise SystemExit(f"the table applications needs the module {error.name}; run this program with .build/python/bin/python") from error

    table = [["Workload", "Valkey (jobs/s)", "Gyre (jobs/s)", "Rate ratio", "Valkey CPU (µs)", "Gyre CPU (µs)", "CPU ratio"]]
    with Rig() as rig:
        systems = start_three_node_systems(rig, setup)
        for workload in WORKLOADS:
            measurements = [Runner(workload, system, setup.schedule.seconds).measure for system in systems.values()]
            valkey, gyre, *baselines = (Cost(*figures) for figures in medians(measurements, setup.schedule.rounds))
            for baseline in baselines:
                print_against_baseline(workload.title, gyre, baseline)
            table.append(
                [
                    workload.title,
                    rounded(valkey.per_second),
                    rounded(gyre.per_second),
                    f"{gyre.per_second / valkey.per_second:.2f}",
                    rounded(valkey.cpu_microseconds),
                    rounded(gyre.cpu_microseconds),
                    f"{gyre.cpu_microseconds / valkey.cpu_microseconds:.1f}",
                ]
            )
    return table


def one_node(setup: Setup) -> Table:
    with Rig() as rig:
        server = rig.redis("--appendonly", "yes", "--appendfsync", "always", binary=setup.valkey)
        systems = {"Valkey": System([server.port], [server]), "Gyre": System.of(rig.cluster(setup.gyre, 1))}
        return compare(rig, systems, [SET, GET, INCR, PIPELINED_SET, PIPELINED_GET], setup.schedule)


def six_nodes(setup: Setup) -> Table:
    with Rig() as rig:
        systems = {f"{count} nodes": System.of(rig.cluster(setup.gyre, count)) for count in (3, 6)}
        return compare(rig, systems, [SET, GET, INCR, EXEC], setup.schedule)


def cluster_size(setup: Setup) -> Table:
    sizes = (3, 6, 12)
    # Fewer rounds and keys than elsewhere, because twelve nodes on one machine are slow.
    schedule = Schedule(min(setup.schedule.rounds, 3), setup.schedule.seconds / 2)
    keys = 10_000
    table = [["Command", *(f"{size} nodes (µs)" for size in sizes), f"Ratio of {sizes[-1]} to {sizes[-2]} nodes"]]
    with Rig() as rig:
        systems = [System.of(rig.cluster(setup.gyre, size)) for size in sizes]
        for system in systems:
            fill(rig, system, SET.commands, keys)
        for workload in (GET, SET, INCR, EXEC):
            results = alternate(rig, [(system, replace(workload, keys=keys)) for system in systems], schedule)
            times = [result.cpu_microseconds for result in results]
            table.append([workload.title, *map(rounded, times), f"{times[-1] / times[-2]:.2f}"])
    return table


def native_protocol(setup: Setup) -> Table:
    with Rig() as rig:
        nodes = rig.cluster(setup.gyre)
        nodes[0].gyre("bench", "--workload=get", "--ops=1", "--load", timeout=600)
        table = [["Workload", "Rate (ops/s)", "Median latency (ms)", "p99 (ms)", "p99.9 (ms)"]]
        for workload in ("put", "get"):
            flags = [f"--workload={workload}", f"--duration={setup.schedule.seconds * 1000:.0f}ms", "--no-load"]
            results = [nodes[0].json("bench", *flags)["operations"][workload] for _ in range(setup.schedule.rounds)]
            assert not any(any(result["errors"].values()) or result["not_found"] for result in results), results
            rate = median(result["per_second"] for result in results)
            latencies = [median(result[name] for result in results) / 1000 for name in ("p50_us", "p99_us", "p999_us")]
            table.append([f"`{workload}`", rounded(rate), *(f"{latency:.1f}" for latency in latencies)])
        return table


def collections(setup: Setup) -> Table:
    # Each command changes an existing member, so that the sizes stay as they are.
    commands = {"HSET": "HSET {key} field:KEY VALUE20", "ZADD": "ZINCRBY {key} 1 member:KEY"}
    table = [["Command", "16 members (ops/s)", f"{KEY_COUNT:,} members (ops/s)", "Rate ratio"]]
    with Rig() as rig:
        gyre = System.of(rig.cluster(setup.gyre))
        for name, command in commands.items():
            workloads = [Workload(name, command.format(key=f"{name}-{size}"), keys=size) for size in (16, KEY_COUNT)]
            for workload in workloads:
                rig.load(gyre.ports[:1], "|".join([workload.commands.replace("KEY", "NEXT")] * 16), 600, keys=workload.keys, clients=1)
            one_node = System(gyre.ports[:1], gyre.processes)
            small, large = alternate(rig, [(one_node, workload) for workload in workloads], setup.schedule)
            ratio = large.per_second / small.per_second
            table.append([f"`{command.split()[0]}`", rounded(small.per_second), rounded(large.per_second), f"{ratio:.2f}"])
    return table


def elapsed(action: Callable[[], object]) -> str:
    began = time.monotonic()
    action()
    return f"{time.monotonic() - began:.1f}"


def maintenance(setup: Setup) -> Table:
    table = [["Task", "Time (s)"]]
    with Rig() as rig:
        source = rig.redis(binary=setup.valkey)
        fill(rig, System([source.port], [source]), SET.commands)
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
    return table


def regions(setup: Setup) -> Table:
    with linked_regions(setup.gyre) as linked:
        runs = [(System.of(nodes), SET) for nodes in (linked.unlinked, linked.local)]
        without_link, with_link = alternate(linked.rig, runs, setup.schedule)
        _, median_lag, p99_lag = lag_under_load(linked, setup.schedule.rounds * setup.schedule.seconds)
    return [
        ["Measurement", "Result"],
        ["`SET` without a link (ops/s)", rounded(without_link.per_second)],
        ["`SET` with a link (ops/s)", rounded(with_link.per_second)],
        ["Rate ratio", f"{with_link.per_second / without_link.per_second:.2f}"],
        ["Median replication lag under this load (ms)", f"{median_lag:.0f}"],
        ["p99 replication lag (ms)", f"{p99_lag:.0f}"],
    ]


SECTIONS: dict[str, Callable[[Setup], Table]] = {
    # This table comes first so that a missing library is reported before anything is measured.
    "applications": applications,
    "three-nodes": three_nodes,
    "one-node": one_node,
    "six-nodes": six_nodes,
    "cluster-size": cluster_size,
    "tail-latency": lambda setup: latency_table(setup.gyre),
    "native-protocol": native_protocol,
    "collections": collections,
    "maintenance": maintenance,
    "regions": regions,
    "shared-set": lambda setup: shared_set_table(setup.gyre),
}
