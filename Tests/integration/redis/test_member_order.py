"""Compares the order in which a node and a real redis-server list the members of small collections."""

import random

import pytest

SET_COMMANDS = [
    "SMEMBERS K", "SSCAN K 0", "SSCAN K 0 MATCH *1* COUNT 1", "SINTER K K", "SUNION K none", "SDIFF K none", "SRANDMEMBER K 1000",
    "SORT K BY nosort", "SORT K BY nosort DESC LIMIT 1 3",
]  # fmt: skip
SCRIPT = "return redis.call(unpack(ARGV))"


def assert_same_order(clients, key, commands):
    for command in commands:
        words = [key if word == "K" else word for word in command.split()]
        for route in words, ["EVAL", SCRIPT, 1, key, *words]:
            ours, theirs = (client(*route) for client in clients)
            assert ours == theirs, route
        ours, theirs = (client.multi(words) for client in clients)
        assert ours == theirs, ["MULTI", words]


@pytest.mark.parametrize("size", [4, 129, 512])
def test_integer_sets_are_in_numeric_order(nodes, redis_server, size):
    key = f"integers{size}"
    members = [2**63 - 1, -(2**63), *random.Random(size).sample(range(-5_000, 5_000), size - 2)]
    for writer in nodes[0].client(), redis_server.client():
        assert writer("SADD", key, *members) == size
    clients = [nodes[1].client(), redis_server.client()]
    assert_same_order(clients, key, SET_COMMANDS)
    assert clients[0]("SPOP", key, size) == [str(member) for member in sorted(members)]


def test_a_larger_integer_set_is_scanned_in_pages(nodes):
    client = nodes[0].client()
    assert client("SADD", "many", *range(513)) == 513
    assert client("SSCAN", "many", 0)[0] != "0"


@pytest.mark.parametrize("size", [3, 128])
def test_small_sorted_sets_are_scanned_by_score(nodes, redis_server, size):
    key = f"scores{size}"
    generator = random.Random(size)
    pairs = [word for number in range(size) for word in (generator.randrange(-40, 40) / 2, f"{number:064}")]
    for writer in nodes[0].client(), redis_server.client():
        assert writer("ZADD", key, *pairs) == size
    commands = ["ZSCAN K 0", "ZSCAN K 0 MATCH *1 COUNT 1", "ZRANDMEMBER K 128 WITHSCORES"]
    assert_same_order([nodes[1].client(), redis_server.client()], key, commands)
