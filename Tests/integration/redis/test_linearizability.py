"""In a strict database, a write that got no reply never reappears underneath later, acknowledged writes."""

import functools
import socket
import time

import pytest
from harness import is_error, served, together, until

MEGABYTE = 1_000_000
ENTRY_BYTES = 50_000
SELL = "if tonumber(redis.call('GET', KEYS[1])) > 0 then return redis.call('DECR', KEYS[1]) end"


def wait_until_strict(nodes):
    until(lambda: all(node.json("bucket", "show", "redis")["strict"] == "in_force" for node in nodes), "database 0 is strict")


@pytest.fixture(scope="module", params=[False, pytest.param(True, marks=pytest.mark.long)], ids=["short", "long"])
def is_long(request):
    return request.param


@pytest.fixture(scope="module")
def three_nodes(module_cluster, is_long):
    """Three nodes with the default settings, and the socket that controls the syncs of n1. Each test size has its own cluster."""
    disk, node_end = socket.socketpair()
    disk.settimeout(60)
    with disk, node_end:
        nodes = module_cluster(3, start=False)
        descriptor = node_end.fileno()
        nodes[0].configure(env=module_cluster.preload("held_sync") | {"TEST_DISK": descriptor}, pass_fds=[descriptor])
        nodes.start()
        wait_until_strict(nodes)
        yield nodes, disk
        nodes.kill()


def watch_transfer(client, source, target):
    """Watches and reads the accounts, and returns the transaction that moves 10 between two of them."""
    assert served(lambda: client("WATCH", "accounts")) == "OK"
    balances = served(lambda: client("HMGET", "accounts", source, target))
    return [["MULTI"], ["HSET", "accounts", source, int(balances[0]) - 10, target, int(balances[1]) + 10], ["EXEC"]]


def kill_during_sync(node, disk, requests):
    """Kills the node when it has written the requests to its files, but before it has synced and replicated them.

    Each request is a client and its commands. The preloaded library reports on `disk` that it holds a sync.
    """
    with node.client() as first, node.client() as second:
        # While this sync is held, the following writes are collected into one commit.
        first.send([["SET", "first", "held"]])
        assert disk.recv(1)
        for client, commands in requests:
            client.send(commands)
        second.send([["SET", "second", "held"]])
        time.sleep(0.3)
        disk.send(bytes([0]))
        assert disk.recv(1)
        node.kill()


def sent_bytes(nodes):
    # A node samples its metrics once a second.
    time.sleep(1.2)
    return sum(node.metric("gyre_sent_bytes_total") for node in nodes)


def test_writes_of_a_killed_node_do_not_reappear(three_nodes, is_long):
    nodes, disk = three_nodes
    stream_bytes = (24 if is_long else 2) * MEGABYTE
    before = nodes[0].client()
    assert served(lambda: before("INCRBY", "stock", 2)) == 2
    # This also starts the process that runs scripts, which would otherwise delay the unanswered sale.
    assert before("EVAL", SELL, 1, "stock") == 1
    assert before("HSET", "accounts", "a", 100, "b", 100, "c", 100) == 3
    assert before("SET", "session", "old") == "OK"
    entry_count = stream_bytes // ENTRY_BYTES
    for _ in range(entry_count):
        assert not is_error(before("XADD", "events", "*", "data", "x" * ENTRY_BYTES))
    unanswered = [
        (nodes[0].client(), [["EVAL", SELL, 1, "stock"]]),
        (before, watch_transfer(before, "a", "b")),
        (nodes[0].client(), [["SET", "session", "new", "XX"]]),
        (nodes[0].client(), [["XADD", "events", "*", "data", "unanswered"]]),
    ]
    kill_during_sync(nodes[0], disk, unanswered)

    after = nodes[1].client()
    assert served(lambda: after("EVAL", SELL, 1, "stock")) == 0
    assert served(lambda: after.pipeline(watch_transfer(after, "b", "c"))[-1]) == [0]
    assert served(lambda: after("DEL", "session")) == 1
    assert not is_error(served(lambda: after("XADD", "events", "*", "data", "acknowledged")))

    nodes[0].configure(env={}, pass_fds=[])
    nodes.start()
    nodes[1].gyre("repair")
    clients = [node.client() for node in nodes]
    reads = [["GET", "stock"], ["HMGET", "accounts", "a", "b", "c"], ["GET", "session"], ["XLEN", "events"]]
    for client in clients:
        assert client.pipeline(reads) == ["0", ["100", "90", "110"], None, entry_count + 1]

    # Healing sends the whole stream, and a large one may still be on its way when the repair returns.
    if is_long:
        until(lambda: abs(sent_bytes(nodes) - sent_bytes(nodes)) < MEGABYTE, "the nodes have stopped sending the stream")
    start = sent_bytes(nodes)
    for client in clients * 2:
        assert not is_error(served(functools.partial(client, "XADD", "events", "*", "data", "later")))
    assert sent_bytes(nodes) - start < stream_bytes / 2


def test_clients_of_one_hot_key_get_no_error(three_nodes, is_long):
    nodes, _ = three_nodes
    rounds = 500 if is_long else 15
    # A node that has just started refuses locks for a moment.
    for node in nodes:
        assert not is_error(served(functools.partial(node.client(), "INCR", "started")))

    def set_and_get(number):
        with nodes[number % 3].client() as client:
            return [client(*command) for count in range(rounds) for command in (["SET", "hot", f"{number}-{count}"], ["GET", "hot"])]

    conversations = together(*[functools.partial(set_and_get, number) for number in range(64)])
    assert [reply for replies in conversations for reply in replies if is_error(reply)] == []
    for number, replies in enumerate(conversations):
        for count, value in enumerate(replies[1::2]):
            writer, written = map(int, value.split("-"))
            assert writer != number or written == count, "a client read a value that it had already replaced"


def test_set_that_was_forwarded_to_a_paused_node_replaces_no_later_write(cluster):
    nodes = cluster(5)
    wait_until_strict(nodes)
    # The SETs of one pipeline would run as a transaction, which is not forwarded.
    clients = {f"key{number}": nodes[0].client() for number in range(100)}
    keys = list(clients)

    def set_all(value):
        return together(*(lambda key=key: clients[key]("SET", key, value) for key in keys))

    until(lambda: set(set_all("initial")) == {"OK"}, "the nodes accept writes")
    with nodes[4].paused():
        assert any(is_error(reply, "UNKNOWN") for reply in set_all("unanswered")), "no SET was forwarded to the paused node"
        until(lambda: set(set_all("unanswered")) == {"OK"}, "the nodes avoid the paused one")
        assert set(set_all("latest")) == {"OK"}

    nodes.wait_until_healthy()
    nodes[0].gyre("repair")
    for node in nodes:
        assert set(node.client().pipeline([["GET", key] for key in keys])) == {"latest"}
