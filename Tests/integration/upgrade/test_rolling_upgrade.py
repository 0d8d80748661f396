"""Upgrades a cluster of the previous release under load and rolls it back, as docs/operating/upgrade.md describes."""

import shutil
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import StartupError, gyre, until
from harness.formats import CURRENT_FORMAT, PREVIOUS_FORMAT, disk_format
from releases import PREVIOUS_RELEASE, check_users, check_values, write_sample
from stores import cluster_id
from upgrade_clients import HTTP, Bank, Counter, Members, Pairs, Ranges, Redis, Shell, Wrong

pytestmark = pytest.mark.long

# How long the clients work with each combination of versions.
LOAD_SECONDS = 3


class Upgrade:
    """A cluster of three or more nodes, each of which runs the previous or the current program."""

    def __init__(self, cluster, previous, count):
        self.previous = previous
        self.current = cluster.binary
        self.nodes = cluster(count, binary=previous, wait=False)
        self.nodes[0].configure(seed=[node.address for node in self.nodes[1:]])
        self.wait_until_healthy()
        if count > 3:
            # The clients expect to read their own writes, which is not guaranteed if a fallback node counts toward a quorum.
            self.nodes[0].gyre("strict-redis", "on")
            for bucket in "default", "load":
                self.nodes[0].gyre("bucket", "set", bucket, "sloppy=off")
        self.cluster_id = cluster_id(self.nodes[0].data)
        self.restarting = None
        self.no_kill_in_progress = threading.Event()
        self.no_kill_in_progress.set()
        self.stopping = threading.Event()

    def gyre(self, binary, *words):
        return gyre(*words, binary=binary, code=None, env={"GYRE_NODES": ",".join(node.address for node in self.nodes)})

    def status(self):
        return self.gyre(self.current, "status", "--json", "--timeout=10s")

    def wait_until_healthy(self):
        def is_healthy():
            status = self.status()
            if status.code != 0:
                return False
            members = status.json()["nodes"]
            return status.json()["healthy"] and len(members) == len(self.nodes) and not any(member["hints_pending"] for member in members)

        until(is_healthy, "the cluster is healthy and has no hints", interval=0.2)

    def move(self, node, binary, how=signal.SIGTERM):
        """Restarts a node with this program, and lets the clients work for a while."""
        print(f"{time.strftime('%H:%M:%S')} restarting {node.name} with {binary} after {how.name}")
        self.restarting = node
        if how == signal.SIGKILL:
            self.no_kill_in_progress.clear()
            node.kill()
            self.no_kill_in_progress.set()
        node.restart(how, binary=binary)
        self.wait_until_healthy()
        time.sleep(LOAD_SECONDS)
        assert {cluster_id(node.data) for node in self.nodes} == {self.cluster_id}

    def upgrade(self, node, how=signal.SIGTERM):
        node.configure(hold_format="on")
        self.move(node, self.current, how)
        assert self.disk_formats() == {PREVIOUS_FORMAT}
        assert node.name in self.status().json()["format"]["held_by"]

    def roll_back(self, node, how=signal.SIGTERM):
        node.configure(hold_format=None)
        self.move(node, self.previous, how)
        assert self.disk_formats() == {PREVIOUS_FORMAT}

    def end_hold(self):
        self.nodes[0].gyre("settings", "set", "hold-format=off")
        for node in self.nodes:
            node.configure(hold_format=None)
        until(lambda: self.disk_formats() == {CURRENT_FORMAT}, "all data directories have the current format")

    def disk_formats(self):
        return {disk_format(node.data) for node in self.nodes}


def upgrade_with_rollbacks(upgrade):
    first, second, *others = upgrade.nodes
    time.sleep(LOAD_SECONDS)
    # A rollback in the middle of the upgrade, after a crash.
    upgrade.upgrade(first)
    upgrade.upgrade(second)
    upgrade.roll_back(first, signal.SIGKILL)
    for node in *others, first:
        upgrade.upgrade(node)
    # A rollback after the last node.
    for node in upgrade.nodes:
        upgrade.roll_back(node)
    check_values(first, PREVIOUS_RELEASE)

    upgrade.upgrade(second, signal.SIGKILL)
    for node in *others, first:
        upgrade.upgrade(node)
    upgrade.end_hold()
    for node in first, second:
        upgrade.move(node, upgrade.current, signal.SIGKILL)


def check_rollback_is_refused(upgrade):
    node = upgrade.nodes[2]
    with pytest.raises(StartupError, match=f"format {CURRENT_FORMAT}"):
        node.restart(binary=upgrade.previous)
    node.start(binary=upgrade.current)
    upgrade.wait_until_healthy()


@pytest.mark.timeout(1200)
@pytest.mark.parametrize("node_count", [3, 5])
def test_rolling_upgrade_and_rollback_lose_no_write(cluster, previous, node_count):
    upgrade = Upgrade(cluster, previous, node_count)
    write_sample(upgrade.nodes[0], PREVIOUS_RELEASE)
    # There are so many banks that a kill interrupts some of them in the middle of a transfer.
    counts = {Redis: 2, HTTP: 2, Shell: 1, Pairs: 2, Bank: 12, Counter: 1, Members: 1, Ranges: 2}
    clients = [kind(upgrade, f"{kind.__name__.lower()}{number}") for kind, count in counts.items() for number in range(count)]
    with ThreadPoolExecutor(len(clients)) as pool:
        futures = [pool.submit(client.run) for client in clients]
        try:
            upgrade_with_rollbacks(upgrade)
        finally:
            upgrade.stopping.set()
        for future in futures:
            future.result()
    if CURRENT_FORMAT > PREVIOUS_FORMAT:
        check_rollback_is_refused(upgrade)
    until(lambda: upgrade.status().json()["strict"]["databases_in_force"] == 16, "all Redis databases have become strict")
    check_values(upgrade.nodes[2], PREVIOUS_RELEASE)
    check_users(upgrade.nodes[2], PREVIOUS_RELEASE)

    for client in clients:
        assert client.kept, f"{client.name} has written nothing"
        for key in client.kept:
            # Each check asks the next node.
            for _ in upgrade.nodes:
                try:
                    client.check(key)
                    client.figures["values read at the end"] += 1
                except Wrong as error:
                    client.problems.append(f"at the end: {error}")
        print(f"{client.name}: {', '.join(f'{count} {what}' for what, count in sorted(client.figures.items()))}")
    problems = [problem for client in clients for problem in client.problems[:10]]
    assert not problems, "\n".join(problems)


@pytest.mark.parametrize(
    ("node_count", "choice", "is_strict"),
    [(5, None, True), (5, "command", False), (5, "option", False), (3, "command", True), (3, "option", True), (3, "property", True)],
)
def test_an_upgrade_makes_the_databases_strict_unless_a_large_cluster_has_chosen_otherwise(
    cluster, previous, node_count, choice, is_strict
):
    nodes = cluster(node_count, binary=previous, partitions=16, strict_redis="off" if choice == "option" else None)
    if choice == "command":
        nodes[0].gyre("strict-redis", "off")
    if choice == "property":
        nodes[0].gyre("bucket", "set", "redis", "sloppy=on")
    count = 0

    def increment():
        nonlocal count
        for node in nodes:
            count += 1
            assert node.client()("INCR", "count") == count

    for node in nodes:
        increment()
        node.restart(binary=cluster.binary)
        nodes.wait_until_healthy()
    until(lambda: {disk_format(node.data) for node in nodes} == {CURRENT_FORMAT}, "all nodes have adopted the format")
    wanted = "in_force" if is_strict else "off"
    until(lambda: {node.json("bucket", "show", "redis")["strict"] for node in nodes} == {wanted}, f"the guarantee is {wanted}")
    increment()

    nodes[0].gyre("strict-redis", "off")
    nodes.stop()
    nodes.start()
    assert {node.json("bucket", "show", "redis")["strict"] for node in nodes} == {"off"}


def test_upgraded_node_without_data_or_seeds_rejoins_nodes_of_the_previous_release(cluster, previous):
    first, second, wiped = nodes = cluster(3, binary=previous, partitions=16, replace_after="1s")
    assert first.client()("SET", "cart", "apples") == "OK"
    wiped.kill()
    shutil.rmtree(wiped.data)
    with first.paused(), second.paused():
        wiped.start(binary=cluster.binary, seed=None)
        until(lambda: cluster_id(wiped.data), "the node has formed a cluster of its own")
    nodes.wait_until_healthy()
    assert disk_format(wiped.data) == PREVIOUS_FORMAT
    wiped.restart(binary=previous)
    nodes.wait_until_healthy()
    assert wiped.client()("GET", "cart") == "apples"
