"""Upgrades a cluster under load and rolls it back, as docs/operating/upgrade.md describes. GYRE_OLD_BINARY is the earlier version."""

import os
import shutil
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import StartupError, gyre, is_error, until
from stores import BALLOTS_FORMAT, DISK_FORMAT, cluster_id, disk_format
from upgrade_clients import HTTP, Bank, Counter, Heritage, Members, Pairs, Ranges, Redis, Shell, Wrong

TRANSACTIONS_FORMAT = 10
REGIONS_FORMAT = 16
CLUSTER_ID_FORMAT = 19
# How long the clients work with each combination of versions.
LOAD_SECONDS = 3


class Upgrade:
    """A cluster of three or more nodes, each of which runs the old or the new program."""

    def __init__(self, cluster, old, count):
        self.old = old
        self.new = cluster.binary
        self.nodes = cluster(count, binary=old, wait=False, strict_redis="on" if count > 3 else None)
        self.nodes[0].configure(seed=[node.address for node in self.nodes[1:]])
        self.wait_until_healthy(old)
        if count > 3:
            # The clients expect to read their own writes, which is not guaranteed if a fallback node counts toward a quorum.
            for bucket in "default", "load":
                assert self.gyre(old, "bucket", "set", bucket, "sloppy=off", "--timeout=10s").code == 0
        # Nodes of 8569ea5 have neither scripts nor MULTI.
        self.old_has_scripts = not is_error(self.nodes[0].client()("EVAL", "return 1", 0))
        old_format = self.formats()["read_by_all"]
        self.old_format = old_format
        self.old_is_atomic = old_format >= TRANSACTIONS_FORMAT
        # Whether the old program can still open the data directories after the last node was upgraded.
        self.is_reversible = old_format >= DISK_FORMAT
        # The earliest versions lack the interfaces that the clients of counters and sets use.
        self.old_has_collections = old_format >= REGIONS_FORMAT
        self.cluster_id = None
        self.restarting = None
        self.no_kill_in_progress = threading.Event()
        self.no_kill_in_progress.set()
        self.completed = threading.Event()
        self.stopping = threading.Event()

    @property
    def old_nodes(self):
        return [node.name for node in self.nodes if node.binary == self.old]

    def gyre(self, binary, *words):
        return gyre(*words, binary=binary, code=None, env={"GYRE_NODES": ",".join(node.address for node in self.nodes)})

    def status(self, *flags, binary=None):
        return self.gyre(binary or self.new, "status", "--timeout=10s", *flags)

    def formats(self):
        return self.status("--json").json()["format"]

    def wait_until_healthy(self, binary=None):
        def is_healthy():
            status = self.status("--json", binary=binary)
            if status.code != 0:
                return False
            members = status.json()["nodes"]
            return status.json()["healthy"] and len(members) == len(self.nodes) and not any(member["hints_pending"] for member in members)

        until(is_healthy, "the cluster is healthy and has no hints", interval=0.2)

    def move(self, name, binary, how=signal.SIGTERM):
        """Restarts a node with this program, and checks what the status and the disks say afterwards."""
        (node,) = (node for node in self.nodes if node.name == name)
        print(f"{time.strftime('%H:%M:%S')} restarting {name} with {binary} after {how.name}")
        self.restarting = node
        if how == signal.SIGKILL:
            self.no_kill_in_progress.clear()
            node.kill()
            self.no_kill_in_progress.set()
        node.restart(how, binary=binary)
        self.wait_until_healthy()
        old_nodes = self.old_nodes
        is_mixed = 0 < len(old_nodes) < len(self.nodes)
        status = self.status().stdout
        assert ("can roll back" in status) == is_mixed, status
        assert ("only until the last node is upgraded" in status) == (is_mixed and not self.is_reversible), status
        # Nothing waits for an old node if the new version adds no format.
        is_format_mixed = any(member["format"] > self.old_format for member in self.status("--json").json()["nodes"])
        assert self.formats()["waits_for"] == (old_nodes if is_mixed and is_format_mixed else [])
        if len(old_nodes) < len(self.nodes):
            warns = is_mixed and not self.old_is_atomic
            until(lambda: (text := self.status().stdout) and ("not atomic" in text) == warns, f"the warning about transactions is {warns}")
        if not old_nodes:
            self.completed.set()
        time.sleep(LOAD_SECONDS)
        if old_nodes and not self.is_reversible:
            assert max(self.disk_formats()) < DISK_FORMAT
        else:
            until(lambda: self.disk_formats() == {DISK_FORMAT}, f"all data directories have format {DISK_FORMAT}")
        if old_nodes and self.old_format < CLUSTER_ID_FORMAT:
            assert self.cluster_ids() == {None}
        else:
            until(lambda: None not in self.cluster_ids(), "all nodes have a cluster ID")
            self.cluster_id = self.cluster_id or cluster_id(node.data)
            assert self.cluster_ids() == {self.cluster_id}

    def cluster_ids(self):
        return {cluster_id(node.data) for node in self.nodes}

    def disk_formats(self):
        return {disk_format(node.data) for node in self.nodes}


def upgrade_with_rollbacks(upgrade, heritage):
    old, new = upgrade.old, upgrade.new

    def move_others(binary):
        for node in upgrade.nodes[3:]:
            upgrade.move(node.name, binary)

    time.sleep(LOAD_SECONDS)
    # Every version can be rolled back while one member still runs it.
    upgrade.move("n1", new)
    upgrade.move("n2", new)
    move_others(new)
    heritage.expect_same()
    upgrade.move("n1", old, signal.SIGKILL)
    upgrade.move("n3", new)
    upgrade.move("n2", old)
    upgrade.move("n3", old)
    move_others(old)
    upgrade.move("n2", new, signal.SIGKILL)
    move_others(new)
    upgrade.move("n3", new)
    upgrade.move("n1", new)
    upgrade.move("n1", new, signal.SIGKILL)
    upgrade.move("n2", new, signal.SIGKILL)
    if upgrade.is_reversible:
        assert upgrade.formats()["can_go_back_to_format"] == DISK_FORMAT
        for binary in old, new:
            upgrade.move("n3", binary, signal.SIGKILL)
            upgrade.move("n1", binary)
            upgrade.move("n2", binary)


def check_rollback_is_refused(upgrade):
    node = upgrade.nodes[2]
    with pytest.raises(StartupError) as refusal:
        node.restart(binary=upgrade.old)
    assert refusal.value.code > 0 and f"format {DISK_FORMAT}" in refusal.value.output
    node.start(binary=upgrade.new)
    upgrade.wait_until_healthy()
    # The status may offer a later version that has the same format on disk.
    assert upgrade.formats()["can_go_back_to_format"] in (None, DISK_FORMAT)


@pytest.mark.long
@pytest.mark.timeout(1200)
@pytest.mark.skipif(not os.environ.get("GYRE_OLD_BINARY"), reason="needs GYRE_OLD_BINARY; run by Tests/long/50-rolling-upgrade")
@pytest.mark.parametrize("node_count", [3, 5])
def test_rolling_upgrade_and_rollback_lose_no_write(cluster, node_count):
    old = os.path.abspath(os.environ["GYRE_OLD_BINARY"])
    if node_count > 3 and "--strict-redis" not in gyre("serve", "--help", binary=old).stdout:
        pytest.skip("needs 0.15.0 or later as GYRE_OLD_BINARY")
    upgrade = Upgrade(cluster, old, node_count)
    # There are so many banks that a kill interrupts some of them in the middle of a transfer.
    counts = {Redis: 2, HTTP: 2, Shell: 1, Pairs: 2, Bank: 12}
    if upgrade.old_has_collections:
        counts |= {Counter: 1, Members: 1}
    if upgrade.old_format >= BALLOTS_FORMAT:
        counts |= {Ranges: 2}
    clients = [kind(upgrade, f"{kind.__name__.lower()}{number}") for kind, count in counts.items() for number in range(count)]
    heritage = Heritage(upgrade, "heritage")
    heritage.leave()
    with ThreadPoolExecutor(len(clients)) as pool:
        futures = [pool.submit(client.run) for client in clients]
        try:
            upgrade_with_rollbacks(upgrade, heritage)
        finally:
            upgrade.stopping.set()
        for future in futures:
            future.result()
    if not upgrade.is_reversible:
        check_rollback_is_refused(upgrade)
    until(lambda: upgrade.status("--json").json()["strict"]["databases_in_force"] == 16, "all Redis databases have become strict")
    heritage.expect_same()
    heritage.change()
    heritage.reset_unseen()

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


@pytest.mark.long
def test_an_upgraded_node_without_data_or_seeds_rejoins_older_nodes(cluster, old):
    first, second, wiped = nodes = cluster(3, binary=old, partitions=16, replace_after="1s")
    if not cluster_id(first.data):
        pytest.skip("needs 0.13.0 or later as GYRE_OLD_BINARY")
    assert first.client()("SET", "cart", "apples") == "OK"
    wiped.kill()
    shutil.rmtree(wiped.data)
    with first.paused(), second.paused():
        wiped.start(binary=cluster.binary, seed=None)
        until(lambda: cluster_id(wiped.data), "the node has formed a cluster of its own")
    nodes.wait_until_healthy()
    assert disk_format(wiped.data) == disk_format(first.data)
    wiped.restart(binary=old)
    nodes.wait_until_healthy()
    assert wiped.client()("GET", "cart") == "apples"
