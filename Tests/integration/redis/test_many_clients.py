"""The cost of a client or a key does not grow with the number of others.

Each test compares the node's processor time for two jobs of the same size, so it does not depend on the machine's speed.
"""

import resource

import pytest
from harness import until


@pytest.fixture
def node(cluster):
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    return cluster(1)[0]


def wait_for_info(client, line):
    until(lambda: line in client("INFO", "clients", "stats").split(), line)


def test_closing_tracking_clients_costs_no_more_than_their_reads(node):
    observer = node.client()
    keys = [f"key{number}" for number in range(20)]
    start = node.processor_seconds
    clients = [node.client() for _ in range(3000)]
    for client in clients:
        assert client.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON"], ["SUNION", *keys]])[1] == "OK"
    wait_for_info(observer, "tracking_total_items:60000")
    opened = node.processor_seconds
    for client in clients:
        client.close()
    wait_for_info(observer, "tracking_total_items:0")
    assert node.processor_seconds - opened < opened - start + 0.2


def test_blocked_clients_are_served_at_a_constant_cost(node):
    producer = node.client()
    clients = [node.client() for _ in range(3000)]

    def cost(group_size):
        seconds = 0
        for first in range(0, len(clients), group_size):
            group = clients[first : first + group_size]
            for client in group:
                client.send([["BLPOP", "jobs", "a", "b", "c", "d", "e", 0]])
            wait_for_info(producer, f"blocked_clients:{group_size}")
            start = node.processor_seconds
            assert producer("RPUSH", "jobs", *range(group_size)) == group_size
            assert {tuple(client.reply()) for client in group} == {("jobs", str(number)) for number in range(group_size)}
            seconds += node.processor_seconds - start
        return seconds

    assert cost(3000) < 3 * cost(100) + 0.2


def test_noloop_script_that_renews_and_reads_a_lock_is_told_only_of_other_writes(node):
    renew = "redis.call('GET', KEYS[1]); redis.call('PEXPIRE', KEYS[1], 60000); return redis.call('GET', KEYS[1])"
    holder = node.client()
    holder.raw("HELLO", 3)
    assert holder("CLIENT", "TRACKING", "ON", "OPTOUT", "NOLOOP") == "OK"
    assert holder("SET", "lock", "mine") == "OK"
    for _ in range(20):
        assert holder("EVAL", renew, 1, "lock") == "mine"
    assert node.client()("DEL", "lock") == 1
    assert holder.reply() == ["invalidate", ["lock"]]


def test_noloop_does_not_search_all_invalidations_for_each_key(node):
    # Every read evicts the previous key, whose invalidation waits for the reply to EXEC.
    assert node.client()("CONFIG", "SET", "tracking-table-max-keys", 1) == "OK"

    def cost(prefix, *options):
        keys = [f"{prefix}{number}" for number in range(4000)]
        client = node.client()
        client("HELLO", 3)
        assert client("CLIENT", "TRACKING", "ON", *options) == "OK"
        start = node.processor_seconds
        write = ["MSET", *(word for key in range(100) for word in (key, 1))]
        replies = client.multi(["MGET", *keys], *[write] * 500)
        assert replies[-1] == "OK", replies
        missing = set(keys)
        while len(missing) > 1:
            missing.difference_update(client.reply()[1] or keys)
        return node.processor_seconds - start

    assert cost("a", "NOLOOP") < 3 * cost("b") + 0.2
