"""The CPU time of range queries, index lookups and batches over HTTP, compared with single requests and with Garage's K2V."""

import itertools
import random
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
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
# With few clients, most of the cost is that of waking idle threads.
CLIENTS = 24


def key(number: int) -> str:
    return f"s{number // GROUP_KEYS}/{number % GROUP_KEYS:04}"


def batches(count: int) -> list[list[str]]:
    return [[key(number) for number in range(first, first + BATCH_KEYS)] for first in range(0, count, BATCH_KEYS)]


def random_start(count: int) -> str:
    """The first key of a range that lies within one group."""
    return key(random.randrange(count // GROUP_KEYS) * GROUP_KEYS + random.randrange(GROUP_KEYS - RANGE_ROWS))


class Readings:
    """A Gyre cluster with an ordered bucket, and an ordinary one in which each key is its own term."""

    def __init__(self, rig: Rig, setup: Setup, node_count: int, count: int) -> None:
        self.nodes = rig(node_count, binary=setup.gyre)
        self.client = HTTPClient([node.ports["http"] for node in self.nodes])
        self._count = count
        self._new_keys = map("k{}".format, itertools.count())
        for keys in batches(count):
            self._batch(BUCKET, [{"op": "put", "key": one, "value": VALUE} for one in keys], 204)
            self._batch("indexed", [{"op": "put", "key": one, "value": VALUE, "indexes": {"id_bin": one}} for one in keys], 204)

    def look_up(self) -> None:
        page = self.client.json("GET", f"/buckets/indexed/query?index=id_bin&term={random_start(self._count)}")
        assert len(page["rows"]) == 1

    def read_range(self) -> None:
        first = random_start(self._count)
        page = self.client.request("GET", f"/buckets/{BUCKET}/query?prefix={first.split('/')[0]}/&from={first}&limit={RANGE_ROWS}")
        assert page.count(b'"key":') == RANGE_ROWS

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

    def write_with_terms(self) -> None:
        new_key = next(self._new_keys)
        headers = {"X-Riak-Index-id_bin": new_key, "X-Riak-Index-number_int": str(random.randrange(10**9))}
        self.client.request("PUT", f"/buckets/written/keys/{new_key}", VALUE.encode(), headers)

    def write_batch(self) -> None:
        self._batch("written", [{"op": "put", "key": next(self._new_keys), "value": VALUE} for _ in range(BATCH_KEYS)], 204)

    def _random_keys(self) -> list[str]:
        return [key(number) for number in random.sample(range(self._count), BATCH_KEYS)]

    def _batch(self, bucket: str, operations: list[dict[str, object]], status: int) -> None:
        answer = self.client.json("POST", f"/buckets/{bucket}/batch?timeout=20000", {"operations": operations})
        assert {result["status"] for result in answer["results"]} == {status}


def cost(request: Callable[[], None], servers: Sequence[Process], client: HTTPClient, seconds: float) -> tuple[float]:
    """The CPU time of the servers for one request, in microseconds."""

    def repeat(_: int) -> int:
        count = 0
        while time.monotonic() < deadline:
            request()
            count += 1
        return count

    system = System([], servers)
    client.close()
    cpu_before = system.cpu_seconds()
    deadline = time.monotonic() + seconds
    with ThreadPoolExecutor(CLIENTS) as pool:
        total = sum(pool.map(repeat, range(CLIENTS)))
    return ((system.cpu_seconds() - cpu_before) / total * 1e6,)


def measure(setup: Setup) -> Report:
    def read_k2v_range() -> None:
        assert k2v.count_rows(random_start(SMALL_COUNT), RANGE_ROWS) == RANGE_ROWS

    def of(gyre: Readings, request: Callable[[Readings], None]) -> Callable[[], tuple[float]]:
        return partial(cost, partial(request, gyre), gyre.nodes, gyre.client, setup.seconds)

    with Rig() as rig:
        large = Readings(rig, setup, 3, setup.keys)
        small = Readings(rig, setup, 3, SMALL_COUNT)
        middle = Readings(rig, setup, 6, SMALL_COUNT)
        wide = Readings(rig, setup, 12, SMALL_COUNT)
        k2v = K2V(rig, setup.peers["Garage"])
        for keys in batches(SMALL_COUNT):
            k2v.put_all(keys, VALUE)
        measurements: dict[str, Callable[[], tuple[float]]] = {
            f"{RANGE_ROWS} rows among {SMALL_COUNT:,}, Garage K2V": partial(cost, read_k2v_range, k2v.servers, k2v.client, setup.seconds),
            f"{RANGE_ROWS} rows among {SMALL_COUNT:,}": of(small, Readings.read_range),
            f"{RANGE_ROWS} rows among {setup.keys:,}": of(large, Readings.read_range),
            f"{RANGE_ROWS} rows among {SMALL_COUNT:,}, twelve nodes": of(wide, Readings.read_range),
            f"Index lookup among {setup.keys:,}": of(large, Readings.look_up),
            f"Index lookup among {SMALL_COUNT:,}": of(small, Readings.look_up),
            f"Index lookup among {SMALL_COUNT:,}, six nodes": of(middle, Readings.look_up),
            f"Index lookup among {SMALL_COUNT:,}, twelve nodes": of(wide, Readings.look_up),
            f"One read among {setup.keys:,}": of(large, Readings.read),
            f"One read among {SMALL_COUNT:,}": of(small, Readings.read),
            f"{BATCH_KEYS:,} reads in a batch": of(small, Readings.read_batch),
            f"{BATCH_KEYS:,} `GYRE.GET`s in a pipeline": of(small, Readings.read_pipeline),
            "One write": of(small, Readings.write),
            "One write with two terms": of(small, Readings.write_with_terms),
            f"{BATCH_KEYS:,} writes in a batch": of(small, Readings.write_batch),
        }
        costs = medians(list(measurements.values()), setup.rounds)
    rows = [[name, rounded(cpu)] for name, (cpu,) in zip(measurements, costs, strict=True)]
    return Report([["Request", "Server CPU (µs)"], *rows])
