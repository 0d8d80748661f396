"""Runs benchmarks on servers that it starts on this machine, which should be otherwise idle."""

import argparse
import resource
import shlex
import shutil
import sys
from pathlib import Path

from support import pages
from support.peers import PROGRAMS
from support.rig import ROOT
from support.workload import Setup, Workload
from workloads import WORKLOADS, admission, features, instructions, tail_latency

# These options do not change what is measured, so the command below a table omits them.
UNREPORTED_OPTIONS = {"workloads", "gyre", "peers", "baseline", "update", "slowest", "profiles"}


def make_parser() -> argparse.ArgumentParser:
    descriptions = {name: workload.description for name, workload in WORKLOADS.items()} | {"all": "every table of the manual"}
    parser = argparse.ArgumentParser(
        prog="Benchmarks/run",
        description=__doc__,
        epilog="workloads:\n" + "\n".join(f"  {name:22}{text}" for name, text in descriptions.items()),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("workloads", nargs="+", choices=descriptions, metavar="WORKLOAD", help="see the list below")
    parser.add_argument("--update", action="store_true", help="write the tables into the manual and the README")
    parser.add_argument("--gyre", type=Path, default=ROOT / ".build/release/gyre", help="a release build (default: .build/release/gyre)")
    parser.add_argument(
        "--peers", type=Path, default=ROOT / ".build/peers", metavar="DIR", help="the peers are in DIR/bin (default: .build/peers)"
    )
    parser.add_argument("--baseline", type=Path, metavar="GYRE", help="also measure this build, in applications, bulk-load and three-nodes")
    parser.add_argument("--cases", nargs="+", metavar="CASE", help="measure only these rows of features, instructions or limits")
    size = parser.add_argument_group("size (the defaults depend on the workload)")
    size.add_argument("--rounds", type=int, help="the number of rounds, where a measurement is repeated")
    size.add_argument("--seconds", type=float, help="the duration of a round")
    size.add_argument("--keys", type=int, help="the number of keys, or of members in the largest collection")
    admission.add_options(parser)
    features.add_options(parser)
    instructions.add_options(parser)
    tail_latency.add_options(parser)
    return parser


def require_program(path: Path, advice: str) -> str:
    program = shutil.which(path.absolute())
    if not program:
        raise SystemExit(f"cannot run {path}; {advice}")
    return program


def make_setup(workload: Workload, options: argparse.Namespace) -> Setup:
    advice = "install it as Benchmarks/README.md describes, or pass --peers"
    return Setup(
        gyre=require_program(options.gyre, "build it with cluster/build, or pass --gyre"),
        baseline=options.baseline and require_program(options.baseline, "check --baseline"),
        peers={name: require_program(options.peers / "bin" / PROGRAMS[name], advice) for name in workload.peers},
        rounds=options.rounds or workload.rounds,
        seconds=options.seconds or workload.seconds,
        keys=options.keys or workload.keys,
        options=options,
    )


def command_to_repeat(name: str, parser: argparse.ArgumentParser, options: argparse.Namespace) -> str:
    words = [parser.prog, name]
    for option, value in vars(options).items():
        if option not in UNREPORTED_OPTIONS and value != parser.get_default(option):
            values = value if isinstance(value, list) else [value]
            words += ["--" + option.replace("_", "-"), *map(str, values)]
    return shlex.join(words)


def main() -> None:
    parser = make_parser()
    options = parser.parse_args()
    if any(size is not None and size <= 0 for size in (options.rounds, options.seconds, options.keys, options.factor)):
        parser.error("--rounds, --seconds, --keys and --factor must be positive")
    published = [name for name, workload in WORKLOADS.items() if workload.is_published]
    names = [name for word in options.workloads for name in (published if word == "all" else [word])]
    setups = {name: make_setup(WORKLOADS[name], options) for name in names}
    # Every client needs a file descriptor.
    _, open_files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (open_files_max, open_files_max))

    failures = []
    for name, setup in setups.items():
        print(f"{name}: {WORKLOADS[name].description}\n", flush=True)
        report = WORKLOADS[name].measure(setup)
        text = pages.render(report, setup, command_to_repeat(name, parser, options))
        print(f"{text}\n", flush=True)
        if options.update and name in published:
            pages.replace_block(pages.PAGE, name, text)
            if report.summary:
                pages.replace_block(pages.README, name, pages.annotated(report.summary, report.note))
        if report.failure:
            failures.append(f"{name}: {report.failure}")
    if failures:
        sys.exit("\n".join(failures))


if __name__ == "__main__":
    main()
