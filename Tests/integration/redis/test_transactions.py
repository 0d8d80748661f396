"""Transactions and scripts over several keys are atomic and isolated, with clients at each of three nodes."""

import collections
import random
import time
from functools import partial

import pytest
import redis
from concurrent_clients import repeating, tally
from harness import Error, is_error, together, until

KEYS_MAX = 131_072
MOVE = "redis.call('decrby', KEYS[1], 7) return redis.call('incrby', KEYS[2], 7)"


def total(values):
    assert isinstance(values, list), values
    return sum(int(value or 0) for value in values)


def test_exec_is_isolated_from_concurrent_writes(nodes):
    def collect(client):
        reply = client.multi(["GET", "hits"], ["DEL", "hits"], ["INCR", "flushes"])
        assert isinstance(reply, list), reply
        return reply[0]

    with (
        repeating([(node, lambda client: int(client("INCR", "hits"))) for node in nodes]) as hits,
        repeating([(node, collect) for node in nodes]) as collected,
    ):
        until(lambda: len(hits) >= 300 and len(collected) >= 100, "enough increments and transactions have overlapped")
    client = nodes[0].client()
    found = total([*collected, client("GET", "hits")])
    assert found == len(hits), f"{found} of {len(hits)} increments were collected"
    assert client("GET", "flushes") == str(len(collected))


def test_no_reader_sees_half_of_a_script(nodes):
    readers = [
        lambda client: ("MGET", client("MGET", "a", "b")),
        lambda client: ("EVAL_RO", client("EVAL_RO", "return {redis.call('get', KEYS[1]), redis.call('get', KEYS[2])}", 2, "a", "b")),
        lambda client: ("EXEC", client.multi(["GET", "a"], ["GET", "b"])),
    ]
    with (
        repeating([(node, lambda client: int(client("EVAL", MOVE, 2, "a", "b"))) for node in nodes]) as moves,
        repeating([(node, reader) for node in nodes for reader in readers]) as reads,
    ):
        until(lambda: len(moves) >= 100 and len(reads) >= 300, "enough scripts and reads have overlapped")
    halves = [way for way, values in reads if total(values)]
    assert not halves, f"another sum in {tally(halves)} of {tally([way for way, _ in reads])}"
    assert nodes[0].client()("MGET", "a", "b") == [str(-7 * len(moves)), str(7 * len(moves))]


def test_undeclared_keys_of_a_script_are_isolated(nodes):
    script = "redis.call('srem', ARGV[1], ARGV[2]) return redis.call('scard', ARGV[1])"
    clients, seen = [node.client() for node in nodes], []
    for key in (f"children:{number}" for number in range(20)):
        assert clients[0]("SADD", key, 0, 1, 2) == 3
        seen.append(together(*(partial(client, "EVAL", script, 1, f"child:{own}", key, own) for own, client in enumerate(clients))))
    wrong = [counts for counts in seen if set(counts) != {0, 1, 2}]
    assert not wrong, f"{len(wrong)} of {len(seen)} times not one after the other, such as {wrong[0]}"


def test_watch_notices_a_key_that_was_created_and_deleted(nodes):
    client = nodes[0].client()
    for number, node in enumerate(nodes):
        other, key = node.client(), f"fleeting:{number}"
        # The second time the key is missing because it was deleted.
        for _ in range(2):
            assert client("WATCH", key) == "OK"
            assert (other("SET", key, 1), other("DEL", key)) == ("OK", 1)
            assert client.multi(["SET", "unnoticed", 1]) is None, f"a change through node {number + 1} was not noticed"
        assert client("WATCH", key) == "OK"
        assert client.multi(["GET", "unnoticed"], ["SET", key, 1]) == [None, "OK"], "an earlier deletion is no change"


def test_listings_and_flushes_see_a_preceding_mset(nodes):
    clients = [node.client() for node in nodes]
    assert [client("SELECT", 5) for client in clients] == ["OK"] * 3
    writer = clients[0]
    for number, reader in enumerate(clients):
        keys = []
        for words in (["DBSIZE"], ["KEYS", "*"], ["FLUSHDB"]):
            new = [f"listed:{number}:{words[0]}:{index}" for index in range(10)]
            keys += new
            assert writer("MSET", *(word for key in new for word in (key, 1))) == "OK"
            reply = reader(*words)
            wanted = {"DBSIZE": len(keys), "KEYS": sorted(keys), "FLUSHDB": "OK"}[words[0]]
            assert (sorted(reply) if isinstance(reply, list) else reply) == wanted, (words, reply)
        assert writer("EXISTS", *keys) == 0, "keys have outlived the flush"


def assert_scripts_are_atomic_during(nodes, name, fault):
    """Clients push to two to seven lists each, and out of step, so that one fault of their node meets scripts at all stages."""
    script = "for _, key in ipairs(KEYS) do redis.call('rpush', key, 'x') end return 1"
    groups = [tuple(f"{name}:{number}:{index}" for index in range(2 + number % 6)) for number in range(24)]
    done, unsure = collections.Counter(), collections.Counter()

    def push(group, client):
        time.sleep(random.uniform(0, 0.01))
        try:
            reply = client("EVAL", script, len(group), *group)
        except OSError:
            reply = Error("UNKNOWN")
            time.sleep(0.05)
        done[group] += isinstance(reply, int)
        unsure[group] += is_error(reply, ("UNKNOWN", "TIMEOUT"))

    with repeating([(nodes[0], partial(push, group)) for group in groups]):
        until(lambda: all(done[group] >= 3 for group in groups), "all clients are served")
        fault()
    for node in nodes[1:]:
        values = read_locked(node, [key for group in groups for key in group])
        halves = [group for group in groups if len({values[key] for key in group}) > 1]
        assert not halves, f"half of a script stays in {len(halves)} of {len(groups)} groups"
        for group in groups:
            assert 0 <= values[group[0]] - done[group] <= unsure[group], (group, values[group[0]], done[group], unsure[group])
    return values


def read_locked(node, keys):
    """The lengths of the lists, as soon as no transaction has them any more."""
    script = "local all = {} for i, key in ipairs(KEYS) do all[i] = redis.call('llen', key) end return all"
    client, replies = node.client(), []

    def is_read():
        replies.append(client("EVAL", script, len(keys), *keys))
        return isinstance(replies[-1], list)

    until(is_read, "the keys are free", 20)
    return dict(zip(keys, replies[-1], strict=True))


def test_scripts_are_atomic_when_their_node_is_paused(nodes):
    def pause():
        with nodes[0].paused():
            time.sleep(2.2)

    assert_scripts_are_atomic_during(nodes, "paused", pause)
    nodes.wait_until_healthy()


def test_scripts_are_atomic_when_their_node_is_killed(nodes):
    values = assert_scripts_are_atomic_during(nodes, "killed", nodes[0].kill)
    nodes.start()
    assert read_locked(nodes[0], list(values)) == values, "the node has brought back what the others had dropped"


@pytest.mark.long
def test_transaction_can_have_the_maximum_number_of_keys(nodes):
    client, reader = nodes[0].client(), nodes[1].client()
    keys = [f"most:{number}" for number in range(KEYS_MAX)]
    assert client.pipeline([["WATCH", *keys[::2]], ["WATCH", *keys[1::2]]]) == ["OK", "OK"]
    assert (replies := tally(client.multi(*(["SET", key, "exec"] for key in keys)))) == {"OK": KEYS_MAX}, replies
    # Each unnamed key takes round trips of its own, so only a few are.
    script = "for _, keys in ipairs{KEYS, ARGV} do for _, k in ipairs(keys) do redis.call('append', k, ' script') end end"
    assert (reply := client("EVAL", script, 20_000, *keys[:20_010])) is None, reply
    assert (values := tally(reader("MGET", *keys))) == {"exec script": 20_010, "exec": KEYS_MAX - 20_010}, values
    assert client("MSET", *(word for key in keys for word in (key, "mset"))) == "OK"
    assert reader("DEL", *keys) == KEYS_MAX


def test_transaction_with_too_many_keys_is_refused_without_effect(nodes):
    client = nodes[0].client()
    keys = [f"more:{number}" for number in range(KEYS_MAX + 1)]
    assert client("SET", "more", 1) == "OK"
    replies = [
        client.multi(*[["INCR", keys[0]]] * (KEYS_MAX + 1)),
        client.multi(["DEL", "more", *keys[::2]], ["DEL", *keys[1::2]]),
        client("MSET", *(word for key in keys for word in (key, 1))),
        client("DEL", "more", *keys),
        client("MGET", *keys),
    ]
    for reply in replies:
        assert is_error(reply, ("TOOLARGE", "EXECABORT")), tally(reply)
    assert client("GET", "more") == "1"
    assert nodes[1].client()("KEYS", "more:*") == []
    assert nodes[1].client()("MSETNX", keys[0], 1, keys[-1], 1) == 1, "no lock is left"


@pytest.mark.parametrize(
    ("node_count", "key_count"),
    [(3, 20_000), *(pytest.param(count, 100_000, marks=pytest.mark.long) for count in (1, 3, 5))],
)
def test_default_pipeline_of_redis_py_is_atomic_and_fails_no_other_command(cluster, node_count, key_count):
    nodes = cluster(node_count)
    keys = [f"key:{number}" for number in range(key_count)]
    sample = keys[:: key_count // 20]
    pipeline = redis.Redis(nodes[0].host, nodes[0].ports["resp"], socket_timeout=120).pipeline()
    for key in keys:
        pipeline.set(key, 1)

    def pause(reply):
        time.sleep(0.02)
        return reply

    writes = [["INCR", keys[1]], ["SET", keys[2], 1], ["MSET", keys[3], 1, "other", 1], ["INCR", "free"]]
    with (
        repeating([(nodes[-1], lambda client: pause(client("MGET", *sample)))]) as snapshots,
        repeating([(nodes[-1], lambda client: pause(client.pipeline([["GET", key] for key in sample])))]) as sequences,
        repeating([(nodes[-1], lambda client, write=write: pause(client(*write))) for write in writes]) as written,
    ):
        assert tally(pipeline.execute()) == {True: key_count}
    assert not [reply for reply in written if is_error(reply)]
    assert not [values for values in snapshots if values not in ([None] * 20, ["1"] * 20)]
    assert not [values for values in sequences if values != [None] * values.count(None) + ["1"] * values.count("1")]
    assert nodes[-1].client()("DBSIZE") == key_count + 2
