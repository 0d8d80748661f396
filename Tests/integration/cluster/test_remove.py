"""`gyre remove` with more than one node down and with `--force`, as docs/operating/members.md describes it."""

import pytest
from harness import until
from harness.faults import Faults

KEYS = [f"key:{number}" for number in range(200)]
PARTITIONS = 64


def start(cluster, count, **options):
    nodes = cluster(count, partitions=PARTITIONS, durability="none", **options)
    assert set(nodes[0].client().pipeline([["SET", key, key] for key in KEYS])) == {"OK"}
    return nodes


def rows(node):
    return node.json("status")["nodes"]


def states(node):
    return {member["name"]: member["state"] for member in rows(node)}


def stop(nodes, count):
    """Stops the last nodes. Unlike a killed node, a stopped one is known to be down at once."""
    for node in nodes[-count:]:
        node.stop()
    until(lambda: all(states(nodes[0])[node.name] == "down" for node in nodes[-count:]), "the nodes are down")


def add_held_node(nodes):
    node = nodes.add(hold=True, wait=False)
    until(lambda: node.gyre("plan", "join", node.name, admin=True, code=None).code == 0, "the new node has the ring")
    until(lambda: states(nodes[0]).get(node.name) == "joining", "the new node is a member")


def refusal(node, *words):
    """The error of a removal that must leave every node in the cluster."""
    error = node.gyre("remove", *words, code=64).stderr
    assert "removed" not in states(node).values(), error
    return error


def assert_rebuilt(nodes):
    nodes.wait_until_healthy()
    status = nodes[0].json("status")
    assert (status["partitions_lacking_replicas"], status["rebuild_waiting_for"]) == (0, [])
    assert nodes[0].client().pipeline([["GET", key] for key in KEYS]) == KEYS


def test_remove_and_status_name_the_node_that_blocks_the_rebuild(cluster):
    nodes = start(cluster, 5)
    owned = {member["name"]: member["partitions"] for member in nodes[0].json("ring")["nodes"]}
    stop(nodes, 1)
    assert nodes[0].json("status")["partitions_lacking_replicas"] == owned["n5"]
    stop(nodes, 2)
    assert nodes[0].json("plan", "remove", "n4")["waiting_for"] == ["n5"]
    assert "does not start until n5 is back or removed" in nodes[0].gyre("plan", "remove", "n4").stdout
    assert nodes[0].json("plan", "remove", "n4", "remove", "n5")["waiting_for"] == []

    said = nodes[0].gyre("remove", "n4").stdout
    status = nodes[0].json("status")
    lacking = status["partitions_lacking_replicas"]
    assert max(owned["n4"], owned["n5"]) < lacking <= PARTITIONS
    sentence = (
        "n4 was removed, but nothing is rebuilt until n5 is back or removed too "
        f"({lacking} of {PARTITIONS} partitions have fewer than 3 replicas on running nodes)"
    )
    assert said == sentence + "\n"
    assert sentence in status["problems"] and status["rebuild_waiting_for"] == ["n5"]

    assert "n4 was already removed" in nodes[0].gyre("remove", "n4", code=64).stderr
    assert states(nodes[0])["n5"] == "down"

    (node_id,) = [member["node"] for member in status["nodes"] if member["name"] == "n4"]
    assert nodes[0].json("remove", node_id) == {
        "node": node_id,
        "nodes": [node_id],
        "done": False,
        "partitions_lost": 0,
        "partitions_at_risk": 0,
        "partitions_lacking_replicas": lacking,
        "rebuild_waiting_for": ["n5"],
    }
    nodes[4].start()
    assert_rebuilt(nodes)


@pytest.mark.parametrize("command", ["remove", "commit", "replace"])
def test_every_running_node_knows_of_a_removal_when_the_command_returns(cluster, command):
    faults = Faults(cluster)
    nodes = start(cluster, 5, env=faults.env)
    stop(nodes, 1)
    words = ["n5"]
    if command == "commit":
        words = [nodes[0].json("plan", "remove", "n5")["hash"]]
    if command == "replace":
        add_held_node(nodes)
        words = ["n5", "--with", "n6"]
    # A command on a node's socket is checked by that node.
    with faults.slow_link(nodes[3]):
        assert nodes[0].gyre(command, *words, admin=True).stderr == ""
        assert "n5 was already removed" in nodes[3].gyre("remove", "n5", admin=True, code=64).stderr


def test_one_new_node_cannot_replace_two_nodes(cluster):
    nodes = start(cluster, 5)
    stop(nodes, 2)
    add_held_node(nodes)
    add_held_node(nodes)
    nodes[0].gyre("replace", "n4", "--with", "n6", admin=True)
    assert "n6 is already replacing n4" in nodes[0].gyre("replace", "n5", "--with", "n6", "--force", admin=True, code=64).stderr
    assert "gyre replace n5 --with n7 --force" in nodes[0].gyre("replace", "n5", "--with", "n7", admin=True, code=64).stderr
    assert states(nodes[0])["n5"] == "down"
    nodes[0].gyre("replace", "n5", "--with", "n7", "--wait", "--force", admin=True)
    assert_rebuilt(nodes)


def test_several_nodes_are_checked_before_any_is_removed(cluster):
    nodes = start(cluster, 5)
    stop(nodes, 2)
    assert "no node is named n9" in refusal(nodes[0], "n4", "n9")
    assert "n4 is listed more than once" in refusal(nodes[0], "n4", "n4")
    assert "n2 is still running" in refusal(nodes[0], "n4", "n2")
    assert "no running node would remain" in refusal(nodes[0], "n4", "n1", "n2", "n3", "--force")
    assert "gyre remove n4 n5 --force" in refusal(nodes[0], "n4", "n5")
    said = nodes[0].gyre("remove", "n4", "n5", "--wait", "--force").stdout
    assert said == "n4, n5 were removed, and their replicas have been rebuilt\n"
    assert_rebuilt(nodes)


def test_a_removal_that_leaves_too_few_nodes_claims_no_rebuild(cluster):
    nodes = start(cluster, 3)
    stop(nodes, 1)
    said = nodes[0].gyre("remove", "n3", "--wait", "--force").stdout
    assert said == "n3 was removed, but fewer than N nodes remain; add a node to restore the missing replicas\n"


def test_a_plan_that_removes_w_nodes_is_committed_only_with_force(cluster):
    nodes = start(cluster, 5)
    stop(nodes, 2)
    *_, flag, plan = nodes[0].gyre("plan", "remove", "n4", "remove", "n5").stdout.split()
    assert "loses the data of 2 nodes" in nodes[0].gyre("commit", plan, code=64).stderr
    assert "removed" not in states(nodes[0]).values()
    nodes[0].gyre("commit", flag, plan)
    assert_rebuilt(nodes)


def test_the_nodes_that_remain_are_counted_for_the_whole_set(cluster):
    nodes = start(cluster, 5, replicas=4, writes=3)
    stop(nodes, 2)
    error = refusal(nodes[0], "n4", "n5")
    assert "only 3 nodes would remain" in error and "gyre remove n4 n5 --force" in error


def test_half_of_the_nodes_cannot_change_the_members(cluster):
    """To the first two nodes, this is the same as a network partition."""
    nodes = start(cluster, 4)
    add_held_node(nodes)
    stop(nodes[:4], 2)
    plan = nodes[0].json("plan", "join", "n5", "remove", "n4")["hash"]
    for words in ["remove", "n4"], ["leave", "n2"], ["replace", "n4", "--with", "n5"], ["commit", plan]:
        assert "only 2 of 4 nodes can be reached" in nodes[0].gyre(*words, admin=True, code=64).stderr
    assert [states(nodes[0])[name] for name in ("n2", "n4", "n5")] == [states(nodes[0])["n1"], "down", "joining"]
    nodes[0].gyre("remove", "n4", "--force")
    assert states(nodes[0])["n4"] == "removed"


@pytest.mark.parametrize("source", ["bucket", "node"])
def test_the_smallest_w_decides_whether_a_removal_needs_force(cluster, source):
    nodes = start(cluster, 4)
    if source == "bucket":
        nodes[0].gyre("bucket", "set", "logs", "w=1")
    else:
        nodes[3].restart(writes=1)
    until(lambda: all(row["smallest_writes"] == 1 for row in rows(nodes[0])), "all know the W")
    stop(nodes, 1)
    assert "the smallest W of any bucket or node is 1" in refusal(nodes[0], "n4")


def test_a_node_is_not_removed_before_it_is_declared_dead(cluster):
    nodes = start(cluster, 4)
    nodes[3].kill()
    until(lambda: nodes[0].gyre("remove", "n4", code=None).code == 0, "n4 is removed")
    assert any("node n4 is down" in node.log() for node in nodes[:3])


def test_data_loss_is_judged_for_the_whole_set(cluster):
    nodes = start(cluster, 3, replicas=1)
    owned = {member["name"]: member["partitions"] for member in nodes[0].json("ring")["nodes"]}
    lost = owned["n2"] + owned["n3"]
    for node in nodes[1:]:
        node.stop()
    until(lambda: "last copies" in refusal(nodes[0], "n2", "n3"), "both nodes are known to be down")
    error = refusal(nodes[0], "n2", "n3")
    assert f"n2, n3 have the last copies of {lost} of {PARTITIONS} partitions" in error and "gyre remove n2 n3 --force" in error
    result = nodes[0].json("remove", "n2", "n3", "--force", "--wait")
    assert (result["nodes"], result["partitions_lost"], result["partitions_lacking_replicas"]) == (["n2", "n3"], lost, 0)


def test_a_running_node_is_removed_by_force_through_itself(cluster):
    nodes = start(cluster, 4)
    target = nodes[3]
    assert "n4 is still running" in refusal(target, "n4")
    # The socket makes sure that the first request reaches the node itself.
    assert target.json("remove", "n4", "--force", admin=True)["nodes"] == ["n4"]
    until(lambda: states(nodes[0])["n4"] == "removed", "n4 is removed")
    target.stop()
    assert_rebuilt(nodes)
