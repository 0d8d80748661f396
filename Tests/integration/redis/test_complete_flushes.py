"""A flush deletes everything that was acknowledged before it began, or is refused."""

import threading

import pytest
from harness import served, together, until

DAY = 86_400
KEYS = [f"key:{number}" for number in range(60)]


def members(node):
    return node.json("status")["nodes"]


def wait_until_seen(nodes):
    """Waits until each running node knows which nodes are running, and reaches them."""
    running = {node.name for node in nodes.running}

    def sees(node):
        status = node.gyre("status", "--json", code=None)
        rows = status.json()["nodes"] if status.code == 0 else []
        return bool(rows) and all(bool(row["counters"]) == (row["state"] != "down") == (row["name"] in running) for row in rows)

    until(lambda: all(map(sees, nodes.running)), "the nodes agree on which of them are running")


def fill(node, keys):
    client = node.client()
    for key in keys:
        assert served(lambda key=key: client("SET", key, "old")) == "OK"


def restart(nodes, env):
    """Kills all nodes and starts them again, which gives each a new author ID."""
    nodes.kill()
    for node in nodes:
        node.configure(env=env)
    nodes.start(wait=False)
    wait_until_seen(nodes)


@pytest.mark.parametrize("restarts", [1, pytest.param(3, marks=pytest.mark.long)])
def test_flush_deletes_what_was_written_while_the_clocks_were_ahead(cluster, restarts):
    nodes = cluster(3, partitions=8, strict_redis="off")
    restart(nodes, cluster.clock_offset(DAY))
    fill(nodes[2], KEYS)
    for _ in range(restarts):
        restart(nodes, cluster.clock_offset(0))
    if restarts == 1:
        # The writer would still remember its previous author ID.
        nodes[2].stop()
    client = nodes[0].client(timeout=30)
    assert served(lambda: client("FLUSHALL")) == "OK"
    assert served(lambda: client("EXISTS", *KEYS)) == 0


@pytest.mark.parametrize("strict", ["on", "off"])
def test_flush_deletes_strings_that_a_client_keeps_changing(cluster, strict):
    nodes = cluster(3, partitions=8, strict_redis=strict)
    wait_until_seen(nodes)
    fill(nodes[0], KEYS)
    changed, flushed = threading.Event(), threading.Event()

    def change():
        client = nodes[1].client()
        while not flushed.is_set():
            client.pipeline([("APPEND", key, "+") for key in KEYS])
            changed.set()

    def flush():
        try:
            until(changed.is_set, "the strings are being changed")
            client = nodes[0].client(timeout=30)
            return served(lambda: client("FLUSHDB"))
        finally:
            flushed.set()

    assert together(flush, change)[0] == "OK"
    client = nodes[2].client()
    assert [value for value in served(lambda: client("MGET", *KEYS)) if value and "old" in value] == []


def test_clear_is_refused_until_the_hints_are_delivered(cluster):
    nodes = cluster(5, partitions=8, strict_redis="off")
    wait_until_seen(nodes)
    nodes[0].gyre("settings", "set", "pace=1%")
    for node in nodes[2:]:
        node.stop()
    wait_until_seen(nodes)
    fill(nodes[0], KEYS[:1])
    assert set(nodes[0].client().pipeline([("SET", number, "old") for number in range(400)])) == {"OK"}
    nodes.start(wait=False)
    wait_until_seen(nodes)

    refusal = nodes[0].gyre("bucket", "clear", "redis", "--timeout=300ms", "--json", code=None)
    assert refusal.code != 0 and not refusal.json()["may_have_happened"]
    nodes[0].gyre("settings", "set", "pace=1000%")
    until(lambda: nodes[0].gyre("bucket", "clear", "redis", code=None).code == 0, "the clear succeeds")
    until(lambda: not any(row["hints_pending"] for row in members(nodes[0])), "all hints are delivered")
    assert nodes[0].gyre("keys", "--bucket=redis").stdout == ""
