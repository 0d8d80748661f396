"""Upgrades a cluster whose table of users is full of removed users. GYRE_OLD_BINARY is the earlier version."""

import pytest
from harness import StartupError, gyre, is_error, until
from stores import disk_format

pytestmark = pytest.mark.long

ORIGINS_FORMAT = 29


def test_removed_users_stop_counting_once_all_nodes_are_upgraded(cluster, old):
    if tuple(map(int, gyre("--version", binary=old).stdout.split(".")[:2])) >= (0, 26):
        pytest.skip("needs a version before 0.26.0 as GYRE_OLD_BINARY")
    nodes = cluster(3, partitions=8, binary=old)
    client = nodes[0].client()
    assert client("ACL", "SETUSER", "kept", "on", ">password") == "OK"
    for number in range(1023):
        assert client.pipeline([["ACL", "SETUSER", f"user{number}"], ["ACL", "DELUSER", f"user{number}"]]) == ["OK", 1]
    assert is_error(client("ACL", "SETUSER", "new"), "ERR")

    def upgrade(node):
        node.restart(binary=cluster.binary)
        nodes.wait_until_healthy()

    upgrade(nodes[0])
    assert "once all nodes in all regions are upgraded" in nodes[0].client()("ACL", "SETUSER", "new")
    assert nodes[0].client()("ACL", "SETUSER", "kept", ">password") == "OK"
    assert len(nodes[0].client()("ACL", "GETUSER", "kept")[3]) == 1
    upgrade(nodes[1])
    upgrade(nodes[2])
    assert max(disk_format(node.data) for node in nodes) < ORIGINS_FORMAT
    until(lambda: nodes[0].client()("ACL", "SETUSER", "new") == "OK", "a new name is accepted")
    until(lambda: all(node.client()("ACL", "USERS") == ["kept", "new"] for node in nodes), "all nodes know the user")
    until(lambda: {disk_format(node.data) for node in nodes} == {ORIGINS_FORMAT}, "all nodes have adopted the format")
    with pytest.raises(StartupError, match=f"format {ORIGINS_FORMAT}"):
        nodes[2].restart(binary=old)
