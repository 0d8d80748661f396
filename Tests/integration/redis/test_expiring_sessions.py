"""Stores short-lived sessions at a steady rate, and checks that disk use, memory and listing times stop growing.

Expired values are removed after a twelfth of the default delay, so that a quarter of an hour shows what three hours would.
GYRE_SESSIONS_SECONDS and GYRE_SESSIONS_DELAY select other durations, such as 10800 and 2m.
"""

import contextlib
import os
import statistics
import time

import pytest

SESSIONS_PER_SECOND = 2_000
TTL_SECONDS = 10
SECONDS = int(os.environ.get("GYRE_SESSIONS_SECONDS", "900"))
SAMPLES = 60
# The allowed growth from the second sixth of the run to the last sixth. A figure that is proportional to the number of sessions
# written grows by a factor of 3.7. Disk use and listing times can rise by half for several minutes while the machine is slow.
GROWTH = {"disk": 2, "memory": 1.15, "DBSIZE": 2, "SCAN": 2}


def set_sessions(client, first, count, life):
    answers = client.pipeline([("SET", f"session:{number}", "x" * 100, "EX", life) for number in range(first, first + count)])
    assert answers == ["OK"] * count, f"SET was answered {set(answers)}"


def timed(client, *words):
    """How long the answer takes, in seconds, and the answer."""
    began = time.monotonic()
    answer = client(*words)
    return time.monotonic() - began, answer


def disk(nodes):
    total = 0
    for file in nodes.directory.glob("*/store/*"):
        # A compaction can delete the file in the meantime.
        with contextlib.suppress(FileNotFoundError):
            total += file.stat().st_size
    return total


@pytest.mark.long
@pytest.mark.timeout(SECONDS + 600)
def test_expiring_sessions_use_bounded_resources(cluster):
    # The default cache depends on the machine's memory, and can take longer than this test to fill.
    nodes = cluster(3, cache="128MiB", expiry_delay=os.environ.get("GYRE_SESSIONS_DELAY", "10s"))
    clients = [node.client() for node in nodes]
    watcher = nodes[0].client()
    samples, sent, began = [], 0, time.monotonic()
    print("seconds   keys    disk MB  memory MB  DBSIZE ms    SCAN ms", flush=True)
    while (elapsed := time.monotonic() - began) < SECONDS:
        due = int(elapsed * SESSIONS_PER_SECOND)
        for client in clients:
            part = min(500, (due - sent) // len(clients))
            if part > 0:
                set_sessions(client, sent, part, TTL_SECONDS)
                sent += part
        if elapsed >= len(samples) * SECONDS / SAMPLES:
            size, answer = timed(watcher, "DBSIZE")
            scan, _ = timed(watcher, "SCAN", 0, "COUNT", 1000)
            samples.append((disk(nodes) / 1e6, sum(node.memory_bytes() for node in nodes) / 1e6, size * 1e3, scan * 1e3))
            print(f"{elapsed:7.0f} {answer:>6}", *(f"{figure:10.1f}" for figure in samples[-1]), flush=True)
        time.sleep(0.01)
    assert sent >= 0.95 * SESSIONS_PER_SECOND * SECONDS, f"only {sent / SECONDS:.0f} sessions a second could be set"
    sixth = len(samples) // 6
    growing = []
    for place, (name, growth) in enumerate(GROWTH.items()):
        before = statistics.median(sample[place] for sample in samples[sixth : 2 * sixth])
        after = statistics.median(sample[place] for sample in samples[-sixth:])
        print(f"{name}: {before:.1f}, then {after:.1f}")
        if after > before * growth + 1:
            growing.append(name)
    assert not growing
