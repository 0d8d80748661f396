"""Formats reports, and writes them into the manual and the README."""

import datetime
import os
import re
import subprocess
import textwrap
from pathlib import Path

from .rig import ROOT
from .workload import Report, Setup, Table

PAGE = ROOT / "docs/reference/benchmarks.md"
README = ROOT / "README.md"


def markdown(table: Table) -> str:
    lines = ["| " + " | ".join(row) + " |" for row in table]
    lines.insert(1, "|---" + "|--:" * (len(table[0]) - 1) + "|")
    return "\n".join(lines)


def annotated(table: Table, *notes: str) -> str:
    paragraphs = [textwrap.fill(note, 120, break_on_hyphens=False) for note in notes if note]
    return "\n\n".join([markdown(table), *paragraphs])


def version(program: str) -> str:
    output = subprocess.check_output([program, "--version"], text=True)
    return str(re.findall(r"\d+\.\d+\.\d+|git:\w+", output)[0])


def describe_machine() -> str:
    models = re.findall(r"^model name\s*: (.*)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    model = models[0] if models else os.uname().machine
    return f"{len(os.sched_getaffinity(0))} cores ({model}), {memory_gib:.0f} GiB"


def render(report: Report, setup: Setup, command: str) -> str:
    """The table and its note, followed by how and when they were measured."""
    versions = ", ".join(f"{name} {version(program)}" for name, program in ({"Gyre": setup.gyre} | setup.peers).items())
    caption = f"*`{command}` on {datetime.datetime.now(datetime.UTC):%Y-%m-%d}: {versions}, {describe_machine()}.*"
    return annotated(report.table, report.note, caption)


def replace_block(page: Path, name: str, text: str) -> None:
    """Replaces the text between the two comments that carry this name."""
    begin = f"<!-- begin {name} -->\n"
    end = f"<!-- end {name} -->"
    before, found_begin, rest = page.read_text().partition(begin)
    _, found_end, after = rest.partition(end)
    if not (found_begin and found_end):
        raise SystemExit(f"{page} has no block named {name}")
    page.write_text(f"{before}{begin}\n{text}\n\n{end}{after}")
    print(f"Updated {page.relative_to(ROOT)}.\n", flush=True)
