"""Removed users and reset bucket properties do not count toward their limits, and do not return."""

import http.client
import shutil

import pytest
from harness import until

# The number of names that a table keeps forever, and also of the later removals that it remembers.
LIMIT = 1024


def add_and_remove_users(node, prefix, count):
    client = node.client()
    for number in range(count):
        name = f"{prefix}{number}"
        assert client.pipeline([["ACL", "SETUSER", name], ["ACL", "DELUSER", name]]) == ["OK", 1], name


def set_and_reset_buckets(node, prefix, count):
    connection = http.client.HTTPConnection(node.host, node.ports["http"])
    for number in range(count):
        for method, body in [("PUT", '{"props": {"w": "all"}}'), ("DELETE", None)]:
            connection.request(method, f"/buckets/{prefix}{number}/props", body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            assert (response.read(), response.status) == (b"", 204), number


def names(node):
    """The users, and the buckets that have properties."""
    buckets = node.json("bucket", "list")["buckets"]
    return node.client()("ACL", "USERS"), [bucket["bucket"] for bucket in buckets if bucket["own"]]


def add(node, name):
    assert node.client()("ACL", "SETUSER", name, "on") == "OK"
    node.gyre("bucket", "set", name, "w=all")


def remove(node, name):
    assert node.client()("ACL", "DELUSER", name) == 1
    assert node.http("DELETE", f"/buckets/{name}/props").status == 204


@pytest.mark.long
def test_new_names_are_accepted_after_many_removals(cluster):
    (node,) = cluster(1, partitions=8, durability="none")
    add_and_remove_users(node, "user", LIMIT)
    set_and_reset_buckets(node, "bucket", LIMIT)
    node.gyre("auth", "audit")
    add(node, "new")
    node.restart()
    until(lambda: node.is_healthy(1), "the node serves")
    assert names(node) == (["new"], ["new"])


@pytest.mark.long
def test_forgotten_names_do_not_return(cluster):
    first, second, absent = nodes = cluster(3, partitions=8, durability="none")
    add(first, "early")
    absent.stop()
    add_and_remove_users(first, "user", LIMIT - 1)
    set_and_reset_buckets(first, "bucket", LIMIT - 1)
    absent.start()
    nodes.wait_until_healthy()
    for name in ["again", "kept", "late"]:
        add(first, name)
    everything = ["again", "early", "kept", "late"]
    until(lambda: names(absent) == names(first) == (everything, everything), "all nodes know the names")
    backup = cluster.directory / "backup"
    first.gyre("backup", backup, admin=True)
    second.stop()
    shutil.copytree(second.data, cluster.directory / "copy")
    second.start()
    nodes.wait_until_healthy()
    absent.stop()
    for name in ["again", "early", "late"]:
        remove(first, name)
    add_and_remove_users(first, "later", LIMIT + 1)
    set_and_reset_buckets(first, "later", LIMIT + 1)
    first.gyre("user", "add", "again")
    expected = (["again", "kept"], ["kept"])
    until(lambda: names(second) == expected, "the second node has all changes")

    # An outdated node changes a removed user and bucket before it meets the others.
    first.stop()
    second.stop()
    absent.start()
    until(lambda: absent.gyre("user", "grant", "late", "read:carts", code=None).code == 0, "the outdated node serves")
    absent.gyre("bucket", "set", "late", "r=one")
    first.start()
    second.start(data=cluster.directory / "copy")
    nodes.wait_until_healthy()
    until(lambda: all(names(node) == expected for node in nodes), "all nodes drop the removed names")
    first.gyre("restore", backup, "--overwrite", admin=True)
    assert names(first)[0] == expected[0]
