"""Runs the same load against several systems in alternating rounds, and reports the medians."""

import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median
from typing import NamedTuple

from rig import Node, Process, Rig, resp_ports

KEY_COUNT = 100_000


@dataclass(frozen=True)
class System:
    ports: list[int]
    processes: Sequence[Process]
    # Commands that a client sends after each write, in the syntax of load.c.
    after_writes: str = ""

    @staticmethod
    def of(nodes: list[Node]) -> "System":
        return System(resp_ports(nodes), nodes)

    def cpu_seconds(self) -> float:
        """The processor time of the servers, including their child processes, which run scripts or rewrite files."""
        groups = {process.pid for process in self.processes}
        ticks = 0
        for path in Path("/proc").glob("[0-9]*/stat"):
            try:
                fields = path.read_text().rpartition(")")[2].split()
            except (FileNotFoundError, ProcessLookupError):
                # The process has exited since the directory was listed.
                continue
            # See proc_pid_stat(5): pgrp, then utime, stime, cutime and cstime.
            if int(fields[2]) in groups:
                ticks += sum(map(int, fields[11:15]))
        return ticks / os.sysconf("SC_CLK_TCK")


@dataclass(frozen=True)
class Workload:
    title: str
    # In the syntax of load.c.
    commands: str
    clients: int = 64
    pipeline: int = 1
    keys: int = KEY_COUNT
    # Multiplies the duration of a round.
    duration_factor: int = 1

    def request(self, system: System) -> str:
        is_read = self.commands.startswith("GET")
        return "|".join([self.commands] * self.pipeline) + ("" if is_read else system.after_writes)


class Cost(NamedTuple):
    per_second: float
    cpu_microseconds: float


class Figures(NamedTuple):
    per_second: float
    p99_ms: float
    cpu_microseconds: float


@dataclass(frozen=True)
class Schedule:
    rounds: int
    seconds: float


def fill(rig: Rig, system: System, command: str, keys: int = KEY_COUNT) -> None:
    """Runs `command` once for every key. `keys` is rounded up to a multiple of 16."""
    rig.load(system.ports, "|".join([command.replace("KEY", "NEXT")] * 16) + system.after_writes, 600, keys=keys)


def measure(rig: Rig, system: System, workload: Workload, seconds: float) -> Figures:
    before = system.cpu_seconds()
    result = rig.load(system.ports, workload.request(system), seconds, keys=workload.keys, clients=workload.clients)
    used = system.cpu_seconds() - before
    # The last request of each client ends after the deadline. It does not count for the rate, but it uses processor time.
    operations = (result.rate * seconds + workload.clients) * workload.pipeline
    return Figures(result.rate * workload.pipeline, result.p99, used / operations * 1e6)


def medians(measurements: Sequence[Callable[[], tuple[float, ...]]], rounds: int) -> list[list[float]]:
    """The medians of the figures of each measurement. A machine's speed drifts, so every round takes all measurements."""
    results: list[list[tuple[float, ...]]] = [[] for _ in measurements]
    order = list(range(len(measurements)))
    for _ in range(rounds):
        for index in order:
            results[index].append(measurements[index]())
        # A system's background work slows the one that follows it, so the order changes between rounds.
        order[1:] = reversed(order[1:])
    return [[median(values) for values in zip(*samples, strict=True)] for samples in results]


def alternate(rig: Rig, runs: list[tuple[System, Workload]], schedule: Schedule) -> list[Figures]:
    measurements = [partial(measure, rig, system, workload, schedule.seconds * workload.duration_factor) for system, workload in runs]
    return [Figures(*figures) for figures in medians(measurements, schedule.rounds)]
