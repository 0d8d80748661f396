"""Repeats all measurements of docs/reference/benchmarks.md and replaces the figures in that page. Run it on an idle machine."""

import argparse
import datetime
import os
import re
import subprocess
import textwrap
from pathlib import Path

from paired import Schedule
from rig import HERE, markdown
from sections import SECTIONS, Setup

PAGE = HERE.parent / "docs/reference/benchmarks.md"
DEFAULT_SCHEDULE = Schedule(rounds=5, seconds=2)


def version(program: str) -> str:
    output = subprocess.check_output([program, "--version"], text=True)
    return str(re.findall(r"\d+\.\d+\.\d+", output)[0])


def describe_machine() -> str:
    models = re.findall(r"^model name\s*: (.*)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    model = models[0] if models else os.uname().machine
    return f"The machine had {len(os.sched_getaffinity(0))} cores ({model}) and {memory_gib:.0f} GiB of memory."


def today() -> str:
    return f"{datetime.datetime.now(datetime.UTC):%Y-%m-%d}"


def describe_run(setup: Setup) -> str:
    return textwrap.fill(
        f"Unless stated otherwise, the figures come from one run of Gyre {version(setup.gyre)} and Valkey {version(setup.valkey)} on "
        f"{today()}, and each rate and latency is the median of {setup.schedule.rounds} rounds of {setup.schedule.seconds:g} s. "
        f"{describe_machine()}",
        width=120,
    )


def describe_separate_run(setup: Setup) -> str:
    schedule = setup.schedule
    options = "" if schedule == DEFAULT_SCHEDULE else f", with `--rounds {schedule.rounds} --seconds {schedule.seconds:g}`"
    return textwrap.fill(
        f"This table comes from a separate run of Gyre {version(setup.gyre)} on {today()}{options}. {describe_machine()}", width=120
    )


def replace_block(page: str, name: str, text: str) -> str:
    """Replaces what stands between the two comments that carry this name."""
    begin = f"<!-- begin {name} -->\n"
    end = f"<!-- end {name} -->"
    before, found_begin, rest = page.partition(begin)
    _, found_end, after = rest.partition(end)
    if not (found_begin and found_end):
        raise SystemExit(f"{PAGE} has no block named {name}")
    return f"{before}{begin}\n{text}\n\n{end}{after}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("valkey", help="path of valkey-server, or - if no selected table needs it")
    parser.add_argument("gyre", nargs="?", default=str(HERE.parent / ".build/release/gyre"), help="path of a release build of gyre")
    parser.add_argument("--rounds", type=int, default=DEFAULT_SCHEDULE.rounds, help="rounds of each workload (default: %(default)s)")
    parser.add_argument("--seconds", type=float, default=DEFAULT_SCHEDULE.seconds, help="duration of one round (default: %(default)s)")
    parser.add_argument("--only", choices=SECTIONS, action="append", help="print only this table, and leave the page unchanged")
    parser.add_argument("--update", action="store_true", help="with --only, also replace the selected tables in the page")
    parser.add_argument("--baseline", metavar="GYRE", help="also compare with this build, in the tables applications and three-nodes")
    options = parser.parse_args()
    setup = Setup(options.gyre, options.valkey, Schedule(options.rounds, options.seconds), options.baseline)
    blocks = {} if options.only else {"run": describe_run(setup)}
    for name in options.only or SECTIONS:
        blocks[name] = markdown(SECTIONS[name](setup))
        print(f"{name}\n\n{blocks[name]}\n", flush=True)
        if options.only:
            blocks[name] += f"\n\n{describe_separate_run(setup)}"
    if options.update or not options.only:
        page = PAGE.read_text()
        for name, text in blocks.items():
            page = replace_block(page, name, text)
        PAGE.write_text(page)
        print(f"Updated {PAGE}.")
        if "three-nodes" in blocks:
            print("README.md quotes the table three-nodes; update it too.")


if __name__ == "__main__":
    main()
