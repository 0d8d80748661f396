"""Counts the instructions and allocations of real nodes with callgrind."""

import re
import struct
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from .rig import Cluster, Rig, until

ALLOCATORS = {"malloc", "calloc", "realloc", "operator new(unsigned long)"}
# How often the node's timers fire depends on the wall time, so their cost is left out.
TIMERS = re.compile(r"9NodeShellC(6onTick|8onSecond)33_\w+LLyyF$")
CALL = re.compile(r"^cfn=(.*?)(?:'\d+)?\ncalls=(\d+).*\n\S+ (\d+)", re.MULTILINE)


@dataclass
class Counts:
    instructions: int = 0
    allocations: int = 0

    def add(self, profile: str) -> None:
        """Adds the totals of one callgrind output file."""
        self.instructions += int(re.findall(r"^totals: (\d+)", profile, re.MULTILINE)[0])
        for function, calls, cost in CALL.findall(profile):
            if function in ALLOCATORS:
                self.allocations += int(calls)
            elif TIMERS.search(function):
                self.instructions -= int(cost)


class CountedCluster:
    """Nodes under callgrind. Their clocks run 100 times slower, so that the tool causes no timeouts."""

    def __init__(self, rig: Rig, program: str, count: int) -> None:
        self._directory = rig.directory / f"callgrind-{len(rig.processes)}"
        self._directory.mkdir()
        # Valgrind cannot read the debug information that Swift writes.
        stripped = self._directory / "gyre"
        subprocess.run(["objcopy", "--strip-debug", program, stripped], check=True)
        clock = self._directory / "clock"
        clock.write_bytes(bytes(16))
        wrapper = ["valgrind", "--quiet", "--tool=callgrind", "--trace-children=yes"]
        wrapper += ["--instr-atstart=no", "--compress-strings=no", f"--callgrind-out-file={self._directory}/profile.%p"]
        # One flush of a memtable in LevelDB's background thread can double a count.
        wrapper += ["--toggle-collect=leveldb::DBImpl::BackgroundCall*", "--collect-atstart=yes"]
        env = rig.preload("slow_clock") | {"TEST_SLOW_CLOCK": clock}
        self.nodes: Cluster = rig.cluster(str(stripped), count, wrapper=wrapper, env=env)
        until(lambda: all(node.json("bucket", "show", "redis")["strict"] == "in_force" for node in self.nodes), "database 0 is strict")
        # A node does additional work for each request during its first five seconds.
        time.sleep(6)
        soon = 10**8
        with clock.open("r+b") as file:
            file.write(struct.pack("qq", time.time_ns() + soon, time.monotonic_ns() + soon))

    def begin_counting(self) -> None:
        """The nodes run several times slower afterward."""
        self._control("instrumentation", "on")

    def count(self, work: Callable[[], object], keep_as: Path | None = None) -> Counts:
        """Sums the counts of all nodes during `work`. With `keep_as`, the profiles are saved under that name and a number."""
        self._control("zero")
        work()
        self._control("dump")
        counts = Counts()
        paths = sorted(self._directory.glob("profile.*.*"))
        assert len(paths) == len(self.nodes), f"callgrind wrote {len(paths)} profiles for {len(self.nodes)} nodes"
        for number, path in enumerate(paths):
            profile = path.read_text()
            path.unlink()
            counts.add(profile)
            if keep_as:
                keep_as.with_name(f"{keep_as.name}.{number}").write_text(profile)
        return counts

    def _control(self, *words: str) -> None:
        calls = [subprocess.Popen(["vgdb", f"--pid={node.pid}", *words], stderr=subprocess.DEVNULL) for node in self.nodes]
        codes = [call.wait() for call in calls]
        assert not any(codes), f"vgdb {' '.join(words)} failed"
