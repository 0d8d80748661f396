"""Five strict nodes under a mixed load for an hour, with restarts, crashes, backups and repairs.

GYRE_SOAK_SECONDS selects another duration.
"""

import contextlib
import itertools
import os
import re
import signal
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from checked_load import CheckedLoad
from harness import is_error

SECONDS = int(os.environ.get("GYRE_SOAK_SECONDS", "3600"))
CYCLES = 12
COMMANDS_PER_SECOND = 200
SESSIONS_PER_SECOND = 10
# A crashed node must be detected, and its locks must expire.
RECOVERY_SECONDS = 10
# The allowed growth from the second third of the run to the last one. The first third fills the caches.
GROWTH_MAX = 1.25


def session(number):
    """Commands on new keys of all types, and their replies. The keys expire or are deleted."""
    text, fields, jobs, board, events = (f"session:{number}:{name}" for name in ["text", "fields", "jobs", "board", "events"])
    return [
        (["SET", text, "x" * 1_000, "EX", 60], "OK"),
        (["APPEND", text, "y"], 1_001),
        (["HSET", fields, "a", 1, "b", 2], 2),
        (["HINCRBY", fields, "a", 5], 6),
        (["EXPIRE", fields, 60], 1),
        (["RPUSH", jobs, "first", "second"], 2),
        (["BLPOP", jobs, 1], [jobs, "first"]),
        (["ZADD", board, 1, "ada", 2, "bob"], 2),
        (["ZRANGE", board, 0, -1], ["ada", "bob"]),
        (["XADD", events, "1-1", "a", 1], "1-1"),
        (["MULTI"], "OK"),
        (["DEL", jobs, board, events], "QUEUED"),
        (["HGET", fields, "a"], "QUEUED"),
        (["EXEC"], [3, "6"]),
    ]


def run_session(node, number):
    """Returns the first error, if there is one. A wrong reply fails the test, even during a fault."""
    with node.client() as client:
        for command, expected in session(number):
            reply = client(*command)
            if is_error(reply):
                return reply
            assert reply == expected, command[:2]
    path = f"/buckets/documents/keys/{number}"
    for method, body in [("PUT", str(number)), ("GET", None), ("DELETE", None)]:
        response = node.http(method, path, body=body)
        if response.status >= 500:
            return response.text
        assert response.status < 300 and (method != "GET" or response.text == str(number)), (method, response.text)
    return None


@contextlib.contextmanager
def sessions(nodes):
    """Runs sessions until the block ends. Yields a list of their start times, end times and errors."""
    outcomes = []
    stopped = threading.Event()

    def run():
        for number, node in enumerate(itertools.cycle(nodes)):
            began = time.monotonic()
            error = run_session(node, number)
            outcomes.append((began, time.monotonic(), error))
            if stopped.wait(began + 1 / SESSIONS_PER_SECOND - time.monotonic()):
                return

    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(run)
        try:
            yield outcomes
        finally:
            stopped.set()
        result.result()


def descriptor_count(node):
    """Omits the connections of Redis clients, because the load keeps every connection that it has ever needed."""
    with node.client() as client:
        connections = int(re.search(r"connected_clients:(\d+)", client("INFO", "clients"))[1])
        return len(os.listdir(f"/proc/{node.pid}/fd")) - connections


def resources(nodes):
    return {
        "memory MiB": sum(node.memory_bytes() for node in nodes) >> 20,
        "descriptors": sum(map(descriptor_count, nodes)),
    }


@pytest.mark.long
@pytest.mark.timeout(SECONDS + 1_800)
def test_a_mixed_load_loses_no_write_and_leaks_nothing(cluster):
    nodes = cluster(5, cache="32MiB")
    stable, restarted = list(nodes)[:3], list(nodes)[3:]
    nodes[0].gyre("bucket", "set", "documents", "sloppy=off")
    backups = cluster.directory / "backups"
    samples = []
    calm_periods = []
    with CheckedLoad(stable, COMMANDS_PER_SECOND) as load, sessions(stable) as outcomes:
        began = time.monotonic()
        for cycle in range(CYCLES):
            restarted[cycle % 2].restart(signal.SIGKILL if cycle % 3 == 0 else signal.SIGTERM)
            nodes.wait_until_healthy()
            time.sleep(RECOVERY_SECONDS)
            calm_since = time.monotonic()
            stable[0].gyre(*(["backup", backups, "--keep", 2] if cycle % 2 else ["repair"]))
            time.sleep(max(RECOVERY_SECONDS, began + (cycle + 1) * SECONDS / CYCLES - time.monotonic()))
            # A command that is sent just before the next fault may be affected by it.
            calm_periods.append((calm_since, time.monotonic() - 2))
            samples.append(resources(stable))
            print(f"  {time.monotonic() - began:.0f} s, {len(load.requests)} commands, {len(outcomes)} sessions, {samples[-1]}", flush=True)

    errors = sum(is_error(request.reply) for request in load.requests)
    print(f"  {errors} commands and {sum(error is not None for _, _, error in outcomes)} sessions failed")
    load.assert_writes_are_kept(restarted[0])
    load.assert_reads_are_current()
    stable[0].gyre("backup", backups, "--verify")
    for name in samples[0]:
        third = CYCLES // 3
        before, after = (statistics.median(sample[name] for sample in part) for part in [samples[third:-third], samples[-third:]])
        assert after <= before * GROWTH_MAX, f"{name} grew from {before} to {after}"
    for begin, end in calm_periods:
        load.assert_no_errors(begin, end)
        calm = [(started, ended, error) for started, ended, error in outcomes if begin <= started and ended < end]
        failures = [f"at {started - began:.0f} s, after {ended - started:.2f} s: {error}" for started, ended, error in calm if error]
        assert calm and not failures, failures
