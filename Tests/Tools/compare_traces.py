"""Compares the simulator's trace hashes of two builds on 300 fixed runs. Equal hashes show that a change kept the behavior.

usage: python3 Tests/Tools/compare_traces.py OLD_SIMULATOR NEW_SIMULATOR

The hashes of a binary are saved beside it, in BINARY.traces, and are reused until the binary changes.
"""

import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

SICKNESS = "slow-disk,hung-disk,slow-link,repeated-pause,absence"
# The options of each group of 15 runs.
GROUPS = [
    "--faults none",
    "--faults all",
    "--faults network",
    "--faults crash,power",
    "--faults clock,crash",
    "--faults disk,crash",
    "--faults membership",
    "--faults replicas,membership,network,crash,power,disk",
    "--faults upgrade",
    "--faults upgrade,network,crash,power",
    f"--faults {SICKNESS}",
    "--faults addresses",
    "--workload strict --faults all",
    "--workload strict --faults network,pause",
    "--workload strict --faults upgrade,membership,crash",
    f"--workload strict --faults {SICKNESS}",
    "--workload backup --faults all",
    "--workload backup --faults network,pause",
    "--regions 2 --faults all",
    "--regions 3 --faults upgrade,network,crash",
]
RUNS_PER_GROUP = 15


def runs():
    for seed in range(len(GROUPS) * RUNS_PER_GROUP):
        options = GROUPS[seed // RUNS_PER_GROUP]
        # The other groups choose their own clusters.
        nodes = f" --nodes {seed % 7 + 1}" if options.startswith("--faults") and "addresses" not in options else ""
        yield f"--seed {seed} --time 6s {options}{nodes}"


def simulate(binary, run):
    result = subprocess.run([binary, *run.split(), "--json"], capture_output=True, text=True, check=False)
    if result.returncode != 0:
        sys.exit(f"'{binary} {run}' exited with code {result.returncode}:\n{result.stdout[:1000]}{result.stderr[:1000]}")
    return json.loads(result.stdout)["trace_hash"]


def hashes(binary):
    saved = binary.with_name(f"{binary.name}.traces")
    if saved.exists() and saved.stat().st_mtime > binary.stat().st_mtime:
        found = json.loads(saved.read_text())
        if list(found) == list(runs()):
            return found
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        found = dict(zip(runs(), pool.map(lambda run: simulate(binary, run), runs()), strict=True))
    saved.write_text(json.dumps(found, indent=0))
    return found


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    old, new = (hashes(Path(name).absolute()) for name in sys.argv[1:])
    differing = [run for run in old if old[run] != new[run]]
    for run in differing:
        print(f"differs: gyre-simulate {run}")
    print(f"{len(old) - len(differing)} of {len(old)} traces are equal")
    sys.exit(1 if differing else 0)


if __name__ == "__main__":
    main()
