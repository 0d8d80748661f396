"""Loading keys through one connection with `valkey-cli --pipe`."""

import subprocess
import time
from functools import partial
from pathlib import Path

from support.paired import Cost, System, median_of, print_against_baseline, rate_ratio, sample
from support.rig import Rig
from support.workload import Report, Setup, rounded

from .throughput import start_three_node_systems

VALUE = "x" * 100


def set_command(key: str) -> str:
    words = ["SET", key, VALUE]
    return f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)


def load(system: System, commands: bytes, setup: Setup) -> Cost:
    client = Path(setup.peers["Valkey"]).with_name("valkey-cli")
    cpu_before = system.cpu_seconds()
    began = time.monotonic()
    output = subprocess.check_output([client, "-h", "127.0.0.1", "-p", str(system.ports[0]), "--pipe"], input=commands)
    seconds = time.monotonic() - began
    assert f"errors: 0, replies: {setup.keys}" in output.decode(), output
    return Cost(setup.keys / seconds, (system.cpu_seconds() - cpu_before) / setup.keys * 1e6)


def measure(setup: Setup) -> Report:
    commands = "".join(set_command(f"s:{number:012}") for number in range(setup.keys)).encode()
    with Rig() as rig:
        systems = start_three_node_systems(rig, setup)
        measurements = [partial(load, system, commands, setup) for system in systems.values()]
        rounds = dict(zip(systems, sample(measurements, setup.rounds), strict=True))
    costs = {name: Cost(*median_of(figures)) for name, figures in rounds.items()}
    if baseline := costs.pop("Baseline", None):
        print_against_baseline("`valkey-cli --pipe`", costs["Gyre"], baseline)
    rows = [[name, rounded(cost.per_second), rounded(cost.cpu_microseconds)] for name, cost in costs.items()]
    note = f"The rate ratio is {rate_ratio(rounds['Gyre'], rounds['Valkey'])}. Valkey does not wait for its replicas here."
    return Report([["System", "Rate (keys/s)", "Server CPU (µs)"], *rows], note)
