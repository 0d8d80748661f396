"""DBSIZE on three nodes with many keys: at rest, under writes, after an expiry, with a node down, and after restarts.

DBSIZE_KEYS selects another number of keys.
"""

import os
import signal
import threading
import time

import pytest
from harness import encoded, served, together, until

KEYS = int(os.environ.get("DBSIZE_KEYS", "2000000"))
BATCH = 500


def fill(node, prefix, numbers, *rest, stop=None):
    client = node.client()
    head, tail = encoded(["SET", "#", "12345678", *rest]).split(b"$1\r\n#")
    done = 0
    for start in range(0, len(numbers), BATCH):
        keys = [b"%b:%d" % (prefix, number) for number in numbers[start : start + BATCH]]
        client.socket.sendall(b"".join(b"%b$%d\r\n%b%b" % (head, len(key), key, tail) for key in keys))
        assert [client.file.readline() for _ in keys] == [b"+OK\r\n"] * len(keys)
        done += len(keys)
        if stop and stop.is_set():
            break
    return done


def measure(what, node, least, most=None):
    client, times = node.client(), []
    for _ in range(10):
        began = time.monotonic()
        size = client("DBSIZE")
        times.append(time.monotonic() - began)
        assert least <= size <= (most or least), f"{what}: {size}, not {least}"
        time.sleep(0.05)
    print(f"{what:34} {size:>9} keys   median {sorted(times)[5] * 1000:6.1f} ms   longest {max(times) * 1000:6.1f} ms", flush=True)
    # The bound is the promise under test: DBSIZE does not scan the keys.
    assert max(times) <= 0.5, what


def restart(nodes, how):
    for node in nodes:
        node.stop(how)
    began = time.monotonic()
    for node in nodes:
        node.start()
    print(f"{len(nodes)} nodes have started after {how.name} in {time.monotonic() - began:.2f} s", flush=True)
    return began


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_dbsize_is_exact_and_fast_with_millions_of_keys(cluster):
    nodes = cluster(3)
    began = time.monotonic()
    together(*[lambda place=place: fill(nodes[place], b"key", range(place, KEYS, 3)) for place in range(3)])
    print(f"{KEYS / (time.monotonic() - began):.0f} SET a second", flush=True)
    measure("right after the writes", nodes[0], KEYS)

    stop, added = threading.Event(), []
    writer = threading.Thread(target=lambda: added.append(fill(nodes[1], b"more", range(10 * KEYS), stop=stop)))
    writer.start()
    try:
        measure("while keys are added", nodes[0], KEYS, 11 * KEYS)
    finally:
        stop.set()
        writer.join()
    count = KEYS + added[0]

    fill(nodes[0], b"brief", range(KEYS // 10), "PX", 2000)
    time.sleep(2)
    measure("a tenth more has expired", nodes[1], count)
    began = time.monotonic()
    print(nodes[0].gyre("usage").stdout, end="")
    print(f"gyre usage took {time.monotonic() - began:.2f} s")

    restart(nodes, signal.SIGTERM)
    nodes.wait_until_healthy()
    measure("after a restart of all", nodes[2], count)
    nodes[2].kill()
    measure("with a node down", nodes[0], count)
    nodes[2].start()
    served(lambda: nodes[2].client()("GET", "key:0"))
    measure("at a node that has crashed", nodes[2], count)

    for place, node in enumerate(nodes):
        assert node.client()("SET", "key:0", place) == "OK"
    began = restart(nodes, signal.SIGKILL)
    clients = [node.client() for node in nodes]
    until(lambda: all("db0:" in client("INFO", "keyspace") for client in clients), "all have counted", 600)
    print(f"all have counted anew after {time.monotonic() - began:.1f} s")
    measure("after a crash of all", nodes[0], count)
