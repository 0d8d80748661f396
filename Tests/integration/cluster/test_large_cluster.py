"""A cluster of 24 nodes in three zones keeps every acknowledged write while its members change and fail."""

import time

import pytest
from checked_load import CheckedLoad
from harness import until

ZONES = ["a", "b", "c"]
NODE_COUNT = 24
# All nodes share the processors of one machine, which an open loop must not saturate.
COMMANDS_PER_SECOND = 24
# How long the load continues in each state of the cluster.
PHASE_SECONDS = 5
# The other nodes need up to 8 s to declare a node dead, and its locks must expire.
DETECTION_SECONDS = 10


@pytest.mark.long
@pytest.mark.timeout(1200)
def test_writes_survive_a_join_a_removal_and_the_loss_of_a_zone(cluster):
    nodes = cluster(0, partitions=256)
    for number in range(NODE_COUNT):
        nodes.add(zone=ZONES[number % len(ZONES)], start=False)
    nodes.start(wait=False)
    wait_until_healthy(nodes, "the cluster has formed")
    lost_zone = [node for node in nodes if node.settings["zone"] == "c"]
    removed = next(node for node in reversed(nodes) if node.settings["zone"] == "b")
    survivors = [node for node in nodes if node not in lost_zone and node is not removed]

    with CheckedLoad(survivors, COMMANDS_PER_SECOND) as load:
        time.sleep(PHASE_SECONDS)
        joined = nodes.add(zone="a", wait=False)
        wait_until_healthy(nodes, "a node has joined")

        first_fault_at = time.monotonic()
        removed.kill()
        nodes.remove(removed)
        wait_until_down(survivors[0], [removed])
        survivors[0].gyre("remove", removed.name, "--wait")
        wait_until_healthy(nodes, "a dead node has been removed")

        zone_lost_at = time.monotonic()
        for node in lost_zone:
            node.kill()
        wait_until_down(survivors[0], lost_zone)
        time.sleep(max(0, zone_lost_at + DETECTION_SECONDS - time.monotonic()) + PHASE_SECONDS)

    load.assert_writes_are_kept(joined)
    load.assert_reads_are_current()
    load.assert_no_errors(load.requests[0].scheduled_at, first_fault_at - 1)
    load.assert_no_errors(zone_lost_at + DETECTION_SECONDS)

    nodes.start(wait=False)
    wait_until_healthy(nodes, "the zone is back")
    load.assert_writes_are_kept(lost_zone[0])


def wait_until_healthy(nodes, what):
    """Asks only one node until it reports success, because each `gyre status` involves all nodes."""
    began = time.monotonic()
    until(lambda: nodes[0].is_healthy(len(nodes)), what, seconds=300, interval=2)
    nodes.wait_until_healthy()
    print(f"{what} after {time.monotonic() - began:.0f} s")


def wait_until_down(observer, nodes):
    def are_down():
        states = {node["name"]: node["state"] for node in observer.json("status", code=None)["nodes"]}
        return all(states[node.name] in ("down", "unreachable") for node in nodes)

    until(are_down, f"{nodes} are down", interval=2)
