"""The CPU time of range queries, index lookups and batches over HTTP, compared with single requests and with Garage's K2V."""

import itertools
import random
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from support import http_load
from support.http_client import HTTPClient
from support.k2v import K2V
from support.paired import System, sample
from support.rig import Process, Rig
from support.workload import Report, Setup, ratio_with_range, rounded, with_range

BUCKET = "readings@ordered"
VALUE = "x" * 100
SMALL_COUNT = 10_000
GROUP_KEYS = 1000
RANGE_ROWS = 60
BATCH_KEYS = 1000
# With few clients, most of the cost is that of waking idle threads.
CLIENTS = 64
# These requests take longer, and their clients are Python threads.
BATCH_CLIENTS = 24
REQUESTS_PER_ROUND = 20_000


def range_title(count: int) -> str:
    return f"{RANGE_ROWS} rows among {count:,}"


SMALL_RANGE = range_title(SMALL_COUNT)
K2V_RANGE = f"{SMALL_RANGE}, Garage K2V"


def key(number: int) -> str:
    return f"s{number // GROUP_KEYS}/{number % GROUP_KEYS:04}"


def batches(count: int) -> list[list[str]]:
    return [[key(number) for number in range(first, first + BATCH_KEYS)] for first in range(0, count, BATCH_KEYS)]


def random_start(count: int) -> str:
    """The first key of a range that lies within one group."""
    return key(random.randrange(count // GROUP_KEYS) * GROUP_KEYS + random.randrange(GROUP_KEYS - RANGE_ROWS))


def range_request(first: str) -> bytes:
    return http_load.encode("GET", f"/buckets/{BUCKET}/query?prefix={first.split('/')[0]}/&from={first}&limit={RANGE_ROWS}")


def lookup_request(term: str) -> bytes:
    return http_load.encode("GET", f"/buckets/indexed/query?index=id_bin&term={term}")


def read_request(name: str) -> bytes:
    return http_load.encode("GET", f"/buckets/{BUCKET}/keys/{name}")


class Readings:
    """A Gyre cluster with an ordered bucket, and an ordinary one in which each key is its own term."""

    def __init__(self, rig: Rig, setup: Setup, node_count: int, count: int) -> None:
        self.nodes = rig(node_count, binary=setup.gyre)
        self.ports = [node.ports["http"] for node in self.nodes]
        self.client = HTTPClient(self.ports)
        self.count = count
        self._new_keys = map("k{}".format, itertools.count())
        for keys in batches(count):
            self._batch(BUCKET, [{"op": "put", "key": one, "value": VALUE} for one in keys], 204)
            self._batch("indexed", [{"op": "put", "key": one, "value": VALUE, "indexes": {"id_bin": one}} for one in keys], 204)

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
        return [key(number) for number in random.sample(range(self.count), BATCH_KEYS)]

    def _batch(self, bucket: str, operations: list[dict[str, object]], status: int) -> None:
        answer = self.client.json("POST", f"/buckets/{bucket}/batch?timeout=20000", {"operations": operations})
        assert {result["status"] for result in answer["results"]} == {status}


def microseconds_per_request(servers: Sequence[Process], run: Callable[[], int]) -> float:
    system = System([], servers)
    cpu_before = system.cpu_seconds()
    count = run()
    return (system.cpu_seconds() - cpu_before) / count * 1e6


def read_cost(
    servers: Sequence[Process], ports: list[int], requests: Callable[[], bytes], is_right: Callable[[bytes], bool], seconds: float
) -> float:
    """The CPU time of the servers for one of these requests, in microseconds."""
    prepared = [requests() for _ in range(REQUESTS_PER_ROUND)]
    return microseconds_per_request(servers, partial(http_load.repeat, ports, prepared, is_right, CLIENTS, seconds))


def cost(gyre: Readings, request: Callable[[Readings], None], seconds: float) -> float:
    """Like `read_cost`, for requests that cannot be prepared."""

    def repeat(deadline: float) -> int:
        count = 0
        while time.monotonic() < deadline:
            request(gyre)
            count += 1
        return count

    def run() -> int:
        with ThreadPoolExecutor(BATCH_CLIENTS) as pool:
            return sum(pool.map(repeat, [time.monotonic() + seconds] * BATCH_CLIENTS))

    gyre.client.close()
    return microseconds_per_request(gyre.nodes, run)


def has(count: int, text: bytes) -> Callable[[bytes], bool]:
    return lambda body: body.count(text) == count


def reads(gyre: Readings, request: Callable[[str], bytes], count: int, setup: Setup) -> Callable[[], float]:
    """Measures requests that return `count` values."""
    is_right = has(count, VALUE.encode())
    return partial(read_cost, gyre.nodes, gyre.ports, lambda: request(random_start(gyre.count)), is_right, setup.seconds)


def sample_all(measurements: dict[str, Callable[[], float]], setup: Setup) -> dict[str, list[float]]:
    return dict(zip(measurements, sample(list(measurements.values()), setup.rounds), strict=True))


def measure_three_nodes(setup: Setup) -> dict[str, list[float]]:
    def k2v_request() -> bytes:
        return k2v.range_request(random_start(SMALL_COUNT), RANGE_ROWS)

    with Rig() as rig:
        large = Readings(rig, setup, 3, setup.keys)
        small = Readings(rig, setup, 3, SMALL_COUNT)
        k2v = K2V(rig, setup.peers["Garage"])
        for keys in batches(SMALL_COUNT):
            k2v.put_all(keys, VALUE)
        read_costs: dict[str, Callable[[], float]] = {
            K2V_RANGE: partial(read_cost, k2v.servers, k2v.ports, k2v_request, has(RANGE_ROWS, b'"sk":'), setup.seconds),
            SMALL_RANGE: reads(small, range_request, RANGE_ROWS, setup),
            range_title(setup.keys): reads(large, range_request, RANGE_ROWS, setup),
            f"Index lookup among {SMALL_COUNT:,}": reads(small, lookup_request, 1, setup),
            f"Index lookup among {setup.keys:,}": reads(large, lookup_request, 1, setup),
            f"One read among {SMALL_COUNT:,}": reads(small, read_request, 1, setup),
            f"One read among {setup.keys:,}": reads(large, read_request, 1, setup),
            f"{BATCH_KEYS:,} reads in a batch": partial(cost, small, Readings.read_batch, setup.seconds),
            f"{BATCH_KEYS:,} `GYRE.GET`s in a pipeline": partial(cost, small, Readings.read_pipeline, setup.seconds),
        }
        # The writes come last, because they enlarge the store, and their compactions would be charged to the reads.
        write_costs: dict[str, Callable[[], float]] = {
            "One write": partial(cost, small, Readings.write, setup.seconds),
            "One write with two terms": partial(cost, small, Readings.write_with_terms, setup.seconds),
            f"{BATCH_KEYS:,} writes in a batch": partial(cost, small, Readings.write_batch, setup.seconds),
        }
        return sample_all(read_costs, setup) | sample_all(write_costs, setup)


def measure_larger_clusters(setup: Setup) -> dict[str, list[float]]:
    """These run separately, because 18 idle nodes take a third of a core."""
    with Rig() as rig:
        middle = Readings(rig, setup, 6, SMALL_COUNT)
        wide = Readings(rig, setup, 12, SMALL_COUNT)
        measurements = {
            f"{SMALL_RANGE}, twelve nodes": reads(wide, range_request, RANGE_ROWS, setup),
            f"Index lookup among {SMALL_COUNT:,}, six nodes": reads(middle, lookup_request, 1, setup),
            f"Index lookup among {SMALL_COUNT:,}, twelve nodes": reads(wide, lookup_request, 1, setup),
        }
        return sample_all(measurements, setup)


def measure(setup: Setup) -> Report:
    costs = measure_three_nodes(setup) | measure_larger_clusters(setup)
    rows = [[name, with_range(rounds, rounded)] for name, rounds in costs.items()]
    note = (
        f"A range costs {ratio_with_range(costs[SMALL_RANGE], costs[K2V_RANGE])} times as much as in K2V. Among {setup.keys:,} rows, "
        f"it costs {ratio_with_range(costs[range_title(setup.keys)], costs[SMALL_RANGE])} times as much as among {SMALL_COUNT:,}."
    )
    return Report([["Request", "Server CPU (µs)"], *rows], note)
