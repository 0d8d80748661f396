"""The sizes of the data, and the names of its keys."""

from collections.abc import Mapping
from dataclasses import dataclass

VALUE = "x" * 100
ORDERED_BUCKET = "rows@ordered"
GROUP_COUNT = 10


@dataclass(frozen=True)
class Sizes:
    """A quantity on which the cost of an operation might depend."""

    unit: str
    small: int
    large: int


KEYS = Sizes("keys", 200, 20_000)
MEMBERS = Sizes("members", 10, 10_000)
KILOBYTES = Sizes("kB", 1, 1_000)
BATCH = Sizes("keys per request", 10, 100)
ALL_SIZES = (KEYS, MEMBERS, KILOBYTES, BATCH)


@dataclass(frozen=True)
class Shape:
    """The data of one store."""

    counts: Mapping[Sizes, int]
    # The minimum length of the names of keys and members.
    name_bytes: int

    @staticmethod
    def small(name_bytes: int) -> "Shape":
        return Shape({sizes: sizes.small for sizes in ALL_SIZES}, name_bytes)

    @staticmethod
    def large(name_bytes: int, factor: float) -> "Shape":
        return Shape({sizes: max(sizes.small, round(sizes.large * factor)) for sizes in ALL_SIZES}, name_bytes)

    def resized(self, sizes: Sizes, count: int) -> "Shape":
        return Shape({**self.counts, sizes: count}, self.name_bytes)

    def name(self, text: str) -> str:
        # The padding is a common prefix, which is the worst case for comparisons.
        return text.rjust(self.name_bytes, "_")

    def key(self, number: int) -> str:
        """A key of Redis database 0. Numbers wrap around, so every number names an existing key."""
        return self.name(f"key{number % self.counts[KEYS]:07}")

    def row(self, number: int) -> str:
        """A key of the ordered bucket."""
        group = number % self.counts[KEYS] % GROUP_COUNT
        return f"g{group}/{self.key(number)}"

    def member(self, number: int) -> str:
        return self.name(f"m{number % self.counts[MEMBERS]:07}")

    def long_value(self) -> str:
        return "x" * (self.counts[KILOBYTES] * 1000)
