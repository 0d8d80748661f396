"""Open-loop latency of six nodes: calm, with a dead or sick node, and during a join. Clients use the other five nodes."""

import argparse
import contextlib
import math
import os
import random
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from support.paired import System, fill
from support.rig import Cluster, Command, Faults, OpenLoop, Request, Rig, is_error
from support.workload import Report, Setup

NODE_COUNT = 6
COMMANDS_PER_SECOND = 500
WARM_UP_SECONDS = 2
# The commands of the first second after a fault are reported separately, because the other nodes need time to notice it.
DETECTION_SECONDS = 1

VALUE = "v" * 100
INCREMENT_BOTH = "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])"
# The shares of the commands in the load, in percent.
MIX = {"GET": 50, "SET": 30, "INCR": 10, "EVAL": 10}
HEADER = [
    "Condition",
    "Commands",
    "Errors",
    "Errors in the first second",
    "p50",
    "p99",
    "p99.9",
    "`GET` p99",
    "`SET` p99",
    "`INCR` p99",
    "Script p99",
    "p99 by round",
    "Other CPU (%)",
]


@dataclass(frozen=True)
class Round:
    first_second: list[Request]
    measured: list[Request]
    # The share of the machine that neither the nodes nor this program used, and that was not idle.
    foreign_share: float


@contextlib.contextmanager
def killed(nodes: Cluster) -> Iterator[None]:
    nodes[-1].kill()
    yield


FAULTS: dict[str, Callable[[Faults, Cluster], contextlib.AbstractContextManager[None]]] = {
    "calm": lambda faults, nodes: contextlib.nullcontext(),
    "dead": lambda faults, nodes: killed(nodes),
    "hung-disk": lambda faults, nodes: faults.hung_disk(nodes[-1]),
    "slow-disk": lambda faults, nodes: faults.slow_disk(nodes[-1]),
    "slow-link": lambda faults, nodes: faults.slow_link(nodes[-1]),
    "pauses": lambda faults, nodes: faults.pauses(nodes[-1]),
}
CONDITIONS = [*FAULTS, "join"]


def next_command(key_count: int) -> Command:
    # The load generator, which creates the strings, pads its numbers to 12 digits.
    number = f"{random.randrange(key_count):012}"
    (name,) = random.choices(list(MIX), list(MIX.values()))
    match name:
        case "GET":
            return [name, f"s:{number}"]
        case "SET":
            return [name, f"s:{number}", VALUE]
        case "INCR":
            return [name, f"n:{number}"]
        case _:
            return [name, INCREMENT_BOTH, 2, f"left:{number}", f"right:{number}"]


def accounted_seconds(nodes: Cluster) -> float:
    """The processor time of the nodes and of this program, plus the idle time of all cores."""
    # See proc_stat(5): idle and iowait. The kernel measures these exactly, but only samples the time in which a core is busy.
    idle_ticks = sum(map(int, Path("/proc/stat").read_text().split()[4:6]))
    return System.of(nodes).cpu_seconds() + time.process_time() + idle_ticks / os.sysconf("SC_CLK_TCK")


def run(setup: Setup, condition: str) -> Round:
    """Measures one condition on a new cluster."""
    with Rig() as rig:
        faults = Faults(rig)
        nodes = rig.cluster(setup.gyre, NODE_COUNT, env=faults.env)
        fill(rig, System.of(nodes), f"SET s:KEY VALUE{len(VALUE)}", setup.keys)
        healthy = nodes[:-1]
        if condition == "join":
            nodes.add(hold=True, wait=False)
        with contextlib.ExitStack() as fault, OpenLoop(healthy, setup.options.rate, lambda: next_command(setup.keys)) as load:
            time.sleep(WARM_UP_SECONDS)
            began = time.monotonic()
            # A join needs no detection, so all of it is measured.
            if condition != "join":
                fault.enter_context(FAULTS[condition](faults, nodes))
                time.sleep(DETECTION_SECONDS)
            accounted_before = accounted_seconds(nodes)
            measured_from = time.monotonic()
            if condition == "join":
                nodes[0].gyre("join", nodes[-1].name, "--wait")
            else:
                time.sleep(setup.seconds)
            ended = time.monotonic()
            accounted = accounted_seconds(nodes) - accounted_before
        capacity = (ended - measured_from) * os.sysconf("SC_NPROCESSORS_ONLN")
        return Round(
            first_second=load.scheduled_between(began, began + DETECTION_SECONDS),
            measured=load.scheduled_between(measured_from, ended),
            foreign_share=max(0, 1 - accounted / capacity),
        )


def run_rounds(setup: Setup) -> dict[str, list[Round]]:
    """A machine's speed drifts, so every round measures all conditions."""
    results: dict[str, list[Round]] = {condition: [] for condition in setup.options.conditions}
    for _ in range(setup.rounds):
        for condition, rounds in results.items():
            rounds.append(run(setup, condition))
    return results


def percentile(requests: list[Request], share: float) -> float:
    """The latency in milliseconds, by the nearest-rank method. Failed commands count with the time until their error."""
    seconds = sorted(request.latency_seconds for request in requests)
    return seconds[math.ceil(share * len(seconds)) - 1] * 1000


def latencies(requests: list[Request]) -> list[float]:
    overall = [percentile(requests, share) for share in (0.5, 0.99, 0.999)]
    by_command = [percentile([request for request in requests if request.command[0] == name], 0.99) for name in MIX]
    return overall + by_command


def title(condition: str) -> str:
    return "Dead node" if condition == "dead" else condition.replace("-", " ").capitalize()


def row(condition: str, rounds: list[Round]) -> list[str]:
    """Commands and errors are sums over the rounds, and latencies are medians."""
    counts = [
        sum(len(one.measured) for one in rounds),
        sum(is_error(request.reply) for one in rounds for request in one.measured),
        sum(is_error(request.reply) for one in rounds for request in one.first_second),
    ]
    medians = map(median, zip(*(latencies(one.measured) for one in rounds), strict=True))
    return [
        title(condition),
        *(f"{count:,}" for count in counts),
        *(f"{latency:,.1f}" for latency in medians),
        " / ".join(f"{percentile(one.measured, 0.99):,.1f}" for one in rounds),
        " / ".join(f"{one.foreign_share * 100:.0f}" for one in rounds),
    ]


def print_slowest(requests: list[Request], count: int) -> None:
    began = min(request.scheduled_at for request in requests)
    slowest = sorted(requests, key=lambda request: (is_error(request.reply), request.latency_seconds), reverse=True)[:count]
    for request in sorted(slowest, key=lambda request: request.scheduled_at):
        outcome = request.reply if is_error(request.reply) else ""
        print(
            f"  at {request.scheduled_at - began:6.3f} s  {request.command[0]:4} on {request.node.name}"
            f"  {request.latency_seconds * 1000:7.1f} ms  {outcome}"
        )


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("options of tail-latency")
    group.add_argument("--conditions", choices=CONDITIONS, nargs="+", default=CONDITIONS, metavar="NAME", help="any of %(choices)s")
    group.add_argument("--rate", type=float, default=COMMANDS_PER_SECOND, help="commands per second (default: %(default)s)")
    group.add_argument("--slowest", type=int, default=0, metavar="N", help="list N failed or slowest commands of each round")


def measure(setup: Setup) -> Report:
    results = run_rounds(setup)
    if setup.options.slowest:
        for condition, rounds in results.items():
            for number, one in enumerate(rounds, start=1):
                print(f"{condition}, round {number}")
                print_slowest(one.measured, setup.options.slowest)
    return Report([HEADER, *(row(condition, rounds) for condition, rounds in results.items())])
