"""Runs the same load against several systems in alternating rounds, and reports the medians."""

import contextlib
import os
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median
from typing import NamedTuple, TypeVar

from .rig import Node, Process, Protocol, Rig, resp_ports
from .workload import Setup, ratio_with_range, rounded

FILL_TIMEOUT_SECONDS = 600
Sample = TypeVar("Sample")


def process_cpu_seconds(pid: int) -> float:
    """The processor time of a process, in nanosecond resolution, plus that of the children that it has waited for."""
    # This is the clock ID that clock_getcpuclockid(3) returns on Linux. Python does not provide that function.
    clock = (~pid << 3) | 2
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    # See proc_pid_stat(5): cutime and cstime.
    child_ticks = int(fields[13]) + int(fields[14])
    return time.clock_gettime(clock) + child_ticks / os.sysconf("SC_CLK_TCK")


@dataclass(frozen=True)
class System:
    ports: list[int]
    processes: Sequence[Process]
    # Commands that a client sends after each write, in the syntax of load/main.c.
    after_writes: str = ""
    protocol: Protocol = "resp"
    # Whether WAIT can remain unanswered. Such requests are then counted instead of failing the benchmark.
    loses_replies: bool = False

    @staticmethod
    def of(nodes: list[Node]) -> "System":
        return System(resp_ports(nodes), nodes)

    def cpu_seconds(self) -> float:
        """The processor time of the servers, including their child processes, which run scripts or rewrite files."""
        groups = {process.pid for process in self.processes}
        seconds = 0.0
        for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
            # A process can exit after the directory has been listed.
            with contextlib.suppress(OSError):
                if os.getpgid(pid) in groups:
                    seconds += process_cpu_seconds(pid)
        return seconds


@dataclass(frozen=True)
class Load:
    title: str
    # In the syntax of load/main.c.
    commands: str
    clients: int = 64
    pipeline: int = 1
    # Replaces the workload's number of keys.
    keys: int | None = None
    # Multiplies the duration of a round.
    duration_factor: int = 1

    def request(self, system: System) -> str:
        is_read = self.commands.startswith("GET")
        return "|".join([self.commands] * self.pipeline) + ("" if is_read else system.after_writes)


SET = Load("`SET`", "SET s:KEY VALUE100")
GET = Load("`GET`", "GET s:KEY")


class Cost(NamedTuple):
    per_second: float
    cpu_microseconds: float


class Figures(NamedTuple):
    per_second: float
    p99_ms: float
    cpu_microseconds: float
    generator_share: float
    unanswered: float


def fill(rig: Rig, system: System, command: str, keys: int) -> None:
    """Runs `command` once for every key, and possibly for some further keys."""
    # The generator cannot pipeline requests to etcd, so it uses more clients instead.
    pipeline, clients = (1, 512) if system.protocol == "etcd" else (16, 64)
    request = "|".join([command.replace("KEY", "NEXT")] * pipeline)
    if not system.loses_replies:
        request += system.after_writes
    rig.load(system.ports, request, FILL_TIMEOUT_SECONDS, keys, clients, protocol=system.protocol)


def measure(rig: Rig, system: System, load: Load, setup: Setup) -> Figures:
    seconds = setup.seconds * load.duration_factor
    before = system.cpu_seconds()
    keys = load.keys or setup.keys
    result = rig.load(
        system.ports, load.request(system), seconds, keys, load.clients, protocol=system.protocol, loses_replies=system.loses_replies
    )
    used = system.cpu_seconds() - before
    # The last request of each client ends after the deadline. It does not count for the rate, but it uses processor time.
    operations = (result.rate * seconds + load.clients) * load.pipeline
    return Figures(result.rate * load.pipeline, result.p99, used / operations * 1e6, result.generator_share, result.unanswered)


def sample(measurements: Sequence[Callable[[], Sample]], rounds: int) -> list[list[Sample]]:
    """All results of each measurement. A machine's speed drifts, so every round takes all measurements."""
    results: list[list[Sample]] = [[] for _ in measurements]
    order = list(range(len(measurements)))
    for _ in range(rounds):
        for index in order:
            results[index].append(measurements[index]())
        # A system's background work slows the one that follows it, so the order changes between rounds.
        order[1:] = reversed(order[1:])
    return results


def median_of(samples: Sequence[tuple[float, ...]]) -> list[float]:
    """The median of each field."""
    return [median(values) for values in zip(*samples, strict=True)]


def medians(measurements: Sequence[Callable[[], tuple[float, ...]]], rounds: int) -> list[list[float]]:
    return [median_of(samples) for samples in sample(measurements, rounds)]


def alternate(rig: Rig, runs: list[tuple[System, Load]], setup: Setup) -> list[list[Figures]]:
    """The figures of each run in all rounds."""
    return sample([partial(measure, rig, system, load, setup) for system, load in runs], setup.rounds)


def rate_ratio(rounds: Sequence[Cost | Figures], bases: Sequence[Cost | Figures]) -> str:
    return ratio_with_range([one.per_second for one in rounds], [one.per_second for one in bases])


def print_against_baseline(title: str, gyre: Cost | Figures, baseline: Cost | Figures) -> None:
    """The page describes only one build, so this comparison is printed and is not part of a table."""
    print(
        f"{title}: {gyre.per_second / baseline.per_second:.2f} x the rate and "
        f"{gyre.cpu_microseconds / baseline.cpu_microseconds:.2f} x the CPU time of the baseline "
        f"({rounded(baseline.per_second)}/s, {rounded(baseline.cpu_microseconds)} µs)",
        flush=True,
    )
