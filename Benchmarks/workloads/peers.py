"""Writes and reads on three nodes, compared with other replicated stores."""

from functools import partial

from support.paired import GET, SET, Figures, System, fill, measure, median_of, sample
from support.peers import start_etcd, start_kvrocks, start_valkey
from support.rig import Rig
from support.workload import Report, Setup, rounded

HEADER = ["Operation and system", "Rate (ops/s)", "Range of rounds", "Gyre ÷ system", "p99 (ms)", "Server CPU (µs)", "Generator CPU (%)"]
SUMMARY_HEADER = ["System", "Writes/s", "Gyre ÷ system", "CPU per write (µs)", "Reads/s", "Gyre ÷ system", "CPU per read (µs)"]
# The load generator has one thread. When it uses this share of a core, it may be what limits the rate.
SATURATED_SHARE = 0.8
SATURATED_NOTE = f"A rate marked ≥ is a lower bound, because the load generator used {SATURATED_SHARE:.0%} of a core or more."


def compare(setup: Setup) -> Report:
    with Rig() as rig:
        # A missing library is reported before the servers are filled.
        rig.generator("etcd")
        systems = {
            "Gyre": System.of(rig.cluster(setup.gyre)),
            "etcd": start_etcd(rig, setup.peers["etcd"]),
            "Kvrocks": start_kvrocks(rig, setup.peers["Kvrocks"]),
            "Valkey": start_valkey(rig, setup.peers["Valkey"]),
        }
        for system in systems.values():
            fill(rig, system, SET.commands, setup.keys)
        results = {}
        for operation, load in ("Write", SET), ("Read", GET):
            measurements = [partial(measure, rig, system, load, setup) for system in systems.values()]
            results[operation] = dict(zip(systems, sample(measurements, setup.rounds), strict=True))
    return report(results)


def report(results: dict[str, dict[str, list[Figures]]]) -> Report:
    """`results` has the figures of all rounds, by operation and system."""
    table = [HEADER]
    summary: dict[str, list[str]] = {}
    notes = set()
    for operation, systems in results.items():
        gyre = Figures(*median_of(systems["Gyre"]))
        for name, rounds in systems.items():
            figures = Figures(*median_of(rounds))
            rate = rounded(figures.per_second)
            ratio = "" if name == "Gyre" else f"{gyre.per_second / figures.per_second:.2f}"
            if figures.generator_share >= SATURATED_SHARE:
                if gyre.generator_share < SATURATED_SHARE:
                    ratio = f"≤ {ratio}"
                rate = f"≥ {rate}"
                notes.add(SATURATED_NOTE)
            if unanswered := sum(one.unanswered for one in rounds):
                notes.add(f"{name} did not answer {unanswered:.0f} of its {operation.lower()}s.")
            rates = [one.per_second for one in rounds]
            spread = f"{rounded(min(rates))}–{rounded(max(rates))}"
            cpu = rounded(figures.cpu_microseconds)
            table.append(
                [f"{operation}, {name}", rate, spread, ratio, f"{figures.p99_ms:.1f}", cpu, f"{figures.generator_share * 100:.0f}"]
            )
            summary.setdefault(name, [name]).extend([rate, ratio, cpu])
    return Report(table, " ".join(sorted(notes)), [SUMMARY_HEADER, *summary.values()])
