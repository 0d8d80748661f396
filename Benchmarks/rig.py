"""Nodes on loopback and the load of load.c, for the benchmarks beside it."""

import contextlib
import re
import shlex
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).parent


class Result(NamedTuple):
    rate: float
    p99: float
    longest: float


class Node(NamedTuple):
    process: subprocess.Popen[str]
    program: str
    address: str
    port: int

    def gyre(self, *words: object) -> str:
        return subprocess.check_output([self.program, *map(str, words), f"--node={self.address}"], text=True, stderr=subprocess.DEVNULL)

    def is_healthy(self, count: int) -> bool:
        try:
            return self.gyre("status", "--check").startswith(f"healthy: {count} node")
        except subprocess.CalledProcessError:
            return False

    def figure(self, file: str, name: str) -> int:
        """One of those in /proc."""
        return int(Path(f"/proc/{self.process.pid}/{file}").read_text().split(f"{name}:")[1].split()[0])

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait()


def until(condition: Callable[[], object], seconds: float = 60) -> None:
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, "waited in vain"
        time.sleep(0.2)


class Rig(contextlib.ExitStack):
    """A folder and the processes in it, which go when it is left."""

    def __init__(self) -> None:
        super().__init__()
        self.home = Path(self.enter_context(tempfile.TemporaryDirectory()))
        subprocess.check_call(["gcc", "-O2", HERE / "load.c", "-o", self.home / "load"])
        subprocess.check_call(["gcc", "-O2", "-shared", "-fPIC", HERE / "slow.c", "-o", self.home / "slow.so"])
        self.slow = f"env LD_PRELOAD={self.home}/slow.so "

    def start(self, line: str) -> subprocess.Popen[str]:
        words = ["setpriv", "--pdeathsig=KILL", *shlex.split(line)]
        process = self.enter_context(subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
        self.callback(process.kill)
        return process

    def node(self, program: str, data: Path, flags: str = "") -> Node:
        """`program` may begin with a command that runs it."""
        process = self.start(f"{program} serve --name={data.name} --data={data} --listen=127.0.0.1:0 --resp=127.0.0.1:0 {flags}")
        assert process.stdout
        ports = dict(re.findall(r"(\w+)=127.0.0.1:(\d+)", process.stdout.readline()))
        return Node(process, program.split()[-1], f"127.0.0.1:{ports['listen']}", int(ports["resp"]))

    def cluster(self, program: str, flags: str = "") -> list[Node]:
        home = Path(tempfile.mkdtemp(dir=self.home))
        first = self.node(program, home / "n1", flags)
        nodes = [first, *(self.node(program, home / name, f"{flags} --seed={first.address}") for name in ("n2", "n3"))]
        until(lambda: all(node.is_healthy(3) for node in nodes))
        return nodes

    def load(self, ports: list[int], commands: str, seconds: float, keys: int = 100_000, clients: int = 64) -> Result:
        words = [self.home / "load", ",".join(map(str, ports)), clients, seconds, keys, commands]
        *figures, errors = map(float, subprocess.check_output(list(map(str, words))).split())
        assert not errors, f"{errors:.0f} errors"
        return Result(*figures)
