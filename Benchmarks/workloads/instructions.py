"""The instructions and allocations per command. They repeat within a few percent, even on a busy machine."""

import argparse
import itertools
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from support.callgrind import CountedCluster
from support.rig import Client, Command, Rig, is_error
from support.workload import Report, Setup, rounded

CLIENT_COUNT = 63
# A prime number, so that each key is written through every node.
KEY_COUNT = 1009
COUNTED_COMMANDS = 1008
VALUE = "x" * 100


@dataclass(frozen=True)
class Case:
    name: str
    title: str
    # Returns the commands of one operation. Each number from the iterator gives a key or a value that differs from the last.
    # A string names a workload of `gyre bench` instead.
    commands: Callable[[Iterator[int]], list[Command]] | str
    # The case fails above this number of instructions.
    budget: int
    pipeline: int = 1
    nodes: int = 3


def key(prefix: str, numbers: Iterator[int]) -> str:
    return f"{prefix}:{next(numbers) % KEY_COUNT:012}"


def set_string(numbers: Iterator[int]) -> list[Command]:
    return [["SET", key("s", numbers), VALUE]]


def get_string(numbers: Iterator[int]) -> list[Command]:
    return [["GET", key("s", numbers)]]


def increment(numbers: Iterator[int]) -> list[Command]:
    return [["INCR", key("n", numbers)]]


def set_field(numbers: Iterator[int]) -> list[Command]:
    number = next(numbers)
    return [["HSET", key("h", iter([number])), "field", f"{number:0100}"]]


def transaction(numbers: Iterator[int]) -> list[Command]:
    return [["MULTI"], *increment(numbers), *increment(numbers), ["EXEC"]]


CASES = [
    Case("put", "`gyre bench` put", "put", 78_000),
    Case("get", "`gyre bench` get", "get", 17_000),
    Case("SET", "`SET`", set_string, 95_000),
    Case("GET", "`GET`", get_string, 27_000),
    Case("INCR", "`INCR`", increment, 190_000),
    Case("HSET", "`HSET`", set_field, 206_000),
    Case("EXEC", "`MULTI`/`EXEC` with two `INCR`s", transaction, 567_000),
    Case("GET16", "`GET`, pipelines of 16", get_string, 22_000, pipeline=16),
    Case("SET16", "`SET`, pipelines of 16", set_string, 172_000, pipeline=16),
    Case("HSET16", "`HSET`, pipelines of 16", set_field, 237_000, pipeline=16),
    Case("INCR1", "`INCR` on one node", increment, 115_000, nodes=1),
    Case("SET5", "`SET` on five nodes", set_string, 120_000, nodes=5),
    Case("GET5", "`GET` on five nodes", get_string, 43_000, nodes=5),
    Case("INCR5", "`INCR` on five nodes", increment, 225_000, nodes=5),
]


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("instructions")
    group.add_argument("--profiles", type=Path, metavar="DIR", help="save the call graphs there, for callgrind_annotate")


class Lockstep:
    """Clients that each send one request, and then all wait for their replies."""

    def __init__(self, clients: list[Client]) -> None:
        self._clients = clients
        self._numbers = itertools.count()

    def run(self, commands: Callable[[Iterator[int]], list[Command]], count: int, pipeline: int = 1) -> None:
        for _ in range(count // (pipeline * len(self._clients))):
            requests = [[command for _ in range(pipeline) for command in commands(self._numbers)] for _ in self._clients]
            for client, request in zip(self._clients, requests, strict=True):
                client.send(request)
            for client, request in zip(self._clients, requests, strict=True):
                for command in request:
                    reply = client.reply()
                    assert reply is not None, f"{command} found no value"
                    assert not is_error(reply), f"{command}: {reply}"


def bench(cluster: CountedCluster, workload: str, count: int) -> None:
    options = [f"--workload={workload}", f"--keys={KEY_COUNT}", f"--ops={count}", "--no-load", "--overwrite", "--timeout=120s"]
    cluster.nodes[0].gyre("bench", *options)


def count_cases(rig: Rig, program: str, cases: list[Case], profiles: Path | None) -> dict[str, tuple[float, float]]:
    """Returns the instructions and the allocations per operation of cases that have the same number of nodes."""
    cluster = CountedCluster(rig, program, cases[0].nodes)
    nodes = cluster.nodes
    clients = Lockstep([nodes[number % len(nodes)].client(timeout=120) for number in range(CLIENT_COUNT)])
    for commands in (set_string, increment, set_field):
        clients.run(commands, 3 * KEY_COUNT + CLIENT_COUNT)
    if any(isinstance(case.commands, str) for case in cases):
        bench(cluster, "put", 8 * KEY_COUNT)

    def run(case: Case, count: int) -> None:
        if isinstance(case.commands, str):
            bench(cluster, case.commands, count)
        else:
            clients.run(case.commands, count, case.pipeline)

    cluster.begin_counting()
    results = {}
    for case in cases:
        # The first use of a code path includes one-time work, such as the instantiation of generic types.
        run(case, 2 * CLIENT_COUNT * case.pipeline)
        # More operations dilute the connection setup of `gyre bench`.
        count = COUNTED_COMMANDS * (4 if isinstance(case.commands, str) else 1)
        counts = cluster.count(partial(run, case, count), keep_as=profiles / case.name if profiles else None)
        results[case.name] = (counts.instructions / count, counts.allocations / count)
    nodes.kill()
    return results


def measure(setup: Setup) -> Report:
    cases = setup.select(CASES, lambda case: {case.name})
    profiles: Path | None = setup.options.profiles
    if profiles:
        profiles.mkdir(parents=True, exist_ok=True)
    results: dict[str, tuple[float, float]] = {}
    with Rig(setup.gyre) as rig:
        for _, group in itertools.groupby(cases, lambda case: case.nodes):
            results |= count_cases(rig, setup.gyre, list(group), profiles)
    table = [["Workload", "Instructions", "Budget", "Allocations"]]
    for case in cases:
        instructions, allocations = results[case.name]
        table.append([case.title, rounded(instructions), rounded(case.budget), f"{allocations:.0f}"])
    exceeded = [case.name for case in cases if results[case.name][0] > case.budget]
    return Report(table, failure=f"over budget: {', '.join(exceeded)}" if exceeded else None)
