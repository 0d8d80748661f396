"""What a workload is given, and what it returns."""

import argparse
from collections.abc import Callable
from dataclasses import dataclass

# The first row is the header.
Table = list[list[str]]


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
