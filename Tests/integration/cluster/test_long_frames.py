"""Records of several MiB travel between nodes over a second connection, as docs/internals/wire.md#long-frames describes."""

import os
import signal
from collections import Counter

import pytest

LONG = 5 << 20


def write_and_check(nodes, clients, letter):
    """Long and short writes of one key take effect in the order of their pipeline, at owners and at the other node."""
    for client in clients:
        for last in (letter, letter * LONG):
            values = ["a", "b" * LONG, "c", "d" * LONG, last]
            assert client.pipeline([["SET", "k", value] for value in values]) == ["OK"] * len(values)
            assert [reader("GET", "k") == last for reader in clients] == [True] * len(clients)
    assert not [node for node in nodes if "second connection" in node.log(since_start=True)]


@pytest.mark.parametrize("encrypted", [False, True])
def test_long_values_keep_their_order_and_survive_a_restart(cluster, encrypted):
    nodes = cluster(3, partitions=8, replicas=2, log_level="debug", **({"certificates": True} if encrypted else {}))
    write_and_check(nodes, [node.client() for node in nodes], "x")
    assert not [node for node in nodes if "lost the connection to peer" in node.log().rpartition("ring changed")[2]]

    nodes[1].restart(signal.SIGKILL)
    nodes.wait_until_healthy()
    write_and_check(nodes, [node.client() for node in nodes], "y")


def test_backup_and_export_sync_a_large_file_in_steps(cluster, tmp_path):
    (node,) = cluster(1, partitions=8)
    assert node.client()("SET", "k", os.urandom(20 << 20)) == "OK"
    for command in ("backup", "export"):
        lines = node.gyre(command, tmp_path / command, env=cluster.preload("print_fsync")).stderr.splitlines()
        syncs = Counter(line for line in lines if line.startswith("fsync ") and line.endswith(".part"))
        assert max(syncs.values()) == 3, syncs
