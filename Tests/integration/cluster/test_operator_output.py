"""What `gyre ring`, `plan` and `status` tell an operator, and what a command says about a wrong port."""

import re
import socket
import threading

import pytest
from harness import until
from harness.cli import gyre

OPTIONS = {"partitions": 64, "durability": "none"}


@pytest.fixture(scope="module")
def nodes(module_cluster):
    """One node with weight 2, in a cluster that wants three replicas."""
    nodes = module_cluster(1, wait=False, replicas=3, weight=2, **OPTIONS)
    until(lambda: nodes[0].json("ring")["nodes"], "the node owns the ring")
    return nodes


def test_lone_node_has_the_whole_share(nodes):
    (node,) = nodes[0].json("ring")["nodes"]
    assert (node["share"], node["partitions"]) == (1, 64)
    assert nodes[0].json("status")["nodes"][0]["share"] == 1
    assert " 100.0% " in nodes[0].gyre("status").stdout
    assert nodes[0].gyre("ring").stdout.startswith("64 partitions, 1 replica of each (N=3, but there are too few nodes)")


def test_ring_shows_virtual_nodes(nodes):
    assert nodes[0].json("ring")["nodes"][0]["virtual_nodes"] == 384
    headings, row = nodes[0].gyre("ring").stdout.splitlines()[1:3]
    assert re.split(r"  +", headings) == ["NAME", "NODE", "WEIGHT", "VIRTUAL NODES", "PARTITIONS", "SHARE"]
    assert row.split()[2:] == ["2", "384", "64", "100.0%"]


def test_ring_shows_the_path_from_a_key_to_its_replicas(nodes):
    place = nodes[0].json("ring", "cart")
    assert nodes[0].gyre("ring", "cart").stdout.splitlines() == [
        f"token      {place['token']}  (hash of key 'cart' in bucket 'default')",
        f"partition  {place['partition']}  (contains the token; the ring has 64 equal partitions)",
        f"replica 1  n1  {place['owners'][0]['node']}",
    ]


@pytest.mark.parametrize(("listener", "name"), [("resp", "a Redis port"), ("http", "is an HTTP port")])
def test_wrong_port_is_named(nodes, listener, name):
    """A Redis port replies only if the checksum of the handshake contains a newline, which depends on the protocol version."""
    address = f"127.0.0.1:{nodes[0].ports[listener]}"
    error = gyre("get", "k", f"--node={address}", "--timeout=20s", code=69).stderr
    assert address in error and name in error and "usually 7400" in error


@pytest.mark.parametrize(
    ("greeting", "text"), [(b"-DENIED protected mode", "is a Redis port"), (b"220 ready", "does not speak the Gyre protocol")]
)
def test_server_that_answers_in_another_protocol_is_named(greeting, text):
    with socket.create_server(("127.0.0.1", 0)) as server:

        def greet():
            try:
                while True:
                    with server.accept()[0] as connection:
                        connection.sendall(greeting + b"\r\n")
                        while connection.recv(4096):
                            pass
            except OSError:
                return

        threading.Thread(target=greet, daemon=True).start()
        address = f"127.0.0.1:{server.getsockname()[1]}"
        error = gyre("get", "k", f"--node={address}", "--timeout=20s", code=69).stderr
        server.shutdown(socket.SHUT_RDWR)
    assert f"{address} {text}" in error and "usually 7400" in error


@pytest.mark.parametrize("flag", ["--r", "--reads"])
def test_get_accepts_both_spellings_of_r(nodes, flag):
    assert "not found" in nodes[0].gyre("get", "missing", flag, "1", code=1).stderr


def test_plan_lets_a_small_cluster_grow_by_one_node(cluster):
    nodes = cluster(1, wait=False, replicas=3, **OPTIONS)
    until(lambda: nodes[0].json("ring")["nodes"], "n1 owns the ring")
    nodes.add(wait=False, hold=True)
    until(lambda: nodes[0].json("join")["joining"] == ["n2"], "n2 waits")
    plan = nodes[0].json("plan", "join", "n2")
    assert [(node["name"], node["share"], node["share_after"]) for node in plan["nodes"]] == [("n1", 1, 0.5), ("n2", 0, 0.5)]
    assert (plan["below_n_during"], plan["below_n_after"]) == (64, 64)
    assert "only 0 nodes would remain" in nodes[0].gyre("plan", "leave", "n1", code=64).stderr


def test_status_shows_bloom_filters_at_work(cluster):
    (node,) = cluster(1, **OPTIONS)
    assert set(node.client().pipeline([["SET", f"key{number}", "v"] for number in range(500)])) == {"OK"}
    # A restart moves the keys from memory to an SSTable.
    node.restart()
    until(lambda: node.is_healthy(1), "the node is back")
    assert set(node.client().pipeline([["GET", f"missing{number}"] for number in range(500)])) == {None}
    (counts,) = node.json("status", "--bloom")["nodes"]
    assert counts["reads_avoided"] >= 400
    assert counts["lookups"] == counts["reads_avoided"] + counts["reads_needed"]
    assert node.gyre("status", "--bloom").stdout.startswith("NAME   LOOKUPS   READS AVOIDED   READS NEEDED   AVOIDED\nn1 ")
