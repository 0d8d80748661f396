"""A job backlog in one list on three nodes, with several clients and faults at once."""

import contextlib
import itertools
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

import pytest
from harness import Error, is_error, together, until

PRODUCERS = 4
BATCH = 50
SETTINGS = {"memory": "256MiB", "partitions": 64}


@dataclass
class Jobs:
    """Jobs of `size` bytes each, numbered from 0 to `count` - 1."""

    count: int
    size: int

    def text(self, number):
        return (f"{number:09} " * (self.size // 10 + 1))[: self.size]

    def numbers(self, texts):
        found = [int(text[:9]) for text in texts]
        assert texts == [self.text(number) for number in found]
        return found


def gyre(node, *words, code=0):
    return node.gyre(*words, code=code, timeout=3600)


def done(client, *words):
    """A refusal has no effect, so the command is sent again. An unknown outcome fails the test."""
    end = time.monotonic() + 30
    while is_error(reply := client(*words), "UNAVAILABLE") and time.monotonic() < end:
        time.sleep(0.05)
    assert not isinstance(reply, Error), reply
    return reply


def contents(client, key, jobs):
    pages = (done(client, "LRANGE", key, start, start + 1999) for start in range(0, done(client, "LLEN", key), 2000))
    return [number for page in pages for number in jobs.numbers(page)]


def segments(node):
    return gyre(node, "keys", "--bucket=gyre:list-segments", "--timeout=30s").stdout.split()


def fill(nodes, jobs):
    def produce(own):
        client, wanted = nodes[own % 2].client(), range(own, jobs.count, PRODUCERS)
        for start in range(0, len(wanted), BATCH):
            length = done(client, "RPUSH", "q", *map(jobs.text, wanted[start : start + BATCH]))
            if own == 0 and length > jobs.count * 0.7:
                nodes[2].kill()

    together(*(partial(produce, own) for own in range(PRODUCERS)))
    nodes[2].kill()
    nodes[2].start()
    nodes.wait_until_healthy()
    gyre(nodes[0], "repair", "--wait")
    found = contents(nodes[2].client(), "q", jobs)
    assert all([one for one in found if one % PRODUCERS == own] == list(range(own, jobs.count, PRODUCERS)) for own in range(PRODUCERS))
    assert nodes[0].client().pipeline([["DBSIZE"], ["KEYS", "*"], ["LPOS", "q", jobs.text(found[-1])]]) == [1, ["q"], jobs.count - 1]
    assert len(segments(nodes[0])) > 16
    largest = gyre(nodes[0], "top", "--json", "--timeout=10s").json()["largest"]
    assert [key["key"] for key in largest] == ["q"], largest
    assert all(1 < size / jobs.count / jobs.size < 1.1 for size in (largest[0]["bytes"], nodes[0].client()("MEMORY", "USAGE", "q")))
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


def check_backup_and_export(cluster, nodes, jobs, order):
    backup = cluster.directory / "backup"
    export = cluster.directory / "out.rdb"
    with turning(nodes):
        for _ in range(2):
            assert "is missing" not in gyre(nodes[0], "backup", backup).output
        gyre(nodes[0], "export", export)

    redis = cluster.redis("--sanitize-dump-payload", "yes", start=False)
    shutil.copy(export, redis.data / "dump.rdb")
    redis.start()
    assert redis.client()("LLEN", "q") == jobs.count
    redis.kill()

    (other,) = cluster(1, **SETTINGS)
    client = other.client()
    gyre(other, "restore", backup)
    gyre(other, "delete", "--bucket=gyre:list-segments", max(segments(other)))
    gyre(other, "restore", backup)
    assert_turned(contents(client, "q", jobs), order)
    assert "LRANGE" in gyre(other, "get", "--bucket=redis", "q", code=64).output
    assert other.http("DELETE", "/buckets/redis/keys/q").status == 204
    assert "compared: 1 equal" in gyre(other, "import", export).output
    assert_turned(contents(client, "q", jobs), order)
    other.kill()


def drain(nodes, jobs):
    def consume(client):
        taken = []
        while first := done(client, "BLPOP", "renamed", 0.1):
            taken += jobs.numbers([first[1], *(done(client, "LPOP", "renamed", BATCH) or [])])
        return taken

    assert done(nodes[0].client(), "RENAME", "q", "renamed") == "OK"
    nodes[0].kill()
    taken = together(*(partial(consume, node.client()) for node in nodes[1:] * 2))
    assert sorted(itertools.chain(*taken)) == list(range(jobs.count))
    nodes[0].start()


@pytest.mark.parametrize(
    "jobs",
    [
        pytest.param(Jobs(16_000, 4_000), id="64MB"),
        pytest.param(Jobs(2_000_000, 540), id="1GiB", marks=[pytest.mark.long, pytest.mark.timeout(7200)]),
    ],
)
def test_backlog_survives_crashes_copies_and_a_join(cluster, jobs):
    nodes = cluster(3, **SETTINGS)
    order = fill(nodes, jobs)
    check_backup_and_export(cluster, nodes, jobs, order)
    with turning(nodes):
        nodes.add(wait=False)
        nodes.wait_until_healthy(600)
    assert_turned(contents(nodes[3].client(), "q", jobs), order)
    drain(nodes, jobs)
    assert max(node.memory_bytes("VmHWM") for node in nodes) < 768 << 20
    until(lambda: not any("/" in key for key in segments(nodes[1])), "the segments are deleted", 120, interval=0.5)


def test_list_grows_while_two_of_five_nodes_are_down(cluster):
    nodes = cluster(5, **SETTINGS)
    owners = {owner["name"] for owner in nodes[0].json("ring", "--bucket=redis", "q")["owners"]}
    for node in nodes:
        if node.name not in owners:
            node.kill()
    writer, reader, _ = (node.client() for node in nodes if node.name in owners)
    jobs = Jobs(2_000, 20_000)
    # The first push alone exceeds 32 MiB, and each of the others fills another segment.
    for start, end in itertools.pairwise([0, 1_700, 1_800, 1_900, jobs.count]):
        assert done(writer, "RPUSH", "q", *map(jobs.text, range(start, end))) == end
    for start in range(0, jobs.count, 200):
        assert jobs.numbers(done(reader, "LRANGE", "q", start, start + 199)) == list(range(start, start + 200))
