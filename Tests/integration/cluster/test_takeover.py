"""An empty node takes the position of a dead one, which may return."""

import json

import pytest
from harness import is_error, until

KEYS = [f"key:{number}" for number in range(100)]


def start(cluster, count, **options):
    nodes = cluster(count, partitions=16, **options)
    until(lambda: all(node.json("bucket", "show", "redis")["strict"] == "in_force" for node in nodes), "the keys are strict")
    assert set(nodes[0].client().pipeline([["SET", key, "old"] for key in KEYS])) == {"OK"}
    return nodes


def members(node):
    return {member["name"]: member for member in node.json("status")["nodes"]}


def stop(nodes, *stopped):
    for node in stopped:
        node.stop()
    until(lambda: all(members(one)[node.name]["state"] == "down" for node in stopped for one in nodes.running), "the nodes are down")


def replaced_id(node):
    return json.loads((node.data / "identity.json").read_text()).get("replaces")


def owners(node, key):
    return [owner["name"] for owner in node.json("explain", "--bucket=redis", key)["owners"]]


def read(node, key):
    """Repeats a read while its owners are not ready."""
    client = node.client()
    return until(lambda: not is_error(value := client("GET", key)) and [value], f"{key} can be read")[0]


def test_no_strict_write_is_lost_when_the_old_node_returns_during_the_rebuild(cluster):
    nodes = start(cluster, 5)
    by_name = {node.name: node for node in nodes}
    key = KEYS[0]
    first, second, old = (by_name[name] for name in owners(nodes[0], key))
    blocker, _ = (node for node in nodes if node not in (first, second, old))
    owned = members(first)[old.name]["keys"]

    # The rebuild cannot end while the blocker is down, but it copies the partition of the key.
    new = nodes.add(hold=True, wait=False)
    until(lambda: new.http("GET", "/readyz").status == 200 and all(new.name in members(node) for node in nodes), "it is a member")
    stop(nodes, old, blocker)
    new.gyre("replace", old.name, "--with", new.name)
    until(lambda: members(first)[new.name]["keys"] >= owned, "the new node has the keys")
    stop(nodes, second)
    reply = first.client()("SET", key, "new")

    first.stop()
    old.start()
    until(lambda: not replaced_id(new), "the position is given back")
    new.stop()
    second.start()
    # Only the stopped nodes have the write, so it must not have been acknowledged.
    assert read(old, key) == "old"
    assert is_error(reply)


def waits(node, reason):
    until(lambda: any(f"{node.name} is joining" in text and reason in text for text in node.json("status")["problems"]), reason)
    assert not replaced_id(node)


def contents(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def test_two_new_nodes_replace_a_dead_one(cluster):
    nodes = start(cluster, 3, replace_after="1s")
    dead = nodes[2]
    stop(nodes, dead)
    store = contents(dead.data / "store")
    assert nodes[0].client()("DEL", KEYS[0]) == 1
    new = [nodes.add(wait=False) for _ in range(2)]
    nodes.wait_until_healthy()
    assert sum(bool(replaced_id(node)) for node in new) == 1
    assert members(nodes[0])[dead.name]["state"] == "removed"

    def stored():
        rows = [row for row in members(nodes[0]).values() if row["keys"] is not None]
        return sum(row["keys"] for row in rows), sum(row["tombstones"] for row in rows)

    until(lambda: stored() == (3 * len(KEYS[1:]), 0), "each key has three replicas, and the tombstones are gone")
    assert [read(new[0], key) for key in KEYS[:3]] == [None, "old", "old"]
    assert contents(dead.data / "store") == store


def test_nothing_is_replaced_while_two_nodes_are_down(cluster):
    nodes = start(cluster, 5, replace_after="1ms")
    stop(nodes, nodes[3], nodes[4])
    new = nodes.add(wait=False)
    waits(new, "more than one is down")


def test_a_node_that_may_have_the_only_copy_of_a_write_is_not_replaced(cluster):
    nodes = cluster(3, partitions=16, replace_after="1ms", start=False)
    alone = nodes[2]
    alone.configure(writes=1)
    nodes.start()
    nodes.stop()
    alone.start()
    until(lambda: alone.gyre("put", "cart", "apples", "--blind", code=None).code == 0, "the node accepts a write alone")
    alone.stop()
    for node in nodes[:2]:
        node.start()
    new = nodes.add(wait=False)
    waits(new, "n3 may have the only copy of a write")
    alone.start()
    nodes.wait_until_healthy()
    until(lambda: new.gyre("get", "cart", "--raw", "--r=all", code=None).stdout == "apples", "the write is kept")


def test_raising_w_does_not_make_a_dead_node_replaceable(cluster):
    nodes = start(cluster, 3, replace_after="1ms")
    nodes[0].gyre("bucket", "set", "fast", "w=1")
    until(lambda: all(node.json("bucket", "show", "fast")["w"] == 1 for node in nodes), "all nodes know the bucket")
    stop(nodes, nodes[2])
    nodes[0].gyre("bucket", "set", "fast", "w=2")
    waits(nodes.add(wait=False), "n3 may have the only copy of a write")
    assert "--force" in nodes[0].gyre("remove", "n3", code=64).stderr


def test_removing_a_node_that_died_during_its_takeover_spares_the_old_one(cluster):
    nodes = start(cluster, 5)
    old, blocker = nodes[3], nodes[4]
    new = nodes.add(hold=True, wait=False)
    until(lambda: new.http("GET", "/readyz").status == 200 and all(new.name in members(node) for node in nodes), "it is a member")
    stop(nodes, old, blocker)
    new.gyre("replace", old.name, "--with", new.name)
    until(lambda: all(members(node)[new.name]["keys"] for node in nodes[:3]), "the new node copies the keys")
    stop(nodes, new)
    for node in old, blocker:
        node.start()
    until(lambda: any("gives its position back" in text for text in nodes[0].json("status")["problems"]), "status explains")
    until(lambda: old.http("GET", "/readyz?replica").status == 503, "the old node is no replica")
    assert "would be removed too" in nodes[0].gyre("remove", new.name, code=64).stderr
    new.start()
    until(lambda: not replaced_id(new), "the position is given back")


@pytest.mark.parametrize(
    ("count", "options", "reason"),
    [
        (3, {}, "it will replace n3 in"),
        (3, {"replace_after": "off"}, "--replace-after off"),
        (3, {"replace_after": "1ms", "zone": "b"}, "different zones"),
        (2, {"replace_after": "1ms"}, "not a majority"),
    ],
)
def test_status_says_why_a_new_node_waits(cluster, count, options, reason):
    nodes = cluster(count, partitions=16, replicas=count)
    stop(nodes, nodes[-1])
    waits(nodes.add(wait=False, **options), reason)
