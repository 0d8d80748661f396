"""Open-loop latency of six nodes: calm, with a dead or sick node, and during a join. Clients use the other five nodes."""

import argparse
import contextlib
import math
import random
import time
from collections.abc import Callable, Iterator

from paired import System, fill
from rig import Cluster, Command, Faults, OpenLoop, Request, Rig, Table, is_error, markdown

NODE_COUNT = 6
KEY_COUNT = 20_000
COMMANDS_PER_SECOND = 500
MEASURED_SECONDS = 15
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
]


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


def next_command() -> Command:
    # load.c, which creates the strings, pads its numbers to 12 digits.
    number = f"{random.randrange(KEY_COUNT):012}"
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


def run(gyre: str, condition: str, per_second: float, seconds: float) -> tuple[list[Request], list[Request]]:
    """Starts a new cluster, and returns the commands of the condition's first second and the measured commands."""
    with Rig() as rig:
        faults = Faults(rig)
        nodes = rig.cluster(gyre, NODE_COUNT, env=faults.env)
        fill(rig, System.of(nodes), f"SET s:KEY VALUE{len(VALUE)}", KEY_COUNT)
        healthy = nodes[:-1]
        if condition == "join":
            nodes.add(hold=True, wait=False)
        with contextlib.ExitStack() as fault, OpenLoop(healthy, per_second, next_command) as load:
            time.sleep(WARM_UP_SECONDS)
            began = time.monotonic()
            if condition == "join":
                # A join needs no detection, so all of it is measured.
                measured_from = began
                nodes[0].gyre("join", nodes[-1].name, "--wait")
            else:
                measured_from = began + DETECTION_SECONDS
                fault.enter_context(FAULTS[condition](faults, nodes))
                time.sleep(DETECTION_SECONDS + seconds)
            ended = time.monotonic()
        return load.scheduled_between(began, began + DETECTION_SECONDS), load.scheduled_between(measured_from, ended)


def percentile(requests: list[Request], share: float) -> str:
    """The latency in milliseconds, by the nearest-rank method. Failed commands count with the time until their error."""
    latencies = sorted(request.latency_seconds for request in requests)
    return f"{latencies[math.ceil(share * len(latencies)) - 1] * 1000:,.1f}"


def error_count(requests: list[Request]) -> str:
    return f"{sum(is_error(request.reply) for request in requests):,}"


def row(condition: str, first_second: list[Request], measured: list[Request]) -> list[str]:
    title = {"dead": "Dead node", "join": "Join"}.get(condition, condition.replace("-", " ").capitalize())
    counts = [f"{len(measured):,}", error_count(measured), error_count(first_second)]
    overall = [percentile(measured, share) for share in (0.5, 0.99, 0.999)]
    by_command = [percentile([request for request in measured if request.command[0] == name], 0.99) for name in MIX]
    return [title, *counts, *overall, *by_command]


def latency_table(gyre: str) -> Table:
    return [HEADER, *(row(condition, *run(gyre, condition, COMMANDS_PER_SECOND, MEASURED_SECONDS)) for condition in CONDITIONS)]


def print_slowest(requests: list[Request], count: int) -> None:
    began = min(request.scheduled_at for request in requests)
    slowest = sorted(requests, key=lambda request: (is_error(request.reply), request.latency_seconds), reverse=True)[:count]
    for request in sorted(slowest, key=lambda request: request.scheduled_at):
        outcome = request.reply if is_error(request.reply) else ""
        print(
            f"  at {request.scheduled_at - began:6.3f} s  {request.command[0]:4} on {request.node.name}"
            f"  {request.latency_seconds * 1000:7.1f} ms  {outcome}"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gyre", help="path of a release build of gyre")
    parser.add_argument("--only", choices=CONDITIONS, nargs="+", default=CONDITIONS, help="the conditions to measure")
    parser.add_argument("--rate", type=float, default=COMMANDS_PER_SECOND, help="commands per second (default: %(default)s)")
    parser.add_argument("--seconds", type=float, default=MEASURED_SECONDS, help="duration of a measurement (default: %(default)s)")
    parser.add_argument("--slowest", type=int, default=0, metavar="N", help="list N failed or slowest commands of each condition")
    options = parser.parse_args()
    table = [HEADER]
    for condition in options.only:
        first_second, measured = run(options.gyre, condition, options.rate, options.seconds)
        table.append(row(condition, first_second, measured))
        if options.slowest:
            print(condition)
            print_slowest(measured, options.slowest)
    print(markdown(table))


if __name__ == "__main__":
    main()
