"""A ring change that does not fit on the disks is refused, or pauses while writes continue, and has a way out."""

import os
import subprocess

import pytest
from harness import until

# Each disk has a reserve of 52 MiB, and fetches pause below 78 MiB. Four nodes store 215 MiB each, and three would need 285 MiB.
MOUNT = 'mkdir -p "$0" && mount -t tmpfs -o size=320m gyre-test "$0" && exec "$@"'
VALUE_BYTES = 50_000
KEYS = [f"key:{number}" for number in range(6000)]


def write(node, keys, size):
    client = node.client()
    for first in range(0, len(keys), 20):
        assert set(client.pipeline([["SET", key, os.urandom(size)] for key in keys[first : first + 20]])) == {"OK"}


def problems(node):
    return node.json("status")["problems"]


def states(node):
    return {member["name"]: member["state"] for member in node.json("status")["nodes"]}


@pytest.fixture
def nodes(cluster):
    if subprocess.run(["unshare", "--mount", "true"], check=False).returncode != 0:
        pytest.skip("mounting a file system is not permitted")
    nodes = cluster(4, start=False, partitions=256)
    for node in nodes:
        node.configure(wrapper=["unshare", "--mount", "sh", "-c", MOUNT, node.data])
    nodes.start()
    write(nodes[0], KEYS, VALUE_BYTES)
    # If an owner has fallen behind, its hints occupy space on the other disks.
    until(lambda: problems(nodes[0]) == [], "only the keys occupy the disks")
    return nodes


def force_leave(nodes):
    assert "warning: the change needs more disk space" in nodes[0].gyre("leave", "n4", "--ignore-space").stderr
    until(lambda: sum("has paused the ring change" in problem for problem in problems(nodes[0])) == 3, "the fetches have paused")
    write(nodes[0], [f"new:{number}" for number in range(100)], 100)


def assert_kept(node):
    assert node.client().pipeline([["STRLEN", key] for key in KEYS]) == [VALUE_BYTES] * len(KEYS)
    assert node.client()("EXISTS", *(f"new:{number}" for number in range(100))) == 100


def test_a_leave_that_does_not_fit_is_refused_and_can_be_canceled_or_replaced(nodes):
    plan = nodes[0].json("plan", "leave", "n4")
    free = {member["name"]: member["disk_free_bytes_after"] for member in plan["nodes"]}
    assert free.pop("n4") is None and all(after < 52 << 20 for after in free.values())
    assert "n1 lacks about" in plan["warnings"][0]
    assert "warning: the change needs more disk space" in nodes[0].gyre("plan", "leave", "n4").stdout
    for words in ["leave", "n4"], ["commit", plan["hash"]], ["replicas", 4, "--yes"]:
        assert "--ignore-space" in nodes[0].gyre(*words, code=64).stderr
    assert problems(nodes[0]) == []

    force_leave(nodes)
    status = nodes[0].json("status")
    assert "enlarge its disk, or add a node, or run 'gyre cancel'" in status["problems"][0]
    assert {(member["transfer_bytes_per_s"], member["transfer_estimate_s"]) for member in status["nodes"]} == {(0, None)}
    assert nodes[0].json("cancel") == {"outcome": "canceled", "held": [], "staying": ["n4"]}
    nodes.wait_until_healthy()
    assert_kept(nodes[3])

    force_leave(nodes)
    nodes.add(hold=True, wait=False)
    until(lambda: states(nodes[0]).get("n5") == "joining" and nodes[4].http("GET", "/readyz").status == 200, "n5 has the ring")
    nodes[0].gyre("replace", "n4", "--with", "n5", "--wait")
    assert nodes[3].wait_for_exit() == 0
    nodes.wait_until_healthy()
    assert_kept(nodes[4])


@pytest.mark.long
def test_a_new_node_does_not_wait_behind_a_paused_leave(nodes):
    force_leave(nodes)
    nodes.add(wait=False)
    assert nodes[3].wait_for_exit(180) == 0
    nodes.wait_until_healthy()
    assert_kept(nodes[4])


@pytest.mark.long
def test_a_node_that_is_too_small_pauses_its_automatic_join(nodes):
    small = nodes.add(start=False)
    small.start(wrapper=["unshare", "--mount", "sh", "-c", MOUNT.replace("320m", "160m"), small.data])
    until(lambda: any(problem.startswith("n5 has paused") for problem in problems(nodes[0])), "n5 has paused")
    write(nodes[0], [f"new:{number}" for number in range(100)], 100)
    assert nodes[0].json("cancel")["held"] == ["n5"]
    assert "n5 lacks about" in nodes[0].gyre("join", "n5", code=64).stderr
    nodes[0].gyre("leave", "n5", "--wait")
    assert small.wait_for_exit() == 0
    nodes.wait_until_healthy()
    assert_kept(nodes[0])
