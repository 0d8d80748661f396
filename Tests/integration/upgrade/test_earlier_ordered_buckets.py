"""A bucket that 0.26.0 has stored under the name of an ordered one opens whole, from its stores and from its backup."""

import itertools
import re
import shutil
import signal

import pytest
from harness import StartupError, gyre, until
from harness.formats import CURRENT_FORMAT, PREVIOUS_FORMAT, disk_format
from stores import ORDERED_BUCKET, ORDERED_HINTED, ORDERED_VALUES, extract, member_status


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


@pytest.mark.parametrize("step", [7, pytest.param(1, marks=pytest.mark.long)])
def test_an_interrupted_conversion_is_completed(cluster, step):
    def converted():
        """The number of hints that the node has after a complete start."""
        node.start(env={})
        keys = until(lambda: member_status(node, "n1")["keys"], "the node reports its keys")
        # One commit removes all of about 200 converted records. The node then slowly delivers some of the hints to itself.
        assert keys < 100, "the converted records remain"
        hints = until(lambda: node.metric("gyre_hints_pending"), "the metrics have the hints")
        node.kill()
        shutil.rmtree(node.data)
        shutil.copytree(original, node.data)
        return hints

    node = recorded_nodes(cluster)[0]
    original = shutil.copytree(node.data, cluster.directory / "original")
    expected = converted()
    for number in itertools.count(1, step):
        node.configure(env=cluster.preload("kill_at_change") | {"TEST_KILL_AT_CHANGE": number, "TEST_KILL_FILES": f"{node.data}/*"})
        node.launch()
        assert node.wait_for_exit() == -signal.SIGKILL
        log = node.log(since_start=True)
        assert converted() == expected, re.findall("^killed .*", log, re.MULTILINE)
        if "converted the keys" in log:
            break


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
    refused = nodes[0].gyre("backup", cluster.directory / "backup", binary=cluster.binary, code=None)
    assert refused.code != 0 and "take the backup with gyre 0.26.0" in refused.stderr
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
    assert nodes[1].http("PUT", f"/buckets/{ORDERED_BUCKET}/keys/g/1", "value").status == 204
    until(lambda: "Stop all nodes" in nodes[0].gyre("status", code=None).stdout, "status names the cause of the stalled hint")
    nodes.stop()
    for node in nodes:
        node.start(binary=cluster.binary)
    assert until(lambda: queried(nodes[0]), "the bucket is readable") == [("g/1", ["value"])]
    nodes.wait_until_healthy()


@pytest.mark.long
def test_terms_are_refused_until_all_nodes_are_upgraded(cluster, previous):
    nodes = cluster(3, binary=previous)
    words = ["put", "k", "v", "--index=n_int=1"]
    for node in nodes[:2]:
        node.restart(binary=cluster.binary)
        nodes.wait_until_healthy()
    for node in nodes:
        for refused in words, ["query", "--index=n_int"], ["put", "--bucket", ORDERED_BUCKET, "k", "v", "--blind"]:
            assert "upgraded" in node.gyre(*refused, binary=cluster.binary, code=64).stderr
    nodes[2].restart(binary=cluster.binary)
    until(lambda: nodes[0].gyre(*words, code=None).code == 0, "the cluster has adopted the format")
    assert until(lambda: nodes[2].gyre("query", "--index=n_int", code=None).stdout, "the query succeeds") == "1\tk\tv\n"
