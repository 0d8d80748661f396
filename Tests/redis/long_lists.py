"""A backlog on three nodes, with several clients and faults at once.

usage: long_lists.py GYRE JOBS BYTES
"""

import contextlib
import itertools
import json
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from nodes import Error, Node, cluster, is_error, settle, together, until
from servers import redis_server

GYRE, JOBS, BYTES = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
PRODUCERS, BATCH = 4, 50
FLAGS = "--memory=256MiB", "--partitions=64"
BEGAN = time.monotonic()


def passed(what):
    print(f"ok: {what} ({time.monotonic() - BEGAN:.0f} s)", flush=True)


def gyre(node, *words, code=0):
    done = subprocess.run([GYRE, *map(str, words), f"--node=127.0.0.1:{node.ports['listen']}"], capture_output=True, text=True, check=False)
    assert done.returncode == code, (words, done.returncode, done.stdout[-400:], done.stderr[-400:])
    return done.stdout + done.stderr


def done(client, *words):
    """A refusal has no effect, so the command is sent again. An unknown outcome fails the test."""
    end = time.monotonic() + 30
    while is_error(reply := client(*words), "UNAVAILABLE") and time.monotonic() < end:
        time.sleep(0.05)
    assert not isinstance(reply, Error), reply
    return reply


def job(number):
    return (f"{number:09} " * (BYTES // 10 + 1))[:BYTES]


def numbers(jobs):
    found = [int(one[:9]) for one in jobs]
    assert jobs == [job(number) for number in found]
    return found


def contents(client, key):
    pages = (done(client, "LRANGE", key, start, start + 1999) for start in range(0, done(client, "LLEN", key), 2000))
    return [number for page in pages for number in numbers(page)]


def segments(node):
    return gyre(node, "keys", "--bucket=gyre:list-segments", "--timeout=30s").split()


def fill(nodes):
    def produce(own):
        client, wanted = nodes[own % 2].client(), range(own, JOBS, PRODUCERS)
        for start in range(0, len(wanted), BATCH):
            length = done(client, "RPUSH", "q", *map(job, wanted[start : start + BATCH]))
            if own == 0 and length > JOBS * 0.7:
                nodes[2].stop(signal.SIGKILL)

    together(*(partial(produce, own) for own in range(PRODUCERS)))
    nodes[2].stop(signal.SIGKILL)
    nodes[2].start()
    settle(GYRE, nodes)
    gyre(nodes[0], "repair", "--wait")
    found = contents(nodes[2].client(), "q")
    assert all([one for one in found if one % PRODUCERS == own] == list(range(own, JOBS, PRODUCERS)) for own in range(PRODUCERS))
    assert nodes[0].client().pipeline([["DBSIZE"], ["KEYS", "*"], ["LPOS", "q", job(found[-1])]]) == [1, ["q"], JOBS - 1]
    assert len(segments(nodes[0])) > 16
    largest = json.loads(gyre(nodes[0], "top", "--json", "--timeout=10s"))["largest"]
    assert [key["key"] for key in largest] == ["q"], largest
    assert all(1 < size / JOBS / BYTES < 1.1 for size in (largest[0]["bytes"], nodes[0].client()("MEMORY", "USAGE", "q")))
    return found


@contextlib.contextmanager
def turning(nodes):
    """Clients move jobs from the front to the back, so that segments come and go."""
    is_over = threading.Event()

    def turn(client):
        while not is_over.is_set():
            done(client, "EVAL", "return redis.call('RPUSH', KEYS[1], unpack(redis.call('LPOP', KEYS[1], 100)))", 1, "q")

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(turn, node.client()) for node in nodes[:2]]
        try:
            yield
        finally:
            is_over.set()
        for client in clients:
            client.result()


def assert_turned(found, order):
    start = order.index(found[0])
    assert found == order[start:] + order[:start]


def copies(nodes, home, order):
    with turning(nodes):
        for _ in range(2):
            assert "lacks" not in gyre(nodes[0], "backup", home / "backup")
        gyre(nodes[0], "export", home / "out.rdb")
    with redis_server("redis-server", loads=home / "out.rdb") as theirs:
        assert theirs("LLEN", "q") == JOBS
    with cluster(GYRE, home / "other", 1, "--replicas=1", *FLAGS) as (other,):
        client = other.client()
        gyre(other, "restore", home / "backup")
        gyre(other, "delete", "--bucket=gyre:list-segments", max(segments(other)))
        gyre(other, "restore", home / "backup")
        assert_turned(contents(client, "q"), order)
        assert "LRANGE" in gyre(other, "get", "--bucket=redis", "q", code=64)
        url = f"http://127.0.0.1:{other.ports['http']}/buckets/redis/keys/q"
        assert urllib.request.urlopen(urllib.request.Request(url, method="DELETE")).status == 204
        assert "compared: 1 equal" in gyre(other, "import", home / "out.rdb")
        assert_turned(contents(client, "q"), order)


def drain(nodes):
    def consume(client):
        taken = []
        while first := done(client, "BLPOP", "renamed", 0.1):
            taken += numbers([first[1], *(done(client, "LPOP", "renamed", BATCH) or [])])
        return taken

    assert done(nodes[0].client(), "RENAME", "q", "renamed") == "OK"
    nodes[0].stop(signal.SIGKILL)
    taken = together(*(partial(consume, node.client()) for node in nodes[1:] * 2))
    assert sorted(itertools.chain(*taken)) == list(range(JOBS))
    nodes[0].start()


def main():
    with tempfile.TemporaryDirectory() as folder, cluster(GYRE, folder, 3, *FLAGS) as nodes, contextlib.ExitStack() as stack:
        order = fill(nodes)
        passed("four producers fill a list while a node is killed")
        copies(nodes, Path(folder), order)
        passed("a backup and an export of a busy list come back whole")
        with turning(nodes):
            nodes.append(Node([GYRE, "serve", "--name=n4", f"--data={folder}/n4", f"--seed=127.0.0.1:{nodes[0].ports['listen']}", *FLAGS]))
            stack.callback(nodes[3].stop, signal.SIGKILL)
            settle(GYRE, nodes, seconds=600)
        assert_turned(contents(nodes[3].client(), "q"), order)
        passed("a node joins")
        drain(nodes)
        passed("six consumers get each job once while a node is down")
        peak = max(int(Path(f"/proc/{node.process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) for node in nodes) >> 10
        assert peak < 768, peak
        until(lambda: not any("/" in key for key in segments(nodes[1])), "the segments are deleted", 120)
        passed(f"the segments are deleted; a node took {peak} MiB at most")


main()
