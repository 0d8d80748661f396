"""The job queues BullMQ and RQ on three nodes, compared with Valkey."""

from support.paired import Cost, median_of, print_against_baseline, rate_ratio, sample
from support.rig import Rig
from support.workload import Report, Setup, rounded

from .throughput import start_three_node_systems

README_COLUMNS = ["BullMQ `add`", "BullMQ, 30 workers", "RQ, enqueue and process"]


def measure(setup: Setup) -> Report:
    # Imported here because the other workloads need nothing but the standard library.
    try:
        from support.job_queues import WORKLOADS, Runner
    except ModuleNotFoundError as error:
        raise SystemExit(f"this workload needs the module {error.name}; `Tests/run lint` installs it") from error

    table = [["Workload", "Valkey (jobs/s)", "Gyre (jobs/s)", "Rate ratio", "Valkey CPU (µs)", "Gyre CPU (µs)", "CPU ratio"]]
    with Rig() as rig:
        systems = start_three_node_systems(rig, setup)
        for workload in WORKLOADS:
            measurements = [Runner(workload, system, setup.seconds).measure for system in systems.values()]
            rounds = sample(measurements, setup.rounds)
            valkey, gyre, *baselines = (Cost(*median_of(figures)) for figures in rounds)
            for baseline in baselines:
                print_against_baseline(workload.title, gyre, baseline)
            table.append(
                [
                    workload.title,
                    rounded(valkey.per_second),
                    rounded(gyre.per_second),
                    rate_ratio(rounds[1], rounds[0]),
                    rounded(valkey.cpu_microseconds),
                    rounded(gyre.cpu_microseconds),
                    f"{gyre.cpu_microseconds / valkey.cpu_microseconds:.1f}",
                ]
            )
    ratios = {row[0]: row[table[0].index("Rate ratio")] for row in table}
    return Report(table, summary=[["", *README_COLUMNS], ["Gyre ÷ Valkey", *(ratios[title] for title in README_COLUMNS)]])
