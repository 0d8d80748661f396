"""A bucket that 0.26.0 has stored under the name of an ordered one opens whole, from its stores and from its backup."""

import pytest
from harness import StartupError, gyre, until
from harness.formats import CURRENT_FORMAT, PREVIOUS_FORMAT, disk_format
from stores import ORDERED_BUCKET, ORDERED_HINTED, ORDERED_VALUES, extract


def queried(node):
    """The siblings of each key, in the order of the query; None if it fails."""
    result = node.gyre("query", "--bucket", ORDERED_BUCKET, "--json", code=None)
    if result.code != 0:
        return None
    return [(row["key"], sorted(sibling["value"] for sibling in row["siblings"])) for row in result.json()["rows"]]


def recorded_nodes(cluster):
    extract("ordered", cluster.directory)
    nodes = cluster(0, partitions=8)
    for name in "n1", "n2", "n3", "n4":
        nodes.add(name, data=cluster.directory / name, start=False)
    return nodes


def test_the_keys_move_to_their_new_owners(cluster):
    nodes = recorded_nodes(cluster)
    expected = sorted((key, values) for key, values in (ORDERED_VALUES | ORDERED_HINTED).items() if values)
    for node in nodes:
        node.start(hints=0)
        assert disk_format(node.data) == CURRENT_FORMAT
        assert queried(node) in (None, expected)
    nodes[0].kill()
    nodes[0].start()
    for node in nodes:
        assert until(lambda node=node: queried(node), "the bucket is readable") == expected
        assert node.gyre("get", "--raw", "plain").stdout == "value"
    nodes.wait_until_healthy()
    assert sum(row["keys"] for row in nodes[0].json("status")["nodes"]) == 3 * (len(expected) + 1)
    assert nodes[0].json("repair", "--dry-run", "--wait")["keys_differing"] == 0


def test_hold_format_refuses_the_conversion(cluster):
    node = recorded_nodes(cluster)[0]
    with pytest.raises(StartupError, match=f"{ORDERED_BUCKET}.*hold-format"):
        node.start(hold_format="on")
    assert disk_format(node.data) == PREVIOUS_FORMAT


def test_a_backup_is_restored_by_name(cluster):
    extract("ordered", cluster.directory)
    gyre("backup", cluster.directory / "backup", "--verify")
    target = cluster(4, prefix="target", partitions=16)[0]
    target.gyre("restore", cluster.directory / "backup", admin=True)
    assert queried(target) == sorted((key, values) for key, values in ORDERED_VALUES.items() if values)


@pytest.mark.long
def test_a_rolling_upgrade_is_refused(cluster, previous):
    nodes = cluster(3, binary=previous)
    nodes[0].gyre("put", "--bucket", ORDERED_BUCKET, "g/1", "value", "--w=3")
    nodes[0].stop()
    with pytest.raises(StartupError, match="stop all nodes"):
        nodes[0].start(binary=cluster.binary)
    nodes[0].start(binary=previous)
    nodes.wait_until_healthy()
    assert nodes[0].gyre("get", "--raw", "--bucket", ORDERED_BUCKET, "g/1", "--r=3").stdout == "value"


@pytest.mark.long
def test_a_bucket_that_is_created_during_an_upgrade_is_not_lost(cluster, previous):
    nodes = cluster(3, binary=previous)
    nodes[0].restart(binary=cluster.binary)
    nodes.wait_until_healthy()
    assert "upgraded" in nodes[0].gyre("put", "--bucket", ORDERED_BUCKET, "g/0", "value", code=None).stderr
    nodes[1].gyre("put", "--bucket", ORDERED_BUCKET, "g/1", "value")
    nodes.stop()
    for node in nodes:
        node.start(binary=cluster.binary)
    assert until(lambda: queried(nodes[0]), "the bucket is readable") == [("g/1", ["value"])]
    nodes.wait_until_healthy()
