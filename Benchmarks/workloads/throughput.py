"""The throughput of commands, by system and cluster size."""

from support.paired import GET, SET, Figures, Load, System, alternate, fill, median_of, print_against_baseline, rate_ratio
from support.peers import VALKEY_SYNC, start_valkey
from support.rig import Rig
from support.workload import Report, Setup, Table, ratio_with_range, rounded

INCR_AND_EXPIRE = "local~n=redis.call('INCR',KEYS[1])~redis.call('EXPIRE',KEYS[1],3600)~return~n"

INCR = Load("`INCR`", "INCR n:KEY")
HSET = Load("`HSET`", "HSET h:KEY field VALUE100")
EXEC = Load("`MULTI`/`EXEC` with two `INCR`s", "MULTI|INCR n:KEY|INCR n:KEY|EXEC")
SCRIPT = Load("Script with `INCR` and `EXPIRE`", f"EVAL {INCR_AND_EXPIRE} 1 n:KEY")
PIPELINED_SET = Load("`SET`, pipelines of 16", SET.commands, pipeline=16)
PIPELINED_HSET = Load("`HSET`, pipelines of 16", HSET.commands, pipeline=16)
PIPELINED_GET = Load("`GET`, pipelines of 16", GET.commands, pipeline=16)
SINGLE_SET = Load("`SET`, one client", SET.commands, clients=1)
SINGLE_GET = Load("`GET`, one client", GET.commands, clients=1)
# Valkey's AOF rewrite continues after its own round, and would occupy the disk for most of a short round of the next system.
LARGE_SET = Load("`SET` of 100 kB, 1,000 keys", "SET large:KEY VALUE100000", keys=1000, duration_factor=10)


README_COLUMNS = {
    "`INCR`": INCR,
    "Lua script": SCRIPT,
    "Two-key transaction": EXEC,
    "Pipelined `GET`": PIPELINED_GET,
    "Pipelined `HSET`": PIPELINED_HSET,
}


def compare(rig: Rig, systems: dict[str, System], loads: list[Load], setup: Setup) -> Table:
    """Compares the second system with the first. A third system is a baseline for the second."""
    for system in systems.values():
        for load in (SET, INCR, HSET):
            if load is SET or load in loads:
                fill(rig, system, load.commands, setup.keys)
    first, second, *_ = systems
    table = [["Workload", f"{first} (ops/s)", f"{second} (ops/s)", "Rate ratio", f"{first} p99 (ms)", f"{second} p99 (ms)", "CPU ratio"]]
    for load in loads:
        rounds = alternate(rig, [(system, load) for system in systems.values()], setup)
        base, other, *baselines = (Figures(*median_of(figures)) for figures in rounds)
        for baseline in baselines:
            print_against_baseline(load.title, other, baseline)
        table.append(
            [
                load.title,
                rounded(base.per_second),
                rounded(other.per_second),
                rate_ratio(rounds[1], rounds[0]),
                f"{base.p99_ms:.1f}",
                f"{other.p99_ms:.1f}",
                f"{other.cpu_microseconds / base.cpu_microseconds:.1f}",
            ]
        )
    return table


def start_three_node_systems(rig: Rig, setup: Setup) -> dict[str, System]:
    systems = {"Valkey": start_valkey(rig, setup.peers["Valkey"])}
    systems["Gyre"] = System.of(rig.cluster(setup.gyre))
    if setup.baseline:
        systems["Baseline"] = System.of(rig.cluster(setup.baseline))
    return systems


def three_nodes(setup: Setup) -> Report:
    # The workload `peers` measures plain SET and GET.
    loads = [INCR, HSET, SCRIPT, EXEC, PIPELINED_SET, PIPELINED_HSET, PIPELINED_GET, SINGLE_SET, SINGLE_GET, LARGE_SET]
    with Rig() as rig:
        table = compare(rig, start_three_node_systems(rig, setup), loads, setup)
    ratios = {row[0]: row[table[0].index("Rate ratio")] for row in table}
    summary = [["", *README_COLUMNS], ["Gyre ÷ Valkey", *(ratios[load.title] for load in README_COLUMNS.values())]]
    return Report(table, summary=summary)


def one_node(setup: Setup) -> Report:
    with Rig() as rig:
        server = rig.redis(*VALKEY_SYNC, binary=setup.peers["Valkey"])
        systems = {"Valkey": System([server.port], [server]), "Gyre": System.of(rig.cluster(setup.gyre, 1))}
        return Report(compare(rig, systems, [SET, GET, INCR, PIPELINED_SET, PIPELINED_GET], setup))


def cluster_size(setup: Setup) -> Report:
    sizes = (3, 6, 12)
    table = [["CPU time per command", *(f"{size} nodes ÷ {sizes[0]} nodes" for size in sizes[1:])]]
    with Rig() as rig:
        systems = [System.of(rig.cluster(setup.gyre, size)) for size in sizes]
        for system in systems:
            fill(rig, system, SET.commands, setup.keys)
        for load in (GET, SET, INCR, EXEC):
            results = alternate(rig, [(system, load) for system in systems], setup)
            smallest, *others = ([one.cpu_microseconds for one in rounds] for rounds in results)
            table.append([load.title, *(ratio_with_range(times, smallest) for times in others)])
    return Report(table, summary=table[:3])
