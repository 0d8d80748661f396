"""What a workload is given, and what it returns."""

import argparse
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from statistics import median
from typing import TypeVar

# The first row is the header.
Table = list[list[str]]
Case = TypeVar("Case")


@dataclass(frozen=True)
class Setup:
    gyre: str
    # Another build of Gyre to compare with.
    baseline: str | None
    # The paths of the peers' programs, by the name of the system.
    peers: dict[str, str]
    rounds: int
    seconds: float
    keys: int
    # For options that belong to a single workload.
    options: argparse.Namespace

    def select(self, cases: Sequence[Case], names_of: Callable[[Case], set[str]]) -> list[Case]:
        """The cases that have one of the names in --cases, or all cases without that option."""
        if not self.options.cases:
            return list(cases)
        wanted = set(self.options.cases)
        known = {name for case in cases for name in names_of(case)}
        if unknown := wanted - known:
            raise SystemExit(f"no case is named {', '.join(sorted(unknown))}; choose from {', '.join(sorted(known))}")
        return [case for case in cases if names_of(case) & wanted]


@dataclass(frozen=True)
class Report:
    table: Table
    # Follows the table.
    note: str = ""
    # A shorter table for the README.
    summary: Table | None = None
    # Describes a requirement that was not met.
    failure: str | None = None


@dataclass(frozen=True)
class Workload:
    description: str
    measure: Callable[[Setup], Report]
    peers: tuple[str, ...] = ()
    # The defaults of the options with these names.
    rounds: int = 5
    seconds: float = 2
    keys: int = 100_000
    # Whether the manual shows the table.
    is_published: bool = True


def rounded(figure: float) -> str:
    """Three significant digits. The noise is larger than that."""
    return f"{float(f'{figure:.3g}'):,.0f}"


def with_range(figures: Sequence[float], text: Callable[[float], str]) -> str:
    """The median of the rounds, followed by their range."""
    return f"{text(median(figures))} ({text(min(figures))}–{text(max(figures))})"


def ratio_with_range(figures: Sequence[float], bases: Sequence[float]) -> str:
    """Like `with_range`, for the ratio within each round."""
    return with_range([figure / base for figure, base in zip(figures, bases, strict=True)], "{:.2f}".format)
