"""The CPU time of every command, route and subcommand at two sizes, beside that of Valkey. features/tables has the rows."""

import argparse
import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from features.data import load
from features.meter import Usage, usage_per_operation
from features.row import LINEAR, Row, State
from features.session import Session
from features.sizes import Shape
from features.states import start_gyre, start_valkey
from features.store import GyreStore, Store
from features.tables import ROWS
from support.paired import median_of, sample
from support.rig import Rig
from support.workload import Report, Setup, rounded, with_range

GROWTH_MAX = 4
# This is added to both sizes, so that gossip cannot multiply the traffic of an operation that has almost none.
BACKGROUND_BYTES = 1000
UNCACHED_KEYS_PER_ROUND = 5
LINE = "{:>9} {:>9} {:>6} {:>9} {:>9} {:>6} {:>9} {:>9} {:>6}  {:8} {:6} {:30} {}"
COLUMNS = ["Small µs", "Large µs", "Growth", "Small B", "Large B", "Growth", "Valkey S", "Valkey L", "Ratio"]


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("options of features and limits")
    group.add_argument("--factor", type=float, default=1.0, help="multiply the large sizes by this number")
    group.add_argument("--key-bytes", type=int, default=0, metavar="N", help="pad the names of keys and members to this length")


def figure(value: float) -> str:
    return rounded(value) if value >= 100 else f"{float(f'{value:.3g}'):g}"


@dataclass(frozen=True)
class Result:
    """Each list has the figure of the small size, and then that of the large size."""

    row: Row
    counts: list[int]
    gyre: list[Usage]
    # Empty if Valkey has no equivalent.
    valkey: list[Usage]
    # Gyre's CPU time at the large size in each round.
    large_rounds: list[float]

    def per_unit(self, figures: list[float]) -> list[float]:
        if self.row.growth is LINEAR and figures:
            return [value / count for value, count in zip(figures, self.counts, strict=True)]
        return figures

    def cpu(self, usages: list[Usage]) -> list[float]:
        return self.per_unit([usage.cpu_microseconds for usage in usages])

    @property
    def cpu_growth(self) -> float:
        small, large = self.cpu(self.gyre)
        return large / small

    @property
    def traffic_growth(self) -> float:
        small, large = self.per_unit([usage.traffic_bytes + BACKGROUND_BYTES for usage in self.gyre])
        return large / small

    @property
    def grows_too_much(self) -> bool:
        # A single run can last for seconds, and its traffic is then mostly gossip.
        is_traffic_reliable = self.row.state is not State.UNSHARED
        return self.cpu_growth > GROWTH_MAX or (is_traffic_reliable and self.traffic_growth > GROWTH_MAX)

    @property
    def sizes(self) -> str:
        return f"{self.counts[0]:,} and {self.counts[1]:,} {self.row.sizes.unit}"

    @property
    def description(self) -> str:
        return self.row.action.text + ("" if self.row.state is State.CACHED else f" ({self.row.state.value})")

    def line(self) -> str:
        traffic = self.per_unit([usage.traffic_bytes for usage in self.gyre])
        figures = [*self.cpu(self.gyre), self.cpu_growth, *traffic, self.traffic_growth]
        if self.valkey:
            figures += [*self.cpu(self.valkey), self.gyre[1].cpu_microseconds / self.valkey[1].cpu_microseconds]
        cells = [*map(figure, figures), *[""] * (len(COLUMNS) - len(figures))]
        warning = "  GROWS TOO MUCH" if self.grows_too_much else ""
        return LINE.format(*cells, self.row.growth.value, self.row.action.interface.value, self.sizes, self.description + warning)

    def published_cells(self) -> list[str]:
        """The manual shows the time of the whole operation, so that all rows have the same unit."""
        valkey = figure(self.valkey[1].cpu_microseconds) if self.valkey else ""
        large = with_range(self.large_rounds, figure) if len(self.large_rounds) > 1 else figure(self.large_rounds[0])
        return [self.row.title, self.sizes, figure(self.gyre[0].cpu_microseconds), large, valkey]


def open_session(row: Row, store: Store) -> Session:
    return Session(store, str(ROWS.index(row)))


def variants(row: Row, stores: list[Store]) -> Iterator[tuple[Row, Store]]:
    """The stores that can run the row, each with its version of the row."""
    for store in stores:
        if variant := row if isinstance(store, GyreStore) else row.on_valkey:
            yield variant, store


def prepare_uncached(rows: list[Row], stores: list[Store], rounds: int) -> None:
    """Runs the preparations for the warm-up and for all rounds, and then empties the caches."""
    for row in rows:
        for variant, store in variants(row, stores):
            with open_session(row, store) as session:
                while variant.before and session.number <= rounds * UNCACHED_KEYS_PER_ROUND:
                    variant.before(session)
                    session.number += 1
    for store in stores:
        if isinstance(store, GyreStore):
            store.restart()


def measurement(row: Row, session: Session, seconds: float) -> Callable[[], Usage]:
    """Returns a function that measures one round."""
    run = partial(usage_per_operation, session, row.action)
    if row.state is State.UNSHARED:
        return partial(run, row.before)
    # The first call opens connections and fills caches.
    if row.state is State.UNCACHED:
        run()
        return partial(run, count=UNCACHED_KEYS_PER_ROUND)
    run(row.before)
    return partial(run, row.before, seconds)


def measure_row(row: Row, stores: list[Store], setup: Setup) -> Result:
    with contextlib.ExitStack() as sessions:
        measurements = []
        for variant, store in variants(row, stores):
            session = sessions.enter_context(open_session(row, store))
            if row.state in (State.CACHED, State.FLUSHED):
                sessions.callback(load, store, [session.words("DEL $scratch $scratch_keys")])
            measurements.append(measurement(variant, session, setup.seconds))
            store.wait_until_idle()
        rounds = 1 if row.state is State.UNSHARED else setup.rounds
        samples = sample(measurements, rounds)
    usages = [Usage(*median_of(figures)) for figures in samples]
    counts = [store.shape.counts[row.sizes] for store in stores[:2]]
    return Result(row, counts, usages[:2], usages[2:], [usage.cpu_microseconds for usage in samples[1]])


def measure_group(rows: list[Row], setup: Setup) -> Iterator[Result]:
    """Measures rows that share their stores."""
    state = rows[0].state
    shapes = [Shape.small(setup.options.key_bytes), Shape.large(setup.options.key_bytes, setup.options.factor)]
    with Rig(setup.gyre) as rig:
        stores: list[Store] = [start_gyre(rig, shape, state) for shape in shapes]
        if any(row.on_valkey for row in rows):
            stores += [start_valkey(rig, shape, state, setup.peers["Valkey"]) for shape in shapes]
        if state is State.UNCACHED:
            prepare_uncached(rows, stores, setup.rounds)
        for row in rows:
            try:
                yield measure_row(row, stores, setup)
            except Exception as error:
                error.add_note(f"The row was: {row.action.text}")
                raise


def groups(rows: list[Row]) -> Iterator[list[Row]]:
    for state in State:
        group = [row for row in rows if row.state is state]
        if state is State.UNSHARED:
            yield from ([row] for row in group)
        elif group:
            yield group


def measure(setup: Setup) -> Report:
    rows = setup.select(ROWS, lambda row: row.names)
    print("CPU time and traffic are per operation if the expected growth is constant, and per unit of size if it is linear.")
    print("The ratio divides Gyre's CPU time at the large size by Valkey's.\n")
    print(LINE.format(*COLUMNS, "Expected", "Via", "Sizes", "Operation"), flush=True)
    results = []
    for group in groups(rows):
        for result in measure_group(group, setup):
            print(result.line(), flush=True)
            results.append(result)
    print()
    table = [["Operation", "Sizes", "Small (µs)", "Large (µs)", "Valkey, large (µs)"]]
    table += [result.published_cells() for result in results if result.row.title]
    failed = [result.description for result in results if result.grows_too_much]
    failure = "\n  ".join([f"these operations grow more than {GROWTH_MAX} times as much as expected:", *failed])
    return Report(table, failure=failure if failed else None)
