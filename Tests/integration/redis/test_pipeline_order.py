"""The order and the cost of pipelined writes, on five nodes, so that the keys of a pipeline have different owners."""

import itertools
import socket
from functools import partial

import pytest
from concurrent_clients import repeating
from harness import until

AVAILABLE_DATABASE = 0
STRICT_DATABASE = 1
JOB_COUNT = 200


@pytest.fixture(scope="module")
def nodes(module_cluster):
    nodes = module_cluster(5, partitions=64)
    nodes[0].gyre("bucket", "set", f"redis:{STRICT_DATABASE}", "sloppy=off")
    for node in nodes:
        with node.client() as client:
            until(lambda client=client: client("INCR", "ready") in range(1, 1_000), "the node grants locks")
    return nodes


@pytest.mark.parametrize("database", [AVAILABLE_DATABASE, STRICT_DATABASE], ids=["available", "strict"])
def test_worker_finds_the_data_of_a_pipelined_job(nodes, database):
    producers = [node.client() for node in nodes]
    workers = [node.client() for node in nodes]
    assert {client("SELECT", database) for client in producers + workers} == {"OK"}
    missing = []
    for number in range(JOB_COUNT):
        job = f"job:{number}"
        queue = f"queue:{number % 7}"
        producer = producers[number % len(nodes)]
        worker = workers[(number + 1) % len(nodes)]
        worker.send([["BRPOP", queue, 30]])
        producer.send([["EXISTS", job], ["DEL", job], ["TTL", job], ["HSET", job, "a", 1], ["LPUSH", queue, job]])
        assert worker.reply() == [queue, job]
        if worker("HGET", job, "a") != "1":
            missing.append(job)
        assert [producer.reply() for _ in range(5)] == [0, 0, -2, 1, 1]
    assert not missing, f"{len(missing)} of {JOB_COUNT} jobs were popped before their data was written"


def test_pipelined_sets_and_gets_keep_their_order(nodes):
    """The writer sets the keys in order, and the reader reads them in reverse, so its values can only rise."""
    keys = [f"ordered:{number}" for number in range(8)]
    rounds = itertools.count(1)

    def run(commands, client):
        return client.pipeline([["SELECT", STRICT_DATABASE], *commands])[1:]

    def write(client):
        value = next(rounds)
        return run([["SET", key, value] for key in keys], client)

    read = partial(run, [["GET", key] for key in reversed(keys)])
    with repeating([(nodes[0], write)]) as writes, repeating([(node, read) for node in nodes[1:3]]) as reads:
        until(lambda: len(writes) >= 150 and len(reads) >= 150, "enough pipelines have overlapped")
    assert all(replies == ["OK"] * len(keys) for replies in writes)
    numbers = [[int(value or 0) for value in values] for values in reads]
    assert not [values for values in numbers if values != sorted(values)]


def test_waiting_writes_run_after_the_client_has_disconnected(nodes):
    keys = [f"left:{number}" for number in range(5)]
    with nodes[0].client() as client:
        client.send([["HSET", key, "a", 1] for key in keys])
        client.socket.shutdown(socket.SHUT_RDWR)
    observer = nodes[1].client()
    until(lambda: observer("EXISTS", *keys) == len(keys), "all writes have taken effect", 10)


def test_pipelined_scripts_of_a_new_connection_share_their_commits(nodes):
    """A node limits the commands that it reads ahead by the expected size of their replies. That must not keep the groups small."""
    script = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return redis.call('GET', KEYS[1])"
    keys = [f"shared:{number}" for number in range(9)]

    def commits():
        return sum(row["counters"]["transactions_committed"] for row in nodes[0].json("status")["nodes"])

    before = commits()
    assert nodes[0].client().pipeline([["EVAL", script, len(keys), *keys]] * 100) == [str(number) for number in range(1, 101)]
    # A group also ends after 100 ms, so a slow machine needs more than two.
    assert 0 < commits() - before <= 20
