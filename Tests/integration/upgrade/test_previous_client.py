"""The command line of the previous release works with current nodes, and the current one with nodes of the previous release."""

import pytest
from harness import until
from stores import check_every_type, wait_for_ballots, write_every_type

pytestmark = pytest.mark.long

# The keys that `write_every_type` leaves.
KEYS = 10


@pytest.fixture(params=["previous client", "previous nodes"])
def programs(request, cluster, previous):
    """The programs of the client and of the nodes."""
    return (previous, cluster.binary) if request.param == "previous client" else (cluster.binary, previous)


def filled(cluster, binary):
    """Starts three nodes, and returns the first when all have the same records."""
    node = cluster(3, partitions=8, binary=binary)[0]
    wait_for_ballots(node)
    write_every_type(node.client())
    node.gyre("repair", "--wait")
    return node


def test_client_reads_writes_and_inspects(cluster, programs):
    client, server = programs
    node = filled(cluster, server)
    assert node.json("status", binary=client)["healthy"]
    assert node.gyre("get", "--bucket=redis", "--raw", "count", binary=client).stdout == "200"
    assert len(node.json("keys", "--bucket=redis", binary=client)["keys"]) == KEYS
    for words in ("bucket", "show", "redis"), ("bucket", "list"), ("plan",), ("ring", "plain"), ("usage",), ("jobs",), ("user", "list"):
        node.gyre(*words, binary=client)
    for key in "plain", "count", "list":
        explained = node.json("explain", "--bucket=redis", key, binary=client)
        assert explained["in_sync"]
        assert [owner["siblings"] for owner in explained["owners"]] == [1, 1, 1]

    node.gyre("put", "--bucket=redis", "plain", "changed", binary=client)
    node.gyre("incr", "--bucket=redis", "count", binary=client)
    node.gyre("delete", "--bucket=redis", "a", binary=client)
    assert node.client()("MGET", "plain", "count", "a") == ["changed", "201", None]


def test_client_takes_and_restores_a_backup(cluster, programs):
    client, server = programs
    node = filled(cluster, server)
    store = cluster.directory / "backups"
    receipt = node.json("backup", store, binary=client)
    assert (receipt["keys"], receipt["consistent"]) == (KEYS, True)
    assert node.client()("FLUSHALL") == "OK"
    node.gyre("restore", store, binary=client)
    check_every_type(node.client())


@pytest.mark.parametrize("asked", ["upgraded", "previous"])
def test_a_mixed_cluster_is_backed_up_and_removes_a_dead_node(cluster, previous, asked):
    nodes = cluster(5, partitions=8, binary=previous, strict_redis="on")
    wait_for_ballots(nodes[0])
    write_every_type(nodes[0].client())
    nodes[0].gyre("repair", "--wait")
    for node in nodes[:2]:
        node.restart(binary=cluster.binary)
        nodes.wait_until_healthy()
    node = nodes[0] if asked == "upgraded" else nodes[2]
    receipt = node.json("backup", cluster.directory / "backups", binary=cluster.binary)
    assert (receipt["keys"], receipt["consistent"]) == (KEYS, True)

    nodes[4].kill()
    until(lambda: node.gyre("remove", "n5", "--force", binary=cluster.binary, code=None).code == 0, "the removal is accepted")
    until(lambda: node.is_healthy(4), "the remaining nodes have rebuilt the replicas")
    check_every_type(node.client())
