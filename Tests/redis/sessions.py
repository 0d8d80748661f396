"""Keeps sessions as an application does, and watches what the nodes need for them: nothing may grow once the first ones have gone.

python3 sessions.py RATE LIFE SECONDS HOME PORT...

Sets RATE new keys a second that live LIFE seconds, for SECONDS. HOME/data has a folder and a process id for each node.
Prints a line every SECONDS/60, and fails if the last third of them slopes upwards.
"""

import pathlib
import statistics
import sys
import time

from nodes import Client

LOOKS = 60
# Between the halves of the last third. What swings, as merges of tables do, swings in both.
GROWTH = 1.15


def set_sessions(client, first, count, life):
    answers = client.pipeline([("SET", f"session:{number}", "x" * 100, "EX", life) for number in range(first, first + count)])
    assert answers == ["OK"] * count, f"SET was answered {set(answers)}"


def timed(client, *words):
    """How long the answer takes, in seconds, and the answer."""
    began = time.monotonic()
    answer = client(*words)
    return time.monotonic() - began, answer


def disk(home):
    return sum(file.stat().st_size for file in home.glob("data/*/store/*") if file.exists())


def memory(home):
    total = 0
    for file in home.glob("data/*.pid"):
        status = pathlib.Path(f"/proc/{file.read_text().strip()}/status").read_text()
        total += int(next(line.split()[1] for line in status.splitlines() if line.startswith("VmRSS")))
    return total * 1024


def main():
    rate, life, seconds = int(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3])
    home = pathlib.Path(sys.argv[4])
    clients = [Client(int(port)) for port in sys.argv[5:]]
    watcher = Client(int(sys.argv[5]))
    looks, sent, began = [], 0, time.monotonic()
    print("seconds   keys    disk MB  memory MB  DBSIZE ms    SCAN ms", flush=True)
    while (elapsed := time.monotonic() - began) < seconds:
        due = int(elapsed * rate)
        for client in clients:
            part = min(500, (due - sent) // len(clients))
            if part > 0:
                set_sessions(client, sent, part, life)
                sent += part
        if elapsed >= len(looks) * seconds / LOOKS:
            size, answer = timed(watcher, "DBSIZE")
            scan, _ = timed(watcher, "SCAN", 0, "COUNT", 1000)
            looks.append((disk(home) / 1e6, memory(home) / 1e6, size * 1e3, scan * 1e3))
            print(f"{elapsed:7.0f} {answer:>6}", *(f"{figure:10.1f}" for figure in looks[-1]), flush=True)
        time.sleep(0.01)
    if sent < 0.95 * rate * seconds:
        raise SystemExit(f"only {sent / seconds:.0f} sessions a second could be set")
    last = looks[len(looks) * 2 // 3 :]
    half = len(last) // 2
    failed = False
    for place, name in enumerate(("disk", "memory", "DBSIZE", "SCAN")):
        before = statistics.median(look[place] for look in last[:half])
        after = statistics.median(look[place] for look in last[half:])
        grows = after > before * GROWTH + 1
        failed |= grows
        print(f"{name}: {before:.1f}, then {after:.1f}{': it grows' if grows else ''}")
    raise SystemExit(failed)


main()
