"""Regions with a slow link between them, and a sorted set that they all write."""

import contextlib
import random
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from .cli import ROOT
from .cluster import Cluster, Launcher
from .node import Node
from .process import Process
from .resp import is_error
from .wait import served, until


class Network:
    """Starts nodes that other regions reach through a proxy with a round-trip time of 100 ms."""

    def __init__(self, launcher: Launcher) -> None:
        self._launcher = launcher
        self._proxies: list[Process] = []
        self._is_cut = False

    def region(self, name: str, count: int = 3, **options: Any) -> Cluster:
        nodes = self._launcher(0, prefix=name, region=name, partitions=64, memory="256MiB", **options)
        for _ in range(count):
            self.add(nodes)
        nodes.wait_until_healthy()
        return nodes

    def linked_regions(self, count: int = 3, **options: Any) -> tuple[Cluster, Cluster]:
        """Starts the empty regions `eu` and `us`, and links them for active-active operation."""
        eu = self.region("eu", count, **options)
        us = self.region("us", count, **options)
        # A test passes its own binary to run the previous release, in which every link is active-active.
        flags = [] if "binary" in options else ["--home=none"]
        eu[0].gyre("region", "add", "us", us[0].settings["advertise_region"], *flags)
        wait_for_regions(eu[0])
        return eu, us

    def add(self, nodes: Cluster) -> None:
        port = self._launcher.port()
        node = nodes.add(start=False, advertise_region=f"127.0.0.1:{port}")
        words = sys.executable, ROOT / "cluster/delay.py", 100, f"{port}:{node.ports['listen']}"
        proxy = self._launcher.spawn(*words, ready="^ready")
        self._proxies.append(proxy)
        if self._is_cut:
            proxy.pause()
        node.start()

    @contextlib.contextmanager
    def cut(self) -> Iterator[None]:
        """Stops all traffic between regions, without closing connections."""
        self._is_cut = True
        for proxy in self._proxies:
            proxy.pause()
        try:
            yield
        finally:
            self._is_cut = False
            for proxy in self._proxies:
                proxy.resume()


def wait_for_regions(node: Node) -> None:
    """Waits until every region has all acknowledged writes."""
    node.gyre("region", "wait", "--for=2m", timeout=150)


class Leaderboard:
    """A sorted set that two regions change with ZINCRBY, ZADD and ZREM, and the scores that it must have.

    Both regions increment the even members. Each of the other members is incremented, replaced and removed by one region only, so
    its score does not depend on the timing of the link.
    """

    COMMANDS_PER_SECOND = 20
    # Half of the commands are for the first members, so that the regions often increment the same member concurrently.
    POPULAR_MEMBERS = 20

    def __init__(self, key: str, regions: Sequence[Cluster], size: int) -> None:
        self.key = key
        self.regions = regions
        self.command_count = 0
        # The error replies, and the exceptions of lost connections.
        self.failures: list[str] = []
        # Seconds from the reply to a write until the other region showed it.
        self.lags: list[float] = []
        self._size = size
        self._scores = {f"player:{number}": number for number in range(size)}
        # By member, the sum of the increments that may or may not have taken effect.
        self._uncertain_increments: dict[str, int] = {}
        # The members of one region for which a command has failed. Only the agreement of the regions is checked for them.
        self._uncertain_members: set[str] = set()
        self._lock = threading.Lock()
        self._random = [random.Random(index) for index in range(len(regions))]
        self._fill()

    def sent_bytes(self) -> int:
        """The size of the records that the regions have sent each other, once all writes have arrived."""
        wait_for_regions(self.regions[0][0])
        return sum(nodes[0].json("region", "list")["regions"][0]["sent_bytes"] for nodes in self.regions)

    @contextlib.contextmanager
    def writing(self, writer_count: int = 2, measures_lag: bool = False) -> Iterator[None]:
        """The first `writer_count` regions write until the block ends."""
        stopped = threading.Event()
        with ThreadPoolExecutor(2 * writer_count) as pool:
            futures = []
            for region in range(writer_count):
                futures.append(pool.submit(self._write, region, stopped))
                if measures_lag:
                    futures.append(pool.submit(self._measure_lag, region, stopped))
            try:
                yield
            finally:
                stopped.set()
            for future in futures:
                future.result()

    def wait_for_commands(self, count: int) -> None:
        """Waits until `count` more commands have ended."""
        target = self.command_count + count
        until(lambda: self.command_count >= target, f"{count} more commands have ended", 60 + count / self.COMMANDS_PER_SECOND)

    def write_until_rewritten(self, measures_lag: bool = False) -> None:
        """Both regions write ten times as fast as usual, until the journal of the set has been rewritten."""
        self.COMMANDS_PER_SECOND = 10 * Leaderboard.COMMANDS_PER_SECOND
        sizes = [0]
        with self.writing(measures_lag=measures_lag):
            # A rewrite makes the record smaller.
            while sizes[-1] >= max(sizes):
                self.wait_for_commands(1_000)
                sizes.append(self.regions[0][0].json("explain", "--bucket=redis", self.key)["owners"][0]["bytes"])
            self.wait_for_commands(2_000)

    def check_scores(self) -> None:
        """Checks that the regions agree, and that they have exactly the effects of the acknowledged commands."""
        wait_for_regions(self.regions[0][0])
        first, second = (self._read(nodes[-1]) for nodes in self.regions)
        differences = {name: (first.get(name), second.get(name)) for name in first | second if first.get(name) != second.get(name)}
        assert not differences, f"the regions differ: {differences}"
        wrong = {
            name: (first.get(name), self._scores.get(name)) for name in first | self._scores if not self._allows(name, first.get(name))
        }
        assert not wrong, f"found and expected scores: {wrong}"

    def _allows(self, member: str, score: int | None) -> bool:
        expected = self._scores.get(member)
        if member in self._uncertain_members:
            return True
        if score is None or expected is None:
            return score == expected
        return expected <= score <= expected + self._uncertain_increments.get(member, 0)

    def _read(self, node: Node) -> dict[str, int]:
        with node.client() as client:
            words = served(lambda: client("ZRANGE", self.key, 0, -1, "WITHSCORES"))
        assert not is_error(words), words
        return {member: int(score) for member, score in zip(words[::2], words[1::2], strict=True)}

    def _fill(self) -> None:
        with self.regions[0][0].client() as client:
            for first in range(0, self._size, 5_000):
                numbers = range(first, min(self._size, first + 5_000))
                reply = client("ZADD", self.key, *(word for number in numbers for word in (number, f"player:{number}")))
                assert reply == len(numbers), reply
        wait_for_regions(self.regions[0][0])
        for nodes in self.regions:
            for node in nodes:
                with node.client() as client:
                    assert client("ZCARD", self.key) == self._size

    def _write(self, region: int, stopped: threading.Event) -> None:
        """Sends one command at a time, to each running node in turn."""
        due = time.monotonic()
        turn = 0
        while not stopped.wait(max(0, due - time.monotonic())):
            due = max(due + 1 / self.COMMANDS_PER_SECOND, time.monotonic() - 1)
            turn += 1
            nodes = self.regions[region].running
            self._change(nodes[turn % len(nodes)], *self._choose(region))

    def _choose(self, region: int) -> tuple[str, int]:
        """Returns a command and the number of its member."""
        generator = self._random[region]
        group = 4 * generator.randrange(generator.choice([self.POPULAR_MEMBERS, self._size]) // 4)
        if generator.random() < 0.5:
            return "ZINCRBY", group + generator.choice([0, 2])
        return generator.choice(["ZINCRBY", "ZADD", "ZREM"]), group + 1 + 2 * region

    def _change(self, node: Node, command: str, number: int) -> None:
        member = f"player:{number}"
        amount = 1 + self.command_count % 9
        try:
            client = node.client()
        except OSError as error:
            self.failures.append(f"{node.name}: {error!r}")
            return
        with client:
            try:
                reply = client(command, self.key, *([] if command == "ZREM" else [amount]), member)
                failure = reply if is_error(reply) else None
            except OSError as error:
                failure = repr(error)
        with self._lock:
            self.command_count += 1
            if failure:
                self.failures.append(f"{node.name}: {command} {member}: {failure}")
                if number % 2 == 0:
                    self._uncertain_increments[member] = self._uncertain_increments.get(member, 0) + amount
                else:
                    self._uncertain_members.add(member)
            elif command == "ZREM":
                self._scores.pop(member, None)
            elif command == "ZADD":
                self._scores[member] = amount
            else:
                self._scores[member] = self._scores.get(member, 0) + amount

    def _measure_lag(self, region: int, stopped: threading.Event) -> None:
        """Raises the score of a further member about once a second, and waits until the other region shows it."""
        member = f"probe{region}"
        with self.regions[region][0].client() as local, self.regions[1 - region][-1].client() as remote:
            while not stopped.wait(1):
                score = local("ZINCRBY", self.key, 1, member)
                acknowledged = time.monotonic()
                assert not is_error(score), score
                with self._lock:
                    self.command_count += 1
                    self._scores[member] = self._scores.get(member, 0) + 1
                until(lambda: remote("ZSCORE", self.key, member) == str(self._scores[member]), "the other region has the score", 60, 0.01)
                self.lags.append(time.monotonic() - acknowledged)
