"""What the benchmarks share: Tests/harness, which starts their nodes, and the load generator in load.c."""

import re
import shlex
import subprocess
import sys
from pathlib import Path
from typing import Any, NamedTuple

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "Tests"))

from harness import Client, Cluster, Launcher, Node, encoded, is_error, until
from harness.faults import Faults
from harness.open_loop import OpenLoop, Request
from harness.process import Process
from harness.regions import Leaderboard, Network
from harness.resp import Command

__all__ = [
    "HERE",
    "Client",
    "Cluster",
    "Command",
    "Faults",
    "Launcher",
    "Leaderboard",
    "Network",
    "Node",
    "OpenLoop",
    "Process",
    "Request",
    "Result",
    "Rig",
    "Table",
    "encoded",
    "flag_options",
    "is_error",
    "markdown",
    "resp_ports",
    "until",
]

# The first row is the header.
Table = list[list[str]]


class Result(NamedTuple):
    rate: float
    p99: float
    longest: float
    errors: float
    # How many of the errors were OVERLOADED.
    overloaded: float


def markdown(table: Table) -> str:
    lines = ["| " + " | ".join(row) + " |" for row in table]
    lines.insert(1, "|---" + "|--:" * (len(table[0]) - 1) + "|")
    return "\n".join(lines)


def resp_ports(nodes: list[Node]) -> list[int]:
    return [node.ports["resp"] for node in nodes]


def flag_options(words: list[str]) -> dict[str, Any]:
    """Turns flags of `gyre serve` into options of the harness. `--io-threads 1` and `--io-threads=1` both set `io_threads`."""
    options: dict[str, list[str]] = {}
    values = None
    for word in words:
        if flag := re.fullmatch(r"--([\w-]+)(?:=(.*))?", word):
            values = options.setdefault(flag[1].replace("-", "_"), [])
            values += [] if flag[2] is None else [flag[2]]
        elif values is None:
            raise SystemExit(f"expected a flag of gyre serve, but found {word!r}")
        else:
            values.append(word)
    return {name: values or True for name, values in options.items()}


class Rig(Launcher):
    """A launcher that also has the load generator, and a library that makes disks slow."""

    def __init__(self) -> None:
        super().__init__()
        subprocess.check_call(["gcc", "-O2", HERE / "load.c", "-o", self.directory / "load"])
        subprocess.check_call(["gcc", "-O2", "-shared", "-fPIC", HERE / "slow.c", "-o", self.directory / "slow.so"])
        # A prefix for the command line of a server.
        self.slow = f"env LD_PRELOAD={self.directory}/slow.so "

    def cluster(self, program: str, count: int = 3, **options: Any) -> Cluster:
        """Starts nodes without an HTTP interface. `program` may begin with a command that runs it."""
        *wrapper, binary = shlex.split(program)
        return self(count, binary=binary, wrapper=wrapper, http=None, **options)

    def load(self, ports: list[int], commands: str, seconds: float, keys: int = 100_000, clients: int = 64) -> Result:
        result = self.load_allowing_errors(ports, commands, seconds, keys, clients)
        assert not result.errors, f"{result.errors:.0f} errors, {result.overloaded:.0f} of them OVERLOADED"
        return result

    def load_allowing_errors(self, ports: list[int], commands: str, seconds: float, keys: int, clients: int) -> Result:
        words = [self.directory / "load", ",".join(map(str, ports)), clients, seconds, keys, commands]
        return Result(*map(float, subprocess.check_output(list(map(str, words))).split()))
