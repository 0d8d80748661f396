"""The CPU time of range queries and batches over HTTP, compared with single requests and with Garage's K2V."""

import itertools
import random
import time
from collections.abc import Callable, Sequence
from functools import partial

from support.http_client import HTTPClient
from support.k2v import K2V
from support.paired import System, medians
from support.rig import Process, Rig
from support.workload import Report, Setup, rounded

BUCKET = "readings@ordered"
VALUE = "x" * 100
SMALL_COUNT = 10_000
GROUP_KEYS = 1000
RANGE_ROWS = 60
BATCH_KEYS = 1000


def key(number: int) -> str:
    return f"s{number // GROUP_KEYS}/{number % GROUP_KEYS:04}"


def batches(count: int) -> list[list[str]]:
    return [[key(number) for number in range(first, first + BATCH_KEYS)] for first in range(0, count, BATCH_KEYS)]


def random_start(count: int) -> str:
    """The first key of a range that lies within one group."""
    return key(random.randrange(count // GROUP_KEYS) * GROUP_KEYS + random.randrange(GROUP_KEYS - RANGE_ROWS))


class Readings:
    """A Gyre cluster with an ordered bucket."""

    def __init__(self, rig: Rig, setup: Setup, node_count: int, count: int) -> None:
        self.nodes = rig(node_count, binary=setup.gyre)
        self.client = HTTPClient([node.ports["http"] for node in self.nodes])
        self._count = count
        self._new_keys = (f"k{number}" for number in itertools.count())
        for keys in batches(count):
            self._batch(BUCKET, [{"op": "put", "key": one, "value": VALUE} for one in keys], 204)

    def read_range(self) -> None:
        first = random_start(self._count)
        page = self.client.json("GET", f"/buckets/{BUCKET}/query?prefix={first.split('/')[0]}/&from={first}&limit={RANGE_ROWS}")
        assert len(page["rows"]) == RANGE_ROWS

    def read(self) -> None:
        self.client.request("GET", f"/buckets/{BUCKET}/keys/{random_start(self._count)}")

    def read_batch(self) -> None:
        self._batch(BUCKET, [{"op": "get", "key": one} for one in self._random_keys()], 200)

    def read_pipeline(self) -> None:
        with random.choice(self.nodes).client() as client:
            replies = client.pipeline([["GYRE.GET", BUCKET, one] for one in self._random_keys()])
        assert all(siblings[0][0] == VALUE for _, siblings in replies)

    def write(self) -> None:
        self.client.request("PUT", f"/buckets/written/keys/{next(self._new_keys)}", VALUE.encode())

    def write_batch(self) -> None:
        self._batch("written", [{"op": "put", "key": next(self._new_keys), "value": VALUE} for _ in range(BATCH_KEYS)], 204)

    def _random_keys(self) -> list[str]:
        return [key(number) for number in random.sample(range(self._count), BATCH_KEYS)]

    def _batch(self, bucket: str, operations: list[dict[str, str]], status: int) -> None:
        answer = self.client.json("POST", f"/buckets/{bucket}/batch?timeout=20000", {"operations": operations})
        assert {result["status"] for result in answer["results"]} == {status}


def cost(request: Callable[[], None], servers: Sequence[Process], client: HTTPClient, seconds: float) -> tuple[float, float]:
    """The CPU time of the servers and the elapsed time for one request, in microseconds."""
    system = System([], servers)
    cpu_before = system.cpu_seconds()
    began = time.monotonic()
    count = 0
    while (elapsed := time.monotonic() - began) < seconds:
        request()
        count += 1
    cpu = system.cpu_seconds() - cpu_before
    client.close()
    return cpu / count * 1e6, elapsed / count * 1e6


def measure(setup: Setup) -> Report:
    def read_k2v_range() -> None:
        assert k2v.count_rows(random_start(SMALL_COUNT), RANGE_ROWS) == RANGE_ROWS

    def of(gyre: Readings, request: Callable[[Readings], None]) -> Callable[[], tuple[float, float]]:
        return partial(cost, partial(request, gyre), gyre.nodes, gyre.client, setup.seconds)

    with Rig() as rig:
        large = Readings(rig, setup, 3, setup.keys)
        large.client.close()
        small = Readings(rig, setup, 3, SMALL_COUNT)
        wide = Readings(rig, setup, 12, SMALL_COUNT)
        k2v = K2V(rig, setup.peers["Garage"])
        for keys in batches(SMALL_COUNT):
            k2v.put_all(keys, VALUE)
        measurements: dict[str, Callable[[], tuple[float, float]]] = {
            f"{RANGE_ROWS} rows among {SMALL_COUNT:,}, Garage K2V": partial(cost, read_k2v_range, k2v.servers, k2v.client, setup.seconds),
            f"{RANGE_ROWS} rows among {SMALL_COUNT:,}": of(small, Readings.read_range),
            f"{RANGE_ROWS} rows among {setup.keys:,}": of(large, Readings.read_range),
            f"{RANGE_ROWS} rows among {SMALL_COUNT:,}, twelve nodes": of(wide, Readings.read_range),
            "One read": of(small, Readings.read),
            f"{BATCH_KEYS:,} reads in a batch": of(small, Readings.read_batch),
            f"{BATCH_KEYS:,} `GYRE.GET`s in a pipeline": of(small, Readings.read_pipeline),
            "One write": of(small, Readings.write),
            f"{BATCH_KEYS:,} writes in a batch": of(small, Readings.write_batch),
        }
        costs = medians(list(measurements.values()), setup.rounds)
    rows = [[name, rounded(cpu), rounded(elapsed)] for name, (cpu, elapsed) in zip(measurements, costs, strict=True)]
    return Report([["Request", "Server CPU (µs)", "Time (µs)"], *rows], "The time includes that of the Python client.")
