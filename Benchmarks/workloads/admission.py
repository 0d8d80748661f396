"""The rate of successful transactions as the number of clients grows beyond what the processors can serve.

The workload fails unless the largest number of clients gets at least 0.7 of the best rate, and every error is OVERLOADED.
"""

import argparse
import sys
import time
from functools import partial
from statistics import median
from typing import NamedTuple

from support.paired import sample
from support.rig import Result, Rig, resp_ports
from support.workload import Report, Setup, rounded, with_range

SCRIPT = "EVAL redis.call('INCR',KEYS[1])~return~redis.call('INCR',KEYS[2]) 2 a:KEY b:KEY"
REQUIRED_RATIO = 0.7


class Round(NamedTuple):
    result: Result
    messages_per_success: float


def row(clients: int, rounds: list[Round]) -> list[str]:
    results = [one.result for one in rounds]
    figures = [
        sum(result.overloaded for result in results),
        sum(result.errors - result.overloaded for result in results),
        max(result.longest for result in results),
        median(one.messages_per_success for one in rounds),
    ]
    return [f"{clients:,}", with_range([result.rate for result in results], rounded), *(f"{figure:,.0f}" for figure in figures)]


def increase_clients(rig: Rig, setup: Setup) -> Report:
    options = setup.options
    nodes = rig(options.nodes, binary=setup.gyre)
    ports = resp_ports(nodes)

    def count_messages() -> float:
        # A node samples its metrics once a second, and counts the messages of both directions.
        time.sleep(1.2)
        return sum(node.metric("gyre_peer_messages_total") for node in nodes) / 2

    rig.load_allowing_errors(ports, options.commands, 2, setup.keys, 16)

    def run_round(clients: int) -> Round:
        before = count_messages()
        result = rig.load_allowing_errors(ports, options.commands, setup.seconds, setup.keys, clients)
        return Round(result, (count_messages() - before) / max(1, result.rate * setup.seconds))

    counts = sorted(options.clients)
    samples = sample([partial(run_round, clients) for clients in counts], setup.rounds)
    table = [["Clients", "Successes/s", "OVERLOADED", "Other errors", "Longest wait (ms)", "Messages per success"]]
    table += [row(clients, rounds) for clients, rounds in zip(counts, samples, strict=True)]
    rates = [median(one.result.rate for one in rounds) for rounds in samples]
    ratio = rates[-1] / max(1, *rates)
    failure = None
    if any(one.result.errors != one.result.overloaded for rounds in samples for one in rounds):
        failure = "some requests failed with an error other than OVERLOADED"
    elif ratio < REQUIRED_RATIO:
        failure = f"the rate fell below {REQUIRED_RATIO} of the best one"
    return Report(table, f"{max(options.clients):,} clients get {ratio:.2f} of the best rate.", failure=failure)


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("options of admission")
    group.add_argument("--nodes", type=int, default=3, help="the size of the cluster (default: %(default)s)")
    group.add_argument("--clients", type=int, nargs="+", default=[64, 256, 1000, 4000], metavar="N", help="the clients of each row")
    group.add_argument("--commands", default=SCRIPT, help="the request, in the syntax of Benchmarks/load/main.c")
    group.add_argument("--busy", type=int, default=2, help="processes that compete for the processors (default: %(default)s)")


def measure(setup: Setup) -> Report:
    with Rig() as rig:
        for _ in range(setup.options.busy):
            rig.spawn(sys.executable, "-c", "while True: pass")
        return increase_clients(rig, setup)
