"""Upgrades recorded clusters whose nodes were all stopped, as docs/operating/upgrade.md describes."""

import functools

import pytest
from harness import served, until
from harness.formats import CURRENT_FORMAT, PREVIOUS_FORMAT, disk_format
from histories import check_histories, continue_histories
from releases import HINTED_OBJECTS, LEDGER_ENTRIES, RELEASES, check_objects, check_users, check_values, is_at_least
from stores import check_every_type, check_large_values, cluster_id, extract, member_status


def ledger_length(client):
    """Checks that no transaction has taken effect in part, and returns the number of those that have."""
    debit, credit, length = served(lambda: client.multi(["GET", "debit"], ["GET", "credit"], ["LLEN", "ledger"]))
    assert int(debit) == int(credit) == length
    return length


def check_release(release, node):
    check_values(node, release)
    check_objects(node, HINTED_OBJECTS)
    check_histories(node, release)
    check_users(node, release)
    if is_at_least(release, "0.26.0"):
        assert ledger_length(node.client()) in (LEDGER_ENTRIES, LEDGER_ENTRIES + 1)


def check_format21(node):
    check_every_type(node.client())
    check_large_values(node.client(), 300)
    assert ledger_length(node.client()) >= 100


def check_format25(node):
    check_every_type(node.client(), 203)
    check_large_values(node.client(), 100)
    assert node.client()("EXISTS", "stale", "brief") == 0
    assert ledger_length(node.client()) == 1


def check_format27(node):
    check_every_type(node.client())


CHECKS = {f"release-{release}": functools.partial(check_release, release) for release in RELEASES}
CHECKS |= {"format21": check_format21, "format25": check_format25, "format27": check_format27}
# The node that was leaving when the cluster was killed.
LEAVING = {"format27": "n3"}
# CI removes a node only from the oldest and the newest release, and from the cluster with an unfinished ring change.
CI_REMOVALS = {f"release-{RELEASES[0]}", f"release-{RELEASES[-1]}", *LEAVING}
REPLICAS = 3


class Recorded:
    """The directories of a recorded cluster, and the nodes that have been started on them."""

    def __init__(self, cluster, recording):
        extract(recording, cluster.directory)
        self.directories = {data.name: data for data in sorted(cluster.directory.glob("n?"))}
        self.recorded_id = cluster_id(self.directories["n1"])
        self.release = recording.partition("release-")[2]
        self.leaving = LEAVING.get(recording)
        self.check = CHECKS[recording]
        self.new_value = None
        self.nodes = cluster(0, partitions=8)

    def start(self, name):
        node = self.nodes.add(name, data=self.directories[name], wait=False)
        assert disk_format(node.data) >= PREVIOUS_FORMAT
        return node

    def check_with_quorum(self, node):
        """Checks all data, and writes a key, as soon as the nodes that have been started know each other."""

        def running():
            return [member for member in node.json("status", code=None)["nodes"] if member["state"] != "down"]

        until(lambda: len(running()) == len(self.nodes), "the nodes have met")
        assert served(lambda: node.client()("SET", "new", "value")) == "OK"
        self.new_value = "value"
        self.check(node)

    def check_upgrade_is_complete(self):
        for node in self.nodes:
            if node.name == self.leaving:
                assert node.wait_for_exit() == 0
        members = self.nodes.running
        first = members[0]
        until(lambda: all(cluster_id(node.data) for node in members), "all nodes have a cluster ID")
        assert {cluster_id(node.data) for node in members} == {self.recorded_id or cluster_id(first.data)}
        until(lambda: {disk_format(node.data) for node in members} == {CURRENT_FORMAT}, "all nodes have the current format")
        until(lambda: first.json("status")["strict"]["databases_in_force"] == 16, "the Redis databases are strict")

        # A cluster of fewer than N nodes is not healthy.
        for number in range(len(members), REPLICAS):
            self.nodes.add(f"new{number}", wait=False)
        self.nodes.wait_until_healthy()
        until(lambda: not any(member["hints_pending"] for member in first.json("status")["nodes"]), "no hints are left")
        for node in self.nodes.running:
            self.check(node)
            assert node.client()("GET", "new") == self.new_value
        if self.release:
            continue_histories(self.nodes.running, self.release)


@pytest.mark.parametrize("recording", CHECKS)
def test_nodes_start_one_at_a_time_and_serve_with_a_quorum(cluster, recording):
    recorded = Recorded(cluster, recording)
    # Without n2, every quorum includes a node that has missed the last writes.
    last = recorded.leaving or "n2"
    started = [recorded.start(name) for name in recorded.directories if name != last]
    recorded.check_with_quorum(started[-1])
    recorded.start(last)
    recorded.check_upgrade_is_complete()


# n1 has coordinated the writes and has hints. They are meant for n3.
@pytest.mark.parametrize("lost", ["n1", pytest.param("n3", marks=pytest.mark.long)])
@pytest.mark.parametrize("recording", [pytest.param(name, marks=[] if name in CI_REMOVALS else pytest.mark.long) for name in CHECKS])
def test_node_that_never_returns_is_removed(cluster, recording, lost):
    recorded = Recorded(cluster, recording)
    first, second, *_ = [recorded.start(name) for name in recorded.directories if name != lost]
    until(lambda: member_status(first, second.name)["state"] != "down", "the nodes have met")
    until(lambda: member_status(first, lost)["state"] == "down", f"{lost} is down")
    # While one of three nodes is leaving, a write needs both of the others.
    if recorded.leaving in (None, lost):
        recorded.check_with_quorum(first)
    if recorded.recorded_id is None:
        assert {cluster_id(node.data) for node in recorded.nodes} == {None}
        assert first.json("status")["strict"]["databases_in_force"] == 0
    first.gyre("remove", lost, "--force")
    recorded.check_upgrade_is_complete()


@pytest.mark.parametrize("release", RELEASES)
def test_pending_hints_are_kept_and_delivered(cluster, release):
    extract(f"release-{release}", cluster.directory)
    nodes = cluster(0, partitions=8, anti_entropy="off")
    first, _ = (nodes.add(name, data=cluster.directory / name, wait=False) for name in ("n1", "n2"))

    def hints_for_n3():
        return member_status(first, "n3")["hints_pending"]

    until(hints_for_n3, "the nodes report their hints")
    last = nodes.add("n3", data=cluster.directory / "n3", wait=False)
    until(lambda: hints_for_n3() == 0, "the hints are delivered")
    for node in nodes[:2]:
        node.kill()
    last.restart(reads=1, writes=1)
    check_objects(last, {name: values for name, values in HINTED_OBJECTS.items() if name[0] == "default"})


def test_region_that_never_returns_is_removed(cluster):
    extract("format22", cluster.directory)
    (eu,) = cluster(1, prefix="eu", region="eu", data=cluster.directory / "eu", partitions=8, wait=False)
    until(lambda: eu.client()("GET", "plain") == "value", "the node serves")
    eu.gyre("region", "remove", "us", "--force")
    until(lambda: eu.is_healthy(1), "the remaining region is healthy")
    assert disk_format(eu.data) == CURRENT_FORMAT
    check_every_type(eu.client())
    check_large_values(eu.client(), 100)
    assert eu.client()("ZMSCORE", "board", "m1", "removed") == ["6", None]
