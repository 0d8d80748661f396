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


def test_keep_retains_the_newest_consistent_backup(cluster):
    nodes = cluster(3, partitions=8)
    store = cluster.directory / "store"
    nodes[0].gyre("bucket", "set", "clicks", "w=1")
    nodes[0].gyre("put", "cart", "apples")

    def consistency():
        return [receipt["consistent"] for receipt in nodes[0].json("backup", store, "--list")]

    nodes[0].gyre("backup", store)
    nodes[2].stop()
    for _ in range(2):
        assert "no later backup is consistent" in nodes[0].gyre("backup", store, "--keep=1", code=2).stderr
        assert consistency() == [True, False]
    nodes[0].gyre("backup", store, "--verify")
    nodes.start()
    nodes[0].gyre("backup", store, "--keep=1")
    assert consistency() == [True]
