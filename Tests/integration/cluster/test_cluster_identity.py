"""Nodes with the same seeds found one cluster, and nodes of different clusters stay apart."""

import contextlib
import itertools
import json
import re
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import gyre, served, until
from harness.formats import PREVIOUS_FORMAT

KEYS = [f"key{number}" for number in range(300)]
# Longer than a node waits for further founders, so that each node has had the time to found a cluster before the next one starts.
START_DELAY_SECONDS = 2.5


def status(node):
    return node.json("status")


def cluster_id(node):
    return status(node).get("cluster_id")


def identity_file(node):
    return json.loads((node.data / "identity.json").read_text())


def member_names(node):
    return sorted(member["name"] for member in status(node)["nodes"] if member["state"] != "removed")


def problem(node, *parts):
    """The problem in the status of `node` that contains all of `parts`, or None."""
    return next((text for text in status(node)["problems"] if all(part in text for part in parts)), None)


def fill(node, value):
    with node.client() as client:
        assert client.pipeline([["SET", key, value] for key in KEYS]) == ["OK"] * len(KEYS)


def count_keys(node, value):
    with node.client() as client:
        return served(lambda: client("MGET", *KEYS)).count(value)


def with_shared_seeds(cluster, count, **options):
    """Nodes that have all of their addresses as seeds. None is started yet."""
    nodes = cluster(count, start=False, partitions=16, **options)
    for node in nodes:
        node.configure(seed=[other.address for other in nodes])
    return nodes


def test_clusters_stay_apart_when_their_addresses_are_swapped(cluster):
    shop = cluster(3, prefix="shop", partitions=16)
    staging = cluster(3, prefix="staging", partitions=16)
    fill(shop[0], "shop")
    fill(staging[0], "staging")
    shop_id = cluster_id(shop[0])
    staging_id = cluster_id(staging[0])
    shop[2].stop()
    staging[2].stop()
    shop[2].ports, staging[2].ports = staging[2].ports, shop[2].ports
    staging[2].start()

    taken = f"a different node responds at {staging[2].address}, the address of shop3"
    until(lambda: problem(shop[0], taken) or len(member_names(shop[0])) > 3, "shop has met the node of staging")
    reported = problem(shop[0], taken)
    shop[2].start()
    until(lambda: all(status(node)["healthy"] for node in shop + staging), "all nodes are healthy")

    assert staging[2].client()("FLUSHALL") == "OK"
    assert count_keys(shop[2], "shop") == 300
    assert count_keys(staging[0], "staging") == 0
    assert [cluster_id(node) for node in shop + staging] == [shop_id] * 3 + [staging_id] * 3
    assert member_names(shop[2]) == ["shop1", "shop2", "shop3"]
    assert f"its cluster ID is {staging_id} instead of {shop_id}" in reported
    assert re.search(f"{staging[2].address}.*{staging_id}.*{shop_id}", shop[0].log() + shop[1].log())


def test_member_ignores_a_seed_of_another_cluster(cluster):
    (shop,) = cluster(1, prefix="shop", partitions=16)
    (staging,) = cluster(1, prefix="staging", partitions=16)
    shop.restart(seed=staging.address)
    until(lambda: problem(shop, "ignores its seed") or len(member_names(shop)) > 1, "shop has met its seed")
    assert member_names(shop) == ["shop1"]
    assert problem(shop, staging.address, cluster_id(shop), cluster_id(staging))
    assert staging.is_healthy(1)


def test_status_shows_the_cluster_id_and_a_join_raises_no_alarm(cluster):
    nodes = cluster(1, partitions=16)
    identity = cluster_id(nodes[0])
    assert re.fullmatch("[0-9a-f]{16}", identity)
    # The first node dials the second before that has an ID, and by another name than the second advertises.
    second = nodes.add(start=False, seed=f"127.0.0.1:{cluster.port()}")
    nodes[0].restart(seed=f"localhost:{second.ports['listen']}")
    second.start()
    until(lambda: "the peer has no cluster ID" in nodes[0].log(), "the first node has dialled the second")
    assert nodes[0].is_healthy(1)
    second.restart(seed=nodes[0].address)
    nodes.wait_until_healthy()
    for node in nodes:
        assert f"\ncluster ID {identity}\n" in node.gyre("status").stdout
        until(lambda node=node: node.http("GET", "/v1/status").json()["cluster_id"] == identity, "HTTP shows the ID")
        assert "another cluster" not in node.log()


@pytest.mark.parametrize(("replicas", "host", "reason"), [(3, "127.0.0.1", "connection refused"), (1, "seed.invalid", "")])
def test_node_with_a_mistyped_seed_waits_and_names_it(cluster, replicas, host, reason):
    seed = f"{host}:{cluster.port()}"
    (node,) = cluster(1, replicas=replicas, partitions=16, seed=seed, wait=False)
    waits = f"waiting for seeds.*{seed}|{seed}.*waiting for seeds"
    until(lambda: re.search(waits, node.log()) or status(node)["nodes"][0]["state"] == "normal", "the node has tried its seed")
    assert "notMember" in node.gyre("put", "cart", "apples", "--blind", "--w=one", "--timeout=2s", code=None).output
    assert node.client()("SET", "cart", "apples").startswith("NOTMEMBER")
    assert node.http("GET", "/readyz").status == 503
    report = status(node)
    assert (report["healthy"], report["cluster_id"], report["nodes"][0]["state"]) == (False, None, "joining")
    (text,) = report["problems"]
    assert text.startswith(f"n1 is waiting for the seed {seed}")
    assert reason in text


@contextlib.contextmanager
def writing(nodes):
    """Writes new keys through every node that listens. Yields the growing list of acknowledged keys."""
    acknowledged = []
    stopping = threading.Event()

    def write(node):
        for number in itertools.count():
            if stopping.wait(0.02):
                return
            key = f"{node.name}-{number}"
            with contextlib.suppress(ConnectionRefusedError), node.client() as client:
                if client("SET", key, key) == "OK":
                    acknowledged.append(key)

    with ThreadPoolExecutor(len(nodes)) as pool:
        writers = [pool.submit(write, node) for node in nodes]
        try:
            yield acknowledged
        finally:
            stopping.set()
        for writer in writers:
            writer.result()


SHORT_ORDERS = [(2, 1, 0), (1, 0, 2)]
LONG_ORDERS = [order for order in itertools.permutations(range(3)) if order not in SHORT_ORDERS] + [(4, 3, 2, 1, 0), (1, 3, 0, 4, 2)]


@pytest.mark.parametrize("order", SHORT_ORDERS + [pytest.param(order, marks=pytest.mark.long) for order in LONG_ORDERS], ids=str)
def test_nodes_started_in_any_order_form_one_cluster_and_keep_every_write(cluster, order):
    nodes = with_shared_seeds(cluster, len(order))
    with writing(nodes) as acknowledged:
        for started, index in enumerate(order[:-1], start=1):
            nodes[index].start()
            time.sleep(START_DELAY_SECONDS)
            if 2 * started <= len(order):
                assert {member["state"] for member in status(nodes[index])["nodes"]} == {"joining"}
                assert acknowledged == []
            else:
                until(lambda: acknowledged, "a majority of the seeds takes writes")
        nodes[order[-1]].start()
        nodes.wait_until_healthy()
        until(lambda: any(key.startswith(nodes[order[-1]].name) for key in acknowledged), "the last node takes writes")
    (identity,) = {cluster_id(node) for node in nodes}
    assert identity
    for node in nodes:
        assert node.client().pipeline([["GET", key] for key in acknowledged]) == acknowledged


def test_first_of_three_seeds_serves_alone_with_one_replica(cluster):
    (node,) = nodes = cluster(1, partitions=16, start=False)
    # As in a StatefulSet of one pod, the node's own seed is a name.
    node.configure(seed=[f"localhost:{node.ports['listen']}", f"127.0.0.1:{cluster.port()}", "gyre-2.invalid:7400"])
    nodes.start()
    assert node.client()("SET", "cart", "apples") == "OK"
    node.restart()
    assert served(lambda: node.client()("GET", "cart")) == "apples"


def test_two_of_three_seeds_found_a_cluster(cluster):
    first, second, third = with_shared_seeds(cluster, 3)
    third.start()
    until(lambda: problem(third, "n3 is waiting for the seeds", first.address, second.address), "status names both seeds")
    second.start()
    assert served(lambda: third.client()("SET", "cart", "apples")) == "OK"
    assert served(lambda: second.client()("GET", "cart")) == "apples"
    assert cluster_id(second) == cluster_id(third) is not None


@pytest.mark.parametrize("has_seeds", [True, False], ids=["with seeds", "without seeds"])
def test_wiped_node_rejoins(cluster, has_seeds):
    nodes = cluster(3, partitions=16, replace_after="1s")
    fill(nodes[0], "kept")
    identity = cluster_id(nodes[0])
    wiped = nodes[2]
    wiped.kill()
    shutil.rmtree(wiped.data)
    wiped.start(seed=[node.address for node in nodes] if has_seeds else None)
    nodes.wait_until_healthy()
    assert cluster_id(wiped) == identity
    until(lambda: [row["keys"] for row in status(wiped)["nodes"] if row["state"] == "normal"] == [300] * 3, "the node has all keys")
    # The listener's own client has seen the node without an ID, or with the ID of its own empty cluster.
    until(lambda: wiped.http("GET", "/v1/status").json().get("healthy"), "the status page of the node is healthy")
    assert wiped.http("GET", "/v1/status").json()["cluster_id"] == identity


def test_wiped_node_without_seeds_gives_up_the_format_of_its_own_cluster(cluster):
    (first,) = nodes = cluster(1, partitions=16, replicas=3, replace_after="1s", hold_format="on", wait=False)
    until(lambda: cluster_id(first), "the cluster has formed")
    first.stop()
    (first.data / "identity.json").write_text(json.dumps(identity_file(first) | {"format_version": PREVIOUS_FORMAT}))
    first.start()
    nodes.add(wait=False)
    wiped = nodes.add()
    wiped.kill()
    shutil.rmtree(wiped.data)
    with first.paused(), nodes[1].paused():
        wiped.start(seed=None)
        until(lambda: cluster_id(wiped), "the node has formed a cluster of its own")
    nodes.wait_until_healthy()
    assert [identity_file(node)["format_version"] for node in nodes] == [PREVIOUS_FORMAT] * 3


def test_wiped_node_without_seeds_stays_apart_after_it_took_a_write(cluster):
    nodes = cluster(3, partitions=16, replace_after="1s")
    fill(nodes[0], "kept")
    wiped = nodes[2]
    nodes.stop()
    shutil.rmtree(wiped.data)
    wiped.start(seed=None)
    wiped.gyre("put", "stray", "value", "--blind", "--w=one")
    nodes.start(wait=False)

    taken = f"a different node responds at {wiped.address}, the address of n3"
    until(lambda: problem(nodes[0], taken) or len(member_names(wiped)) > 1, "the cluster has met the wiped node")
    assert member_names(wiped) == ["n3"]
    assert problem(nodes[0], taken, cluster_id(nodes[0]), cluster_id(wiped))
    assert wiped.gyre("get", "stray", "--raw", "--r=one").stdout == "value"
    assert count_keys(nodes[0], "kept") == 300
    assert "stray" not in nodes[0].gyre("keys").stdout

    # Commands that ask every member treat n3 as down, and take nothing from the node at its address.
    until(lambda: problem(nodes[0], "n3 is down"), "n3 is down")
    nodes[0].gyre("backup", cluster.directory / "backup")
    assert sorted(gyre("backup", cluster.directory / "backup", "--keys").stdout.splitlines()) == sorted(f"redis\t{key}" for key in KEYS)
    assert "n3 cannot be reached" in nodes[0].gyre("repair", "--wait", code=2).stdout
    assert status(wiped)["nodes"][0]["keys"] == 1


@pytest.mark.parametrize("lost", ["store", "identity.json"])
def test_cluster_id_survives_the_loss_of(cluster, lost):
    nodes = cluster(2, partitions=16, replace_after="1s")
    identity = cluster_id(nodes[0])
    assert identity
    nodes.stop()
    (nodes[1].data / lost).rename(cluster.directory / "lost")
    # No other node runs, so the ID can only come from the data directory.
    nodes[1].start()
    assert cluster_id(nodes[1]) == identity
    assert identity in (nodes[1].data / "identity.json").read_text()
    nodes.start()
    assert [cluster_id(node) for node in nodes] == [identity] * 2


@pytest.mark.parametrize("count", [1, 2])
def test_a_node_with_the_only_replica_recovers_its_identity(cluster, count):
    nodes = cluster(count, partitions=16, replicas=1)
    fill(nodes[0], "kept")
    node = nodes[-1]
    node.kill()
    before = identity_file(node)
    (node.data / "identity.json").unlink()
    # A node that has a seed does not need --replicas.
    node.start(replicas=1 if count == 1 else None)
    assert identity_file(node) == before
    nodes.wait_until_healthy()
    assert count_keys(node, "kept") == 300
    fill(node, "changed")
    node.restart()
    assert count_keys(nodes[0], "changed") == 300


def test_a_store_without_an_identity_becomes_a_new_node_under_another_name(cluster):
    (first,) = nodes = cluster(1, partitions=16)
    first.stop()
    second = nodes.add(start=False)
    shutil.copytree(first.data / "store", second.data / "store")
    second.start(seed=None)
    assert identity_file(second)["node"] != identity_file(first)["node"]
    second.restart()
