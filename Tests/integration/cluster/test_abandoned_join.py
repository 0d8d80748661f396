"""Removals while data is on nodes that no longer own it: after a join that never finished, or during a handover."""

import concurrent.futures
import contextlib
import threading

import pytest
from harness import is_error, until
from harness.faults import Faults

KEYS = [f"key:{number}" for number in range(2000)]


def status(node):
    return node.json("status", admin=True, code=None)


def states(node):
    return {member["name"]: member["state"] for member in status(node)["nodes"]}


def add_nodes(nodes, count):
    added = [nodes.add(wait=False) for _ in range(count)]
    until(lambda: all(states(nodes[0]).get(node.name) == "joining" for node in added), "the new nodes are members")
    return added


def abandon_join(nodes, faults, count):
    """Returns new nodes that have died as future owners, before they acknowledged the change."""
    # No change is proposed while an owner is down, so all new nodes take part in the same one.
    nodes[1].stop()
    added = add_nodes(nodes, count)
    with contextlib.ExitStack() as stack:
        for node in added:
            stack.enter_context(faults.hung_disk(node))
        nodes[1].start()
        until(lambda: "the ring is changing" in status(nodes[0])["problems"], "the join has been proposed")
        for node in added:
            node.kill()
    until(lambda: all(states(nodes[0])[node.name] == "down" for node in added), "the new nodes are down")
    return added


def read_until(node, keys, is_over):
    """Returns the keys that were read with a wrong value. Errors are expected until the rebuild has finished."""
    wrong = set()
    with node.client() as client:
        while True:
            is_last = is_over.is_set()
            replies = client.pipeline([["GET", key] for key in keys])
            wrong |= {key for key, reply in zip(keys, replies, strict=True) if reply != key and (is_last or not is_error(reply))}
            if is_last:
                return wrong


@pytest.mark.parametrize(("replicas", "count"), [(1, 1), pytest.param(3, 4, marks=pytest.mark.long)])
def test_no_read_misses_a_write_after_joining_nodes_are_removed(cluster, replicas, count):
    faults = Faults(cluster)
    nodes = cluster(3, partitions=256, replicas=replicas, env=faults.env)
    assert set(nodes[0].client().pipeline([["SET", key, key] for key in KEYS])) == {"OK"}
    abandoned = abandon_join(nodes, faults, count)
    add_nodes(nodes, count + 1)

    is_over = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        readers = [pool.submit(read_until, nodes[number % 3], KEYS[number::4], is_over) for number in range(4)]
        try:
            nodes[0].gyre("remove", *(node.name for node in abandoned), "--wait", admin=True)
            nodes.wait_until_healthy()
        finally:
            is_over.set()
    assert [reader.result() for reader in readers] == [set()] * 4


def test_a_rebuild_waits_for_a_node_that_died_before_it_had_handed_over(cluster):
    faults = Faults(cluster)
    nodes = cluster(5, partitions=512, env=faults.env)
    assert set(nodes[0].client().pipeline([["SET", key, key] for key in KEYS])) == {"OK"}
    # Each partition that is handed over needs a sync, so this node is still busy long after the ring has changed.
    with faults.slow_disk(nodes[4]):
        epoch = nodes[0].metric("gyre_ring_epoch")
        nodes[4].gyre("leave", "n5", admin=True)
        until(lambda: all(node.metric("gyre_ring_epoch") > epoch for node in nodes), "n5 is out of the ring")
        nodes[4].kill()
    nodes[3].stop()
    until(lambda: states(nodes[0])["n4"] == states(nodes[0])["n5"] == "down", "both nodes are down")

    assert nodes[0].json("plan", "remove", "n4")["waiting_for"] == ["n5"]
    assert "nothing is rebuilt until n5 is back or removed too" in nodes[0].gyre("remove", "n4", "--force", admin=True).stdout
    advice = "the ring cannot change until n5 responds: start it, or run 'gyre remove n5'"
    until(lambda: advice in status(nodes[0])["problems"], "the status names n5")
    nodes[4].start()
    assert nodes[4].wait_for_exit() == 0
    nodes.wait_until_healthy()
    assert nodes[0].client().pipeline([["GET", key] for key in KEYS]) == KEYS


def test_the_status_of_a_blocked_leave_advises_no_removal_that_would_be_refused(cluster):
    faults = Faults(cluster)
    nodes = cluster(4, env=faults.env)
    with faults.hung_disk(nodes[2]):
        nodes[3].gyre("leave", "n4", admin=True)
        until(lambda: "the ring is changing" in status(nodes[0])["problems"], "the leave has been proposed")
        nodes[2].kill()
    advice = "the ring cannot change until n3 responds: start it, or add a node to replace it"
    until(lambda: advice in status(nodes[0])["problems"], "the status names n3")
    assert "only 2 nodes would remain" in nodes[0].gyre("remove", "n3", admin=True, code=64).stderr
