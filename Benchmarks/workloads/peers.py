"""Writes and reads on three nodes, compared with other replicated stores."""

import resource
import time
from functools import partial

from support.paired import GET, SET, Figures, System, fill, measure, median_of, sample
from support.peers import start_etcd, start_kvrocks, start_valkey
from support.rig import Cluster, Rig
from support.workload import Report, Setup, rounded

HEADER = ["Operation and system", "Rate (ops/s)", "Range of rounds", "Gyre ÷ system", "p99 (ms)", "Server CPU (µs)", "Generator CPU (%)"]
SUMMARY_HEADER = ["System", "Writes/s", "Gyre ÷ system", "CPU per write (µs)", "Reads/s", "Gyre ÷ system", "CPU per read (µs)"]
# The load generator has one thread. When it uses this share of a core, it may be what limits the rate.
SATURATED_SHARE = 0.8
SATURATED_NOTE = f"A rate marked ≥ is a lower bound, because the load generator used {SATURATED_SHARE:.0%} of a core or more."
NATIVE = "Gyre, own protocol"
ONE_READER = "Gyre, R = 1"


def child_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure_native(nodes: Cluster, workload: str, setup: Setup) -> Figures:
    """Runs one round with `gyre bench` as the load generator."""
    servers = System.of(nodes)
    flags = [f"--workload={workload}", f"--duration={setup.seconds * 1000:.0f}ms", f"--keys={setup.keys}", "--no-load"]
    servers_before = servers.cpu_seconds()
    generator_before = child_cpu_seconds()
    began = time.monotonic()
    result = nodes[0].json("bench", *flags)["operations"][workload]
    generator_share = (child_cpu_seconds() - generator_before) / (time.monotonic() - began)
    assert not any(result["errors"].values()), result
    assert not result["not_found"], result
    cpu_microseconds = (servers.cpu_seconds() - servers_before) / (result["per_second"] * setup.seconds) * 1e6
    return Figures(result["per_second"], result["p99_us"] / 1000, cpu_microseconds, generator_share, unanswered=0)


def compare(setup: Setup) -> Report:
    with Rig() as rig:
        # A missing library is reported before the servers are filled.
        rig.generator("etcd")
        nodes = rig.cluster(setup.gyre)
        systems = {
            "Gyre": System.of(nodes),
            "etcd": start_etcd(rig, setup.peers["etcd"]),
            "Kvrocks": start_kvrocks(rig, setup.peers["Kvrocks"]),
            "Valkey": start_valkey(rig, setup.peers["Valkey"]),
        }
        for system in systems.values():
            fill(rig, system, SET.commands, setup.keys)
        nodes[0].gyre("bench", "--workload=get", f"--keys={setup.keys}", "--ops=1", "--load", timeout=600)
        weak_nodes = rig.cluster(setup.gyre)
        fill(rig, System.of(weak_nodes), SET.commands, setup.keys)
        weak_nodes[0].gyre("bucket", "set", "redis", "r=1")

        results = {}
        for operation, load, workload in ("Write", SET, "put"), ("Read", GET, "get"):
            measurements = {name: partial(measure, rig, system, load, setup) for name, system in systems.items()}
            measurements[NATIVE] = partial(measure_native, nodes, workload, setup)
            if load == GET:
                measurements[ONE_READER] = partial(measure, rig, System.of(weak_nodes), load, setup)
            results[operation] = dict(zip(measurements, sample(list(measurements.values()), setup.rounds), strict=True))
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
            ratio = "" if name.startswith("Gyre") else f"{gyre.per_second / figures.per_second:.2f}"
            if figures.generator_share >= SATURATED_SHARE:
                if ratio and gyre.generator_share < SATURATED_SHARE:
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
            cells = summary.setdefault(name, [name] if name in results["Write"] else [name, "", "", ""])
            cells.extend([f"{rate} ({spread})", ratio, cpu])
    return Report(table, " ".join(sorted(notes)), [SUMMARY_HEADER, *summary.values()])
