"""Rates of commands over one key and over several, on three nodes of each of two programs: ratios of medians of rounds in turn."""

import argparse
import contextlib
import random
import re
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from rig import Client, Launcher, resp_ports

CLIENTS = 24
KEYS = 10_000
KEY = "k__rand_int__"
VALUE = "x" * 100
SCRIPT = "for _, key in ipairs(KEYS) do redis.call('SET', key, ARGV[1]) end"


@contextlib.contextmanager
def cluster(gyre: str) -> Iterator[list[int]]:
    """The Redis ports of three healthy nodes that have all the keys."""
    with Launcher(gyre) as launcher:
        ports = resp_ports(launcher(3))
        lines = "".join(f"SET k{number:012} {VALUE}\r\n" for number in range(KEYS))
        subprocess.run(["redis-cli", "-p", str(ports[0]), "--pipe"], input=lines, text=True, stdout=subprocess.DEVNULL, check=True)
        yield ports


def commands(words: list[str], ports: list[int], count: int) -> float:
    """Through the first node."""
    flags = ["-h", "127.0.0.1", "-p", str(ports[0]), "-c", str(CLIENTS), "-n", str(count), "-r", str(KEYS), "--csv"]
    said = subprocess.run(["redis-benchmark", *flags, *words], stdout=subprocess.PIPE, text=True, check=True, timeout=300)
    return float(said.stdout.splitlines()[-1].split(",")[-7].strip('"'))


def deletes(ports: list[int], count: int) -> float:
    """Of keys that exist, 24 at a time on one connection."""
    with Client(ports[0]) as client:
        for name, arguments, expected in (("SET", [VALUE], "OK"), ("DEL", [], 1)):
            began = time.monotonic()
            for first in range(0, count, CLIENTS):
                keys = range(first, min(count, first + CLIENTS))
                assert client.pipeline([[name, f"d{key}", *arguments] for key in keys]) == [expected] * len(keys)
    return count / (time.monotonic() - began)


def execs(keys: int, nodes: int, ports: list[int], count: int) -> float:
    """Each sets two of so many keys, through so many nodes. redis-benchmark cannot send a transaction."""
    tickets = iter(range(count))

    def client(number: int) -> None:
        with Client(ports[number % nodes]) as connection:
            for _ in tickets:
                reply = connection.multi(*(["SET", f"k{key:012}", VALUE] for key in random.sample(range(keys), 2)))
                assert reply == ["OK", "OK"], reply

    began = time.monotonic()
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(client, range(CLIENTS)))
    return count / (time.monotonic() - began)


KINDS: dict[str, Callable[[list[int], int], float]] = {
    "SET": partial(commands, ["SET", KEY, VALUE]),
    "GET": partial(commands, ["GET", KEY]),
    "INCR": partial(commands, ["INCR", f"counter:{KEY}"]),
    "DEL": deletes,
    "LPUSH": partial(commands, ["LPUSH", f"list:{KEY}", VALUE]),
    "EVAL of 1 key": partial(commands, ["EVAL", SCRIPT, "1", KEY, VALUE]),
    "MGET of 10": partial(commands, ["MGET", *[KEY] * 10]),
    "MSET of 10": partial(commands, ["MSET", *[KEY, VALUE] * 10]),
    "EXEC of 2 random keys": partial(execs, KEYS, 1),
    "EXEC of the same 2": partial(execs, 2, 1),
    "EXEC of the same 2, all nodes": partial(execs, 2, 3),
    "EVAL of 2 keys": partial(commands, ["EVAL", SCRIPT, "2", *[KEY] * 2, VALUE]),
    "EVAL of 10 keys": partial(commands, ["EVAL", SCRIPT, "10", *[KEY] * 10, VALUE]),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old")
    parser.add_argument("new")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=1, help="about how long one program has in a round")
    parser.add_argument("--only", default="", help="a regular expression for the names of the rows")
    options = parser.parse_args()
    with cluster(options.old) as old, cluster(options.new) as new:
        print(f"{f'a second, {CLIENTS} clients':30} {'old':>7} {'new':>7}")
        for name, rate in KINDS.items():
            if not re.search(options.only, name):
                continue
            # Each rate says how many requests fill the next turn; the first one serves only that.
            rates = [[rate(ports, 10 * CLIENTS)] for ports in (old, new)]
            for _ in range(options.rounds):
                for ports, own in zip((old, new), rates, strict=True):
                    own.append(rate(ports, max(CLIENTS, int(own[-1] * options.seconds))))
            before, after = (statistics.median(own[1:]) for own in rates)
            print(f"{name:30} {before:7.0f} {after:7.0f}  {after / before:.2f} x", flush=True)


if __name__ == "__main__":
    main()
