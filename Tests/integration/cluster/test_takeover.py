"""An empty node takes the position of a dead one, which may return."""

import json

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
