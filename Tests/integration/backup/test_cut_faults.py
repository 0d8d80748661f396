"""A cut leaves out a node that does not respond, also when one node relays all requests."""

import pytest


@pytest.mark.parametrize("admin", [True, pytest.param(False, marks=pytest.mark.long)], ids=["relayed", "direct"])
def test_frozen_node_is_left_out_of_a_consistent_backup(cluster, admin):
    nodes = cluster(3, partitions=16)
    with nodes[0].client() as client:
        for number in range(50):
            assert client("SET", f"key{number}", number) == "OK"
    with nodes[2].paused():
        receipt = nodes[0].json("backup", cluster.directory / "store", "--timeout=3s", admin=admin)
    assert (receipt["keys"], receipt["consistent"], receipt["silent"]) == (50, True, [nodes[2].name])
