"""The values of limits.md, from the constants in the sources.

A placeholder is FILE.NAME, where FILE is the name of a source file without its extension, preceded by its directory if the name is
ambiguous. The constant must be a literal: a number, a shift, a range or a duration. A name that contains "bytes" is a size.
"""

import functools
import re
import sys
from pathlib import Path

from harness.cli import ROOT

TIME_UNITS = {"seconds": "s", "milliseconds": "ms", "microseconds": "µs"}
SIZE_UNITS = {"GiB": 1 << 30, "MiB": 1 << 20, "KiB": 1 << 10, "bytes": 1}


@functools.cache
def source_files() -> list[Path]:
    return [path for path in (ROOT / "Sources").rglob("*") if path.suffix in (".swift", ".h")]


def definitions(source: str, name: str) -> list[str]:
    """The expressions that `source` gives to `name`: alone, in a tuple, or as a labeled argument of a static constant."""
    found = re.findall(rf"\b(?:let|var|const \w+) {name}(?:: \w+)? = ([^;\n]+)", source)
    for names, values in re.findall(r"static let \((.+?)\) = \((.+)\)", source):
        if name in names.split(", "):
            found.append(values.split(", ")[names.split(", ").index(name)])
    return found or re.findall(rf"static let .*\b{name}: (\d[^,)]*)", source)


def formatted(expression: str, is_size: bool) -> str | None:
    if match := re.fullmatch(rf"\w*\.({'|'.join(TIME_UNITS)})\(([\d_]+)\)", expression):
        return f"{int(match[2]):,} {TIME_UNITS[match[1]]}"
    if match := re.fullmatch(r"([\d_]+)\.\.\.([\d_]+)", expression):
        return f"{int(match[1]):,} to {int(match[2]):,}"
    if match := re.fullmatch(r"([\d_]+)(?: << (\d+))?", expression):
        number = int(match[1]) << int(match[2] or 0)
        if is_size:
            return next(f"{number // size:,} {unit}" for unit, size in SIZE_UNITS.items() if number % size == 0)
        return f"{number:,}"
    return None


def fill(placeholder: str) -> str:
    file, name = placeholder.split(".")
    paths = [path for path in source_files() if f"/{file}." in str(path)]
    found = [expression for path in paths for expression in definitions(path.read_text(), name)]
    if len(found) != 1 or not (value := formatted(found[0], is_size="bytes" in name.lower())):
        sys.exit(f"limits.md.in: {placeholder} must name exactly one constant with a literal value, but matches {found}")
    return value
