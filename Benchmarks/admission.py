"""The rate of successful transactions as the number of clients grows beyond what the processors can serve.

Exits with 1 unless the largest number of clients gets at least 0.7 of the best rate, and every error is OVERLOADED.
"""

import argparse
import contextlib
import resource
import subprocess
import sys
import time

from rig import Rig, markdown, resp_ports

SCRIPT = "EVAL redis.call('INCR',KEYS[1])~return~redis.call('INCR',KEYS[2]) 2 a:KEY b:KEY"
REQUIRED_RATIO = 0.7


def measure(rig: Rig, options: argparse.Namespace) -> bool:
    """Prints the table, and returns whether the requirement is met."""
    nodes = rig(options.nodes, binary=options.gyre)
    ports = resp_ports(nodes)

    def count_messages() -> float:
        # A node samples its metrics once a second, and counts the messages of both directions.
        time.sleep(1.2)
        return sum(node.metric("gyre_peer_messages_total") for node in nodes) / 2

    rig.load_allowing_errors(ports, options.commands, 2, options.keys, 16)
    table = [["Clients", "Successes/s", "OVERLOADED", "Other errors", "Longest wait (ms)", "Messages per success"]]
    results = []
    before = count_messages()
    for clients in sorted(options.clients):
        result = rig.load_allowing_errors(ports, options.commands, options.seconds, options.keys, clients)
        after = count_messages()
        messages = (after - before) / max(1, result.rate * options.seconds)
        before = after
        figures = [clients, result.rate, result.overloaded, result.errors - result.overloaded, result.longest, messages]
        table.append([f"{figure:,.0f}" for figure in figures])
        results.append(result)
    ratio = results[-1].rate / max(1, *(result.rate for result in results))
    print(markdown(table))
    print(f"\n{max(options.clients):,} clients get {ratio:.2f} of the best rate.")
    return ratio >= REQUIRED_RATIO and all(result.errors == result.overloaded for result in results)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gyre", help="the path of a release build")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--clients", type=int, nargs="+", default=[64, 256, 1000, 4000])
    parser.add_argument("--keys", type=int, default=100_000)
    parser.add_argument("--seconds", type=float, default=10)
    parser.add_argument("--commands", default=SCRIPT, help="in the syntax of load.c")
    parser.add_argument("--busy", type=int, default=2, help="the number of processes that compete for the processors")
    options = parser.parse_args()
    _, open_files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (open_files_max, open_files_max))
    with Rig() as rig, contextlib.ExitStack() as stack:
        for _ in range(options.busy):
            competitor = stack.enter_context(subprocess.Popen([sys.executable, "-c", "while True: pass"]))
            stack.callback(competitor.kill)
        is_met = measure(rig, options)
    sys.exit(0 if is_met else 1)


if __name__ == "__main__":
    main()
