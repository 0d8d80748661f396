"""Starts servers with Tests/harness, and runs the load generator in Benchmarks/load against them."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any, Literal, NamedTuple

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "Tests"))

from harness import SECRET, Client, Cluster, Launcher, Node, is_error, until
from harness import gyre as run_gyre
from harness.aws_signature import Signer
from harness.cli import environment
from harness.faults import Faults
from harness.open_loop import OpenLoop, Request
from harness.process import Process
from harness.regions import Leaderboard, Network
from harness.resp import Command

__all__ = [
    "ROOT",
    "SECRET",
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
    "Protocol",
    "Request",
    "Result",
    "Rig",
    "Signer",
    "environment",
    "is_error",
    "resp_ports",
    "run_gyre",
    "until",
]

# The names of the files in Benchmarks/load.
Protocol = Literal["resp", "etcd"]


class Result(NamedTuple):
    # Successful requests per second.
    rate: float
    # Both latencies are in milliseconds.
    p99: float
    longest: float
    errors: int
    # How many of the errors were OVERLOADED.
    overloaded: int
    # Reads that found no value.
    misses: int
    unanswered: int
    # The share of one core that the load generator used.
    generator_share: float


def resp_ports(nodes: list[Node]) -> list[int]:
    return [node.ports["resp"] for node in nodes]


class Rig(Launcher):
    """A launcher that also has the load generator."""

    def cluster(self, program: str, count: int = 3, **options: Any) -> Cluster:
        """Starts nodes without an HTTP interface."""
        return self(count, binary=program, http=None, **options)

    def generator(self, protocol: Protocol) -> Path:
        """Compiles the load generator on first use."""
        program = self.directory / f"load-{protocol}"
        if not program.exists():
            sources = [ROOT / f"Benchmarks/load/{name}.c" for name in ("main", protocol)]
            libraries = ["-lnghttp2"] if protocol == "etcd" else []
            if subprocess.call(["gcc", "-std=gnu2x", "-O2", "-Wall", "-Wextra", "-o", program, *sources, *libraries]):
                raise SystemExit("cannot compile the load generator; Benchmarks/README.md lists the packages that it needs")
        return program

    def load(self, ports: list[int], commands: str, seconds: float, keys: int, clients: int = 64, **options: Any) -> Result:
        result = self.load_allowing_errors(ports, commands, seconds, keys, clients, **options)
        assert not result.errors, f"{result.errors} errors, {result.overloaded} of them OVERLOADED"
        assert not result.misses, f"{result.misses} reads found no value"
        return result

    def load_allowing_errors(
        self,
        ports: list[int],
        commands: str,
        seconds: float,
        keys: int,
        clients: int,
        *,
        protocol: Protocol = "resp",
        loses_replies: bool = False,
    ) -> Result:
        timeout_seconds = 2 if loses_replies else 30
        words = [self.generator(protocol), ",".join(map(str, ports)), clients, seconds, keys, timeout_seconds, commands]
        result = Result(**json.loads(subprocess.check_output(list(map(str, words)))))
        assert loses_replies or not result.unanswered, f"{result.unanswered} requests got no reply for {timeout_seconds} s"
        return result
