"""An operation that fails partway reports what it has done."""

import re

import pytest
from harness import together, until

KEY_COUNT = 200


def fill(node, bucket):
    node.gyre("bench", f"--bucket={bucket}", "--workload=put", "--load", f"--keys={KEY_COUNT}", "--ops=1")


def count(node, bucket):
    return len(node.gyre("keys", f"--bucket={bucket}").stdout.splitlines())


def confirmed(message):
    assert "nothing was" not in message
    found = re.search(r"at least (\d+) key", message)
    assert found, message
    return int(found[1])


@pytest.fixture
def nodes(cluster):
    """Each key has one replica, so only some of the keys are unavailable while a node is down."""
    return cluster(3, replicas=1, partitions=8, durability="none", sloppy="off")


def test_clear_and_flush_that_cannot_finish_delete_nothing(nodes):
    for bucket in ("carts", "redis"):
        fill(nodes[0], bucket)
    # A clear starts with the first partition, so stop the node that it needs last.
    owners = nodes[0].http("GET", "/v1/ring?primaries=true").json()["primaries"]
    first, _, last = sorted(nodes, key=lambda node: owners.index(node.name))
    last.stop()
    for node in nodes.running:
        until(lambda node=node: "unavailable" in node.gyre("keys", "--bucket=carts", code=None).stderr, "the node is missed")
    failure, reply = together(lambda: first.json("bucket", "clear", "carts", "--timeout=1s", code=2), lambda: first.client()("FLUSHDB"))
    nodes.start()
    assert not failure["may_have_happened"] and count(first, "carts") == KEY_COUNT
    assert reply.startswith("UNAVAILABLE") and count(first, "redis") == KEY_COUNT


def test_deluser_states_how_many_users_it_deleted(cluster):
    (node,) = cluster(1, replicas=1, partitions=8)
    node.require_login()
    node.add_user("ann", "read:carts")
    assert node.client("ops")("ACL", "DELUSER", "ann", "ops").startswith("ERR deleted 1 of 2 users, then failed at ops: ")

    # A clear that is refused at once has changed nothing.
    node.add_user("bob", "read:carts")
    assert not node.json("bucket", "clear", "carts", user="bob", code=64)["may_have_happened"]


@pytest.mark.long
def test_restore_and_import_state_how_many_keys_they_wrote(cluster, nodes):
    node, backups, table = nodes[0], cluster.directory / "backups", cluster.directory / "carts.jsonl"
    fill(node, "carts")
    node.gyre("backup", backups)
    node.gyre("export", table, "--bucket=carts")
    nodes[2].stop()
    failures = together(
        lambda: node.json("restore", backups, "--bucket=carts", "--into=restored", code=2),
        lambda: node.json("import", table, "--bucket=imported", code=2),
    )
    nodes.start()
    for failure, bucket in zip(failures, ("restored", "imported"), strict=True):
        assert failure["may_have_happened"] and confirmed(failure["message"]) <= count(node, bucket)
