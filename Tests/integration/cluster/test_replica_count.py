"""The number of replicas, N, changes as docs/operating/members.md describes, while clients write and nodes are killed."""

import contextlib
import json
import threading
import time

import pytest
from harness import Error, StartupError, until
from harness.formats import CURRENT_FORMAT

KEYS = [f"key:{number}" for number in range(2000)]


class Failed(Exception):
    """An error reply."""


class Writer(threading.Thread):
    """Writes through one node and reads through the next: a string, a counter that all share, and two keys of one transaction."""

    def __init__(self, nodes, number):
        super().__init__(daemon=True)
        self.nodes = [nodes[number], nodes[(number + 1) % len(nodes)]]
        self.key = f"writer:{number}"
        self.rounds = 0
        self.counted = 0
        self.tried = 0
        self.failures = []
        self.wrong = []
        self.is_over = False
        self.start()

    def run(self):
        while not self.is_over:
            try:
                with self.nodes[0].client() as one, self.nodes[1].client() as other:
                    while not self.is_over:
                        self.round(one, other)
            except (Failed, OSError) as error:
                self.failures.append(repr(error))
                time.sleep(0.05)

    def round(self, one, other):
        def checked(reply):
            if isinstance(reply, Error):
                raise Failed(reply)
            return reply

        self.tried += 1
        key = f"{self.key}:{self.tried}"
        twins = [f"{self.key}:left", f"{self.key}:right"]
        checked(one("SET", key, self.tried))
        if (read := checked(other("GET", key))) != str(self.tried):
            self.wrong.append(f"{key} was written, and read as {read}")
        checked(one("INCR", "counter"))
        self.counted += 1
        checked(one.multi(*(["INCR", twin] for twin in twins)))
        if len(set(read := checked(other.multi(*(["GET", twin] for twin in twins))))) != 1:
            self.wrong.append(f"{twins} were read as {read}")
        self.rounds += 1
        time.sleep(0.002)


@contextlib.contextmanager
def writing(nodes, may_fail):
    def wait_for_progress():
        before = [writer.rounds for writer in writers]
        until(lambda: all(writer.rounds > rounds + 5 for writer, rounds in zip(writers, before, strict=True)), "all clients write")

    nodes[0].client()("DEL", "counter")
    writers = [Writer(nodes, number) for number in range(len(nodes))]
    try:
        wait_for_progress()
        yield
        wait_for_progress()
    finally:
        for writer in writers:
            writer.is_over = True
    for writer in writers:
        writer.join()
        assert not writer.wrong, writer.wrong[:3]
        assert may_fail or not writer.failures, writer.failures[:3]
    client = nodes[-1].client()
    counted = sum(writer.counted for writer in writers)
    count = int(client("GET", "counter"))
    failures = sum(len(writer.failures) for writer in writers)
    assert counted <= count <= counted + failures, (counted, count, failures)
    assert client.pipeline([["GET", key] for key in KEYS]) == KEYS


def expect_copies(nodes, replicas):
    """Every key is on N disks, and every directory has recorded N."""
    keys = nodes[0].client()("DBSIZE")

    def copies():
        return sum(row["keys"] - row["tombstones"] for row in nodes[0].json("status")["nodes"])

    until(lambda: copies() == keys * replicas, f"{keys} keys have {replicas} copies each")
    identities = [json.loads((node.data / "identity.json").read_text()) for node in nodes]
    assert [(identity["format_version"], identity["replicas"]) for identity in identities] == [(CURRENT_FORMAT, replicas)] * len(nodes)


def fill(node):
    assert set(node.client().pipeline([["SET", key, key] for key in KEYS])) == {"OK"}


def restart(node, nodes, replicas=None, reads=None, writes=None):
    node.restart(replicas=replicas, reads=reads, writes=writes)
    nodes.wait_until_healthy()


def test_one_node_grows_to_three_replicas(cluster):
    nodes = cluster(1, partitions=256)
    first = nodes[0]
    fill(first)
    assert "3 replicas need 3 nodes, but only 1 has joined" in first.gyre("replicas", 3, "--yes", code=64).output
    restart(first, nodes, reads=1, writes=1)
    # New nodes take the N of the cluster.
    nodes.add(replicas=None, wait=False)
    nodes.add(replicas=None)
    assert "with R = 1 and W = 1 of 3 replicas, a read could miss a write" in first.gyre("replicas", 3, "--yes", code=64).output
    restart(first, nodes, replicas=1)
    assert "N changes from 1 to 3, R changes from 1 to 2, W changes from 1 to 2" in first.gyre("plan", "replicas", 3).output
    assert "nothing was changed" in first.gyre("replicas", 3, code=64).output
    assert first.gyre("replicas").output == "N is 1\n"

    with writing(nodes, may_fail=False):
        assert nodes[1].json("replicas", 3, "--yes", "--wait")["done"]
    expect_copies(nodes, 3)

    # Nodes start and join with any --replicas or none, and the status names those that differ.
    restart(first, nodes, replicas=1)
    restart(nodes[1], nodes)
    nodes.add(replicas=2)
    assert "N is 3, so --replicas 1 on n1 and --replicas 2 on n4 no longer apply" in first.gyre("status").output


@pytest.mark.parametrize(
    "changes",
    [
        pytest.param([(4, ["n3"])], id="one-change"),
        pytest.param([(2, ["n1"]), (4, ["n3"]), (3, ["n1", "n2", "n3", "n4"])], id="three-changes", marks=pytest.mark.long),
    ],
)
def test_replicas_fall_and_rise_while_nodes_are_killed(cluster, changes):
    nodes = cluster(4, partitions=256)
    first = nodes[0]
    fill(first)
    interrupted = 0
    for replicas, victims in changes:
        with writing(nodes, may_fail=True):
            first.gyre("replicas", replicas, "--yes")
            for node in nodes:
                if node.name in victims:
                    node.kill()
            if nodes[1].is_running:
                interrupted += "is changing to" in nodes[1].gyre("replicas").output
            nodes.start(wait=False)
            first.gyre("replicas", replicas, "--wait")
            nodes.wait_until_healthy()
        expect_copies(nodes, replicas)
    assert interrupted, "every change had finished before the kill"

    with writing(nodes, may_fail=False):
        first.gyre("replicas", 1, "--yes", "--wait")
    expect_copies(nodes, 1)


def test_quorums_above_three_are_checked_against_the_n_of_the_cluster(cluster):
    (first,) = nodes = cluster(1, partitions=16, replicas=5, wait=False)
    until(lambda: first.json("status")["cluster_id"], "the cluster has formed")
    first.restart(replicas=None, reads=4)
    second = nodes.add(wait=False, replicas=None, writes=5)
    until(lambda: [row["state"] for row in second.json("status")["nodes"]] == ["normal"] * 2, "the new node has joined")
    with pytest.raises(StartupError, match=r"\(N = 5\), not 6"):
        nodes.add(replicas=None, reads=6)
    with pytest.raises(StartupError, match=r"\(N = 3\), not 4; .* set --replicas"):
        nodes.add(replicas=None, reads=4, seed=None)
