"""Sets keys through several nodes and flushes them while others are being set: no new key may be lost, and no old one left.

python3 flush.py KEYS PORT...

Prints the keys a second that clients set and that a FLUSHDB deleted meanwhile.
"""

import sys
import threading
import time

from nodes import Client

BATCH = 128
CLIENTS = 6


def set_all(client, keys):
    answers = client.pipeline([("SET", key, "12345678") for key in keys])
    assert answers == ["OK"] * len(keys), f"SET was answered {set(answers)}"


def present(client, keys):
    """How many of the keys are there."""
    parts = (keys[start : start + BATCH] for start in range(0, len(keys), BATCH))
    return sum(sum(client.pipeline([("EXISTS", key) for key in part])) for part in parts)


def in_parallel(work):
    """Runs `work(number)` for every client at the same time; a failure of one is the end."""
    failures = []

    def run(number):
        try:
            work(number)
        except (OSError, AssertionError) as failure:
            failures.append(failure)

    threads = [threading.Thread(target=run, args=(number,)) for number in range(CLIENTS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if failures:
        raise failures[0]


def fill(ports, prefix, count):
    """Sets `count` keys, and returns them with the keys a second."""
    keys = [b"%b:%d" % (prefix, number) for number in range(count)]

    def work(number):
        client = Client(ports[number % len(ports)])
        own = keys[number::CLIENTS]
        for start in range(0, len(own), BATCH):
            set_all(client, own[start : start + BATCH])

    began = time.monotonic()
    in_parallel(work)
    return keys, count / (time.monotonic() - began)


def flush(ports, keys, word):
    """Flushes while clients set new keys. Returns the keys a second that went and that were set, and the new keys that must be there."""
    done = threading.Event()
    took = []
    written = [0] * CLIENTS
    client = Client(ports[0])
    began = time.monotonic()
    sample = keys[:BATCH]
    due = []

    def end():
        answer = client("FLUSHDB", word)
        if answer != "OK":
            print("FLUSHDB was answered", answer)
        took.append(time.monotonic() - began)
        done.set()

    def work(number):
        own = Client(ports[number % len(ports)])
        batch, has_begun = 0, False
        while not done.is_set():
            # Once an old key is gone, every node has heard what the flush deletes.
            has_begun = has_begun or present(own, sample) < len(sample)
            part = [b"%b:%d:%d:%d" % (word.encode(), number, batch, index) for index in range(BATCH)]
            set_all(own, part)
            written[number] += len(part)
            if has_begun:
                due.extend(part)
            batch += 1

    threading.Thread(target=end).start()
    in_parallel(work)
    return len(keys) / took[0], sum(written) / took[0], due


def main():
    count, ports = int(sys.argv[1]), [int(port) for port in sys.argv[2:]]
    for word in ("SYNC", "ASYNC"):
        keys, set_rate = fill(ports, b"old", count)
        flush_rate, beside, due = flush(ports, keys, word)
        client = Client(ports[-1])
        left, there = present(client, keys), present(client, due)
        if word == "SYNC":
            print(f"set {set_rate:.0f} keys/s; then flushed {flush_rate:.0f} and set {beside:.0f} keys/s at the same time")
        print(f"{word}: {left} old keys left, {there} of {len(due)} new keys there")
        if left or there != len(due):
            raise SystemExit(1)
        assert client("FLUSHALL") == "OK" and client("DBSIZE") == 0


main()
