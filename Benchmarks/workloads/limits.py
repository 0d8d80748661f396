"""Operations that could do far more work than their results require, each against a fixed limit."""

import os
import re
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from statistics import median

from features.actions import Action, Step, gyre, redis
from features.data import load, load_keys
from features.meter import usage_per_operation
from features.session import Session
from features.sizes import KEYS, KILOBYTES, MEMBERS, VALUE, Shape
from features.store import GyreStore
from features.tables.redis_keys import NEXT_PAGE
from support.paired import sample
from support.rig import Rig
from support.workload import Report, Setup, rounded

# The first request after a pause costs more than the following ones.
HASHES_PER_ROUND = 20


def read_bytes(store: GyreStore) -> int:
    """The bytes that the nodes have read from files and sockets."""
    counters = "".join(Path(f"/proc/{node.pid}/io").read_text() for node in store.nodes)
    return sum(map(int, re.findall(r"rchar: (\d+)", counters)))


class Measurements:
    """Each public method returns one figure for each round."""

    def __init__(self, rig: Rig, setup: Setup) -> None:
        self._rig = rig
        self._setup = setup
        self._shape = Shape.large(setup.options.key_bytes, setup.options.factor)

    def scan(self) -> list[float]:
        session = self._session(self._full_store)
        return [usage_per_operation(session, NEXT_PAGE, seconds=self._setup.seconds).traffic_bytes for _ in range(self._setup.rounds)]

    def random_key(self) -> list[float]:
        return self._ratios(self._cpu(self._full_store, redis("RANDOMKEY")), self._cpu(self._full_store, redis("GET $key")))

    def flush_again(self) -> list[float]:
        set_key = redis("SET $scratch $value")

        def fill_and_flush(session: Session) -> None:
            # Every round repeats this, because the nodes remove the tombstones after a few seconds.
            load_keys(session.store)
            load(session.store, [["FLUSHALL"]])
            session.store.wait_until_idle()
            set_key(session)

        used = GyreStore(self._rig, self._shape.resized(KEYS, self._scaled(20_000)))
        new = GyreStore(self._rig, self._shape)
        return self._ratios(self._cpu(used, redis("FLUSHALL"), fill_and_flush), self._cpu(new, redis("FLUSHALL"), set_key))

    def flush_beside(self) -> list[float]:
        def fill(session: Session) -> None:
            load_keys(session.store, database=1, count=self._scaled(1000))

        stores = [self._full_store, GyreStore(self._rig, self._full_store.shape)]
        return self._ratios(*(self._cpu(store, redis("SELECT 1; FLUSHDB"), fill) for store in stores))

    def backup(self) -> list[float]:
        return self._ratios(self._cpu(self._full_store, gyre("backup $path")), self._cpu(self._full_store, gyre("export $path.rdb")))

    def hash_metadata(self) -> list[float]:
        store = GyreStore(self._rig, self._shape)
        sizes = {"large": self._shape.counts[MEMBERS], "small": 100}
        sessions = [self._session(store, label) for label in sizes]
        for session, size in zip(sessions, sizes.values(), strict=True):
            fields = [word for number in range(size) for word in (self._shape.name(f"m{number:07}"), VALUE[:32])]
            for number in range(self._setup.rounds * HASHES_PER_ROUND):
                load(store, [["HSET", session.new_key(number), *fields]])
        store.restart()

        def cpu(session: Session) -> float:
            return usage_per_operation(session, redis("TTL $new"), count=HASHES_PER_ROUND).cpu_microseconds

        return self._ratios(*(partial(cpu, session) for session in sessions))

    def restore(self) -> list[float]:
        store = self._store(20_000)
        backup = self._rig.directory / "backup"
        export = self._rig.directory / "export.rdb"
        gyre(f"backup '{backup}'; export '{export}'")(self._session(store))

        def cpu(action: Action) -> float:
            store.replace_with_empty_cluster()
            return usage_per_operation(self._session(store), action).cpu_microseconds

        return self._ratios(partial(cpu, gyre(f"restore '{backup}'")), partial(cpu, gyre(f"import '{export}'")))

    def string_metadata(self) -> list[float]:
        store = GyreStore(self._rig, self._shape)
        sessions = {command: self._session(store, command) for command in ("EXISTS", "TTL")}
        for session in sessions.values():
            for number in range(self._setup.rounds):
                # Random bytes keep their size when they are compressed.
                load(store, [["SET", session.new_key(number), os.urandom(self._shape.counts[KILOBYTES] * 1000)]])
        store.restart()

        def bytes_read_by(command: str) -> float:
            before = read_bytes(store)
            usage_per_operation(sessions[command], redis(f"{command} $new"))
            return read_bytes(store) - before

        return [max(map(bytes_read_by, sessions)) for _ in range(self._setup.rounds)]

    @cached_property
    def _full_store(self) -> GyreStore:
        return self._store(100_000)

    def _scaled(self, count: int) -> int:
        return max(1, round(count * float(self._setup.options.factor)))

    def _store(self, keys: int) -> GyreStore:
        store = GyreStore(self._rig, self._shape.resized(KEYS, self._scaled(keys)))
        load_keys(store)
        return store

    def _session(self, store: GyreStore, label: str = "") -> Session:
        store.wait_until_idle()
        return self._rig.cleanup.enter_context(Session(store, label))

    def _cpu(self, store: GyreStore, action: Action, before: Step | None = None) -> Callable[[], float]:
        session = self._session(store)
        return lambda: usage_per_operation(session, action, before, self._setup.seconds).cpu_microseconds

    def _ratios(self, *measurements: Callable[[], float]) -> list[float]:
        """Divides the first measurement by the second."""
        return [first / second for first, second in zip(*sample(measurements, self._setup.rounds), strict=True)]


@dataclass(frozen=True)
class Limit:
    name: str
    title: str
    measure: Callable[[Measurements], list[float]]
    maximum: int


LIMITS = [
    Limit("SCAN", "Bytes sent for a `SCAN` page of 10 keys", Measurements.scan, 10_000),
    Limit("RANDOMKEY", "`RANDOMKEY` ÷ `GET`", Measurements.random_key, 15),
    Limit("backup", "First backup of 100,000 keys ÷ export", Measurements.backup, 1),
    Limit("restore", "Restore of 20,000 keys ÷ import", Measurements.restore, 2),
    Limit("FLUSHALL", "`FLUSHALL` of one key, after a flush of 20,000 ÷ in a new store", Measurements.flush_again, 5),
    Limit("FLUSHDB", "`FLUSHDB` of 1,000 keys, beside 100,000 ÷ in an empty store", Measurements.flush_beside, 2),
    Limit("TTL", "`TTL` of an uncached hash, 10,000 fields ÷ 100 fields", Measurements.hash_metadata, 4),
    Limit("EXISTS", "Bytes read by `EXISTS` or `TTL` of an uncached 1 MB string", Measurements.string_metadata, 100_000),
]


def figure(value: float) -> str:
    return rounded(value) if value >= 100 else f"{value:.1f}"


def measure(setup: Setup) -> Report:
    limits = setup.select(LIMITS, lambda limit: {limit.name})
    table = [["Measurement", "Median", "Range of rounds", "Limit"]]
    exceeded = []
    with Rig(setup.gyre) as rig:
        measurements = Measurements(rig, setup)
        for limit in limits:
            figures = limit.measure(measurements)
            table.append([limit.title, figure(median(figures)), f"{figure(min(figures))}–{figure(max(figures))}", f"{limit.maximum:,}"])
            if median(figures) > limit.maximum:
                exceeded.append(limit.name)
    note = "" if setup.options.factor == 1 else f"The large sizes were multiplied by {setup.options.factor:g}."
    return Report(table, note, failure=f"over the limit: {', '.join(exceeded)}" if exceeded else None)
