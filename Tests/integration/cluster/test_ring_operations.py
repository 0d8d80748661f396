"""`gyre cancel`, `gyre can-stop`, replacement while another node is down, and the warnings about ring changes."""

import re
import subprocess
import time

import pytest
from checked_load import CheckedLoad
from harness import together, until
from harness.cli import ROOT, environment
from harness.faults import Faults

KEYS = [f"key:{number}" for number in range(300)]


def start(cluster, count, **options):
    nodes = cluster(count, partitions=64, durability="none", **options)
    assert set(nodes[0].client().pipeline([["SET", key, key] for key in KEYS])) == {"OK"}
    return nodes


def members(node):
    return {member["name"]: member for member in node.json("status")["nodes"]}


def stop(nodes, *stopped):
    for node in stopped:
        node.stop()
    until(lambda: all(members(one)[node.name]["state"] == "down" for node in stopped for one in nodes.running), "the nodes are down")


def add_held_node(nodes, **options):
    node = nodes.add(hold=True, wait=False, **options)
    until(lambda: node.http("GET", "/readyz").status == 200 and all(node.name in members(one) for one in nodes.running), "it is a member")
    return node


def assert_kept(node):
    assert node.client().pipeline([["GET", key] for key in KEYS]) == KEYS


def test_a_join_and_a_change_of_n_are_canceled(cluster):
    faults = Faults(cluster)
    nodes = cluster(4, partitions=512, env=faults.env)
    assert set(nodes[0].client().pipeline([["SET", key, key] for key in KEYS])) == {"OK"}
    assert nodes[0].gyre("cancel").stdout == "no ring change is in progress\n"
    joiner = add_held_node(nodes)
    # Each partition with data needs a sync, so these changes last long.
    with faults.slow_disk(joiner):
        nodes[0].gyre("join", "n5", admin=True)
        until(lambda: members(nodes[0])["n5"]["transfers"] > 0, "n5 is fetching")
        assert "n5 is on hold" in nodes[0].gyre("cancel", admin=True).stdout
    until(lambda: members(nodes[0])["n5"]["keys"] == 0, "n5 has handed over what it had fetched")
    assert members(nodes[0])["n5"]["share"] == 0
    nodes[0].gyre("leave", "n5", "--wait")
    assert joiner.wait_for_exit() == 0

    with faults.slow_disk(nodes[3]):
        nodes[0].gyre("replicas", 4, "--yes", admin=True)
        assert nodes[0].gyre("cancel", admin=True).stdout == "the ring change was canceled\nN does not change to 4\n"
    nodes.wait_until_healthy()
    assert nodes[3].json("replicas") == {"replicas": 3, "changes_to": None}
    assert_kept(nodes[3])


def test_a_join_is_awaited_by_node_id(cluster):
    nodes = start(cluster, 3)
    joiner = add_held_node(nodes)
    node_id = members(nodes[0])["n4"]["node"]
    assert nodes[0].gyre("join", node_id, "--wait", admin=True).stdout == f"{node_id} has joined\n"
    assert members(nodes[0])["n4"]["share"] > 0
    assert_kept(joiner)


def test_a_leave_is_withdrawn_before_it_starts_but_not_after_the_ring_has_changed(cluster):
    faults = Faults(cluster)
    nodes = cluster(5, partitions=512, env=faults.env)
    assert set(nodes[0].client().pipeline([["SET", key, key] for key in KEYS])) == {"OK"}
    stop(nodes, nodes[3])
    nodes[0].gyre("leave", "n5")
    assert nodes[4].http("GET", "/readyz").status == 200
    assert nodes[4].http("GET", "/readyz?replica").text == "leaving\n"
    assert nodes[0].json("cancel") == {"outcome": "canceled", "held": [], "staying": ["n5"]}
    nodes[3].start()
    nodes.wait_until_healthy()

    with faults.slow_disk(nodes[4]):
        epoch = nodes[0].metric("gyre_ring_epoch")
        nodes[0].gyre("leave", "n5", admin=True)
        until(lambda: all(node.metric("gyre_ring_epoch") > epoch for node in nodes), "n5 is out of the ring")
        assert nodes[0].json("cancel", admin=True, code=1)["outcome"] == "too_late"
    assert nodes[4].wait_for_exit() == 0
    assert_kept(nodes[0])


@pytest.mark.long
@pytest.mark.parametrize("delay", [0.15, 0.2, 0.25, 0.3, 0.35])
def test_a_canceled_join_stays_canceled_when_its_frozen_proposer_resumes(cluster, delay):
    nodes = cluster(4)
    assert set(nodes[0].client().pipeline([["SET", key, key] for key in KEYS])) == {"OK"}
    proposer, other = sorted(nodes, key=lambda node: members(node)[node.name]["node"])[:2]
    add_held_node(nodes)
    other.gyre("join", "n5", admin=True)
    time.sleep(delay)
    proposer.pause()
    is_too_late = other.gyre("cancel", admin=True, code=None).code == 1
    proposer.resume()
    time.sleep(4)
    assert (members(other)["n5"]["share"] > 0) == is_too_late


def test_a_dead_node_is_replaced_while_another_is_down(cluster):
    nodes = start(cluster, 5)
    owned = members(nodes[0])["n4"]["keys"]
    stop(nodes, nodes[3], nodes[4])
    assert any("'gyre replace n4 --with NEW'" in problem for problem in nodes[0].json("status")["problems"])
    new = add_held_node(nodes)
    assert nodes[0].json("replace", "n4", "--with", "n6")["partitions_at_risk"] == 0
    until(lambda: members(nodes[0])["n6"]["keys"] == owned, "n6 has the keys of n4")
    problems = nodes[0].json("status")["problems"]
    assert any(problem.startswith("n6 is rebuilding the data of n4, and cannot finish until n5 is back") for problem in problems)
    assert not any("gyre remove n4" in problem for problem in problems)
    assert "n6 is rebuilding the data of n4" in nodes[0].gyre("remove", "n4", code=64).stderr
    assert new.http("GET", "/readyz?replica").text == "rebuilding its data\n"
    # The unfinished rebuild counts as a lost owner.
    assert nodes[0].json("plan", "remove", "n5")["partitions_at_risk"] > 0

    new.restart()
    nodes[4].start()
    nodes.wait_until_healthy()
    assert members(nodes[0])["n4"]["state"] == "removed"
    assert new.http("GET", "/readyz?replica").status == 200
    assert_kept(new)


def test_removing_w_nodes_needs_force(cluster):
    nodes = start(cluster, 5)
    stop(nodes, nodes[3], nodes[4])
    assert nodes[0].json("plan", "remove", "n4")["partitions_at_risk"] == 0
    plan = nodes[0].json("plan", "remove", "n4", "remove", "n5")
    warning = "the cluster loses the data of 2 nodes"
    assert plan["partitions_at_risk"] == 64 and plan["warnings"][0].startswith(warning)
    assert "'gyre replace n4 --with NEW' instead" in nodes[0].gyre("plan", "remove", "n4").stdout
    assert "warning" not in nodes[0].gyre("remove", "n4").stderr
    assert warning in nodes[0].gyre("remove", "n5", code=64).stderr
    result = nodes[0].gyre("remove", "n4", "n5", "--wait", "--json", "--force")
    assert "n4 was already removed" in result.stderr and warning in result.stderr
    assert (result.json()["nodes"], result.json()["partitions_at_risk"]) == (["n5"], plan["partitions_at_risk"])


def test_concurrent_removals_are_counted_together(cluster):
    nodes = start(cluster, 5)
    stop(nodes, nodes[3], nodes[4])
    results = together(
        lambda: nodes[0].gyre("remove", "n4", admin=True, code=None), lambda: nodes[1].gyre("remove", "n5", admin=True, code=None)
    )
    assert sorted(result.code for result in results) == [0, 64]


@pytest.mark.parametrize(("option", "cause"), [({"zone": "east"}, "its zone 'east' has too few nodes"), ({"weight": 50}, "--weight")])
def test_plan_and_status_point_out_a_node_with_far_more_than_its_share(cluster, option, cause):
    nodes = start(cluster, 5)
    assert nodes[0].json("status")["notes"] == []
    add_held_node(nodes, **option)
    (warning,) = nodes[0].json("plan", "join", "n6")["warnings"]
    assert "would store" in warning and cause in warning
    nodes[0].gyre("join", "n6", "--wait")
    nodes.wait_until_healthy()
    assert f"note: {warning.replace('would store', 'stores')}" in nodes[0].gyre("status").stdout


def test_can_stop_names_the_blockers_and_lets_nodes_take_turns(cluster):
    nodes = start(cluster, 3)
    assert [node.gyre("can-stop").stdout for node in nodes] == [f"{node.name} can stop\n" for node in nodes]
    stop(nodes, nodes[2])
    blocked = {"node": "n2", "can_stop": False, "partitions": 64, "blockers": [{"name": "n3", "cause": "down"}]}
    assert nodes[0].json("can-stop", "n2", code=1) == blocked
    assert nodes[0].json("can-stop", "n3")["can_stop"]
    assert nodes[1].json("can-stop", "--wait", "--delay=100ms", "--wait-max=1s", admin=True, code=1) == blocked
    # The announcement of n2 lasts, so all running nodes are now about to stop.
    assert "all running nodes are about to stop" in nodes[0].gyre("can-stop", "--wait", "--delay=100ms").stdout
    assert nodes[0].metric("gyre_stopping") == 1

    nodes[2].start()
    nodes.wait_until_healthy()
    first, second = sorted(nodes[:2], key=lambda node: members(node)[node.name]["node"])
    waits = together(
        *(lambda node=node: node.json("can-stop", "--wait", "--delay=2s", "--wait-max=3s", code=None) for node in (first, second))
    )
    assert [wait["blockers"] for wait in waits] == [[], [{"name": first.name, "cause": "stopping"}]]

    # The partitions have no quorum left, so one more stop changes nothing.
    stop(nodes, nodes[1], nodes[2])
    assert nodes[0].json("can-stop")["can_stop"]


def test_a_leaving_node_stays_until_its_readiness_probe_has_failed(cluster):
    nodes = start(cluster, 4)
    probed = time.monotonic()
    assert nodes[3].http("GET", "/readyz?replica").status == 200
    nodes[0].gyre("leave", "n4")
    refusals = set()
    while nodes[3].is_running:
        try:
            response = nodes[3].http("GET", "/buckets/play/keys/missing")
        except OSError:
            break
        if response.status == 503:
            assert time.monotonic() - probed >= 8
            refusals.add(response.text)
        time.sleep(0.05)
    assert refusals and all("leaving" in text and "send the request to another node" in text for text in refusals)


def test_the_documented_rolling_restart_causes_no_error_at_the_running_nodes(cluster):
    section = (ROOT / "docs/operating/operations.md").read_text().partition("## Restart the cluster")[2]
    before, after = re.search(r"```sh\n(.*?)```", section, re.DOTALL)[1].split("sudo systemctl restart gyre\n")
    assert "can-stop" in before
    nodes = cluster(5)

    def run(script, node):
        prelude = 'sudo() { shift; "$0" "$@"; }\n'
        variables = environment({"GYRE_NODES": node.admin_socket})
        subprocess.run(["bash", "-euc", prelude + script, node.binary], env=variables, check=True, capture_output=True, timeout=120)

    for node in nodes:
        with CheckedLoad([other for other in nodes if other is not node], 200) as load:
            until(lambda load=load: len(load.requests) > 40, "the load is running")
            run(before, node)
            node.restart()
            run(after, node)
        load.assert_no_errors(0)
        load.assert_reads_are_current()
