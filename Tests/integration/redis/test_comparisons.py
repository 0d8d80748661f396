"""SET with IFEQ, and DELIFEQ, with clients on all nodes of a cluster that has more nodes than replicas."""

import functools

import pytest
from harness import together

ROUTES = {
    "alone": lambda client, *words: client(*words),
    "multi": lambda client, *words: client.multi(words, ["INCR", "transactions"])[0],
    "script": lambda client, *words: client("EVAL", "return redis.call(unpack(ARGV))", 1, words[1], *words),
}


@pytest.fixture(scope="module", params=["on", pytest.param("off", marks=pytest.mark.long)], ids=["strict", "available"])
def shared_nodes(module_cluster, request):
    nodes = module_cluster(5, prefix=request.param, strict_redis=request.param, partitions=16)
    yield nodes
    nodes.stop()


@pytest.fixture(params=[2, pytest.param(10, marks=pytest.mark.long)])
def rounds(request):
    """How often each client must succeed."""
    return request.param


@pytest.mark.parametrize("route", ROUTES)
def test_compare_and_set_loses_no_update(nodes, route, rounds):
    key = f"number-{route}"
    assert nodes[0].client()("SET", key, 0) == "OK"

    def add(node):
        client = node.client()
        written = []
        seen = "0"
        while len(written) < rounds:
            old = ROUTES[route](client, "SET", key, int(seen) + 1, "IFEQ", seen, "GET")
            if old == seen:
                written.append(int(seen) + 1)
            seen = old
        return written

    written = together(*(functools.partial(add, node) for node in nodes))
    assert sorted(number for numbers in written for number in numbers) == list(range(1, 5 * rounds + 1))


@pytest.mark.parametrize("route", ROUTES)
def test_only_the_holder_extends_and_releases_a_lock(nodes, route, rounds):
    lock = f"lock-{route}"
    run = ROUTES[route]

    def work(node):
        client = node.client()
        done = 0
        while done < rounds:
            token = f"{node.name}-{done}"
            if client("SET", lock, token, "NX", "PX", 600_000) is None:
                assert run(client, "DELIFEQ", lock, token) == 0
                continue
            assert client("INCR", f"{lock}-holders") == 1
            assert run(client, "SET", lock, token, "IFEQ", token, "PX", 600_000) == "OK"
            assert client("DECR", f"{lock}-holders") == 0
            assert run(client, "DELIFEQ", lock, token) == 1
            assert run(client, "DELIFEQ", lock, token) == 0
            done += 1

    together(*(functools.partial(work, node) for node in nodes))
    assert nodes[0].client()("EXISTS", lock) == 0
