"""Flushes a database while clients write to it through all nodes."""

import threading
import time
from functools import partial

import pytest
from harness import together

BATCH = 128
CLIENTS = 6


def batches(keys):
    return [keys[start : start + BATCH] for start in range(0, len(keys), BATCH)]


def set_all(client, keys):
    for batch in batches(keys):
        assert client.pipeline([("SET", key, "12345678") for key in batch]) == ["OK"] * len(batch)


def count_present(client, keys):
    return sum(sum(client.pipeline([("EXISTS", key) for key in batch])) for batch in batches(keys))


@pytest.mark.parametrize("count", [3_000, pytest.param(100_000, marks=pytest.mark.long)])
@pytest.mark.parametrize("mode", ["SYNC", "ASYNC"])
def test_flush_deletes_all_old_keys_and_no_new_ones(nodes, mode, count):
    writers = [nodes[number % len(nodes)].client() for number in range(CLIENTS)]
    old_keys = [f"old:{number}" for number in range(count)]
    began = time.monotonic()
    together(*(partial(set_all, writer, old_keys[number::CLIENTS]) for number, writer in enumerate(writers)))
    print(f"set {count / (time.monotonic() - began):.0f} keys/s")

    flushed = threading.Event()
    must_survive = []

    def flush():
        try:
            began = time.monotonic()
            assert nodes[0].client(timeout=300)("FLUSHDB", mode) == "OK"
            return time.monotonic() - began
        finally:
            flushed.set()

    def write(number):
        written = 0
        flush_has_begun = False
        while not flushed.is_set():
            # Once an old key is gone, every node knows which writes the flush deletes.
            flush_has_begun = flush_has_begun or count_present(writers[number], old_keys[:BATCH]) < BATCH
            keys = [f"new:{number}:{written + index}" for index in range(BATCH)]
            set_all(writers[number], keys)
            written += BATCH
            if flush_has_begun:
                must_survive.extend(keys)
        return written

    seconds, *written = together(flush, *(partial(write, number) for number in range(CLIENTS)))
    print(f"flushed {count / seconds:.0f} keys/s and set {sum(written) / seconds:.0f} keys/s at the same time")
    client = nodes[-1].client()
    assert count_present(client, old_keys) == 0
    assert count_present(client, must_survive) == len(must_survive)
    assert client("FLUSHALL") == "OK"
    assert client("DBSIZE") == 0
