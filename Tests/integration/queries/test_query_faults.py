"""Queries while nodes are down or stale, with the largest rows, and through the life of a large group."""

import threading

import pytest
from harness import gyre, together, until
from harness.regions import wait_for_regions
from rows import BUCKET, keys, pages, put_all, query, run_all


def owners(node, key):
    return {owner["name"] for owner in node.json("explain", "--bucket", BUCKET, key)["owners"]}


def test_a_group_needs_only_a_quorum_of_its_owners(cluster):
    nodes = cluster(5)
    groups = {f"s{number}/": [f"s{number}/{row:02}" for row in range(20)] for number in range(30)}
    put_all(nodes[0], [key for group in groups.values() for key in group], query="&w=3")
    survivors = {group: len(owners(nodes[0], group) - {"n4", "n5"}) for group in groups}
    assert {1, 2} <= set(survivors.values())
    for node in nodes[3:]:
        node.kill()
    for group, expected in groups.items():
        if survivors[group] >= 2:
            assert keys(nodes.running, prefix=group, limit=7) == expected
        else:
            assert query(nodes[0], prefix=group).json()["error"] == "unavailable"
            assert keys(nodes.running, prefix=group, r=1) == expected
    assert query(nodes[0]).status == 503


def test_a_query_asks_the_third_owner_if_another_is_silent(cluster):
    nodes = cluster(3)
    expected = [f"s/{row:02}" for row in range(20)]
    put_all(nodes[0], expected, query="&w=3")
    for silent in nodes[1:]:
        with silent.paused():
            # The timeout ends before the node is declared down.
            assert keys(nodes[:1], prefix="s/", timeout=2000) == expected


def test_a_query_has_every_acknowledged_key_while_nodes_are_killed_and_one_joins(cluster):
    nodes = cluster(5)
    acknowledged = []
    is_over = threading.Event()

    def write():
        for number in range(10**9):
            if is_over.is_set():
                return
            key = f"s{number % 7}/{number * 7919 % 100_003:06}"
            if nodes[0].http("PUT", f"/buckets/{BUCKET}/keys/{key}?pw=2", key).status == 204:
                acknowledged.append(key)

    def read():
        complete = 0
        while not is_over.is_set():
            group = f"s{complete % 7}/"
            due = {key for key in acknowledged if key.startswith(group)}
            result = nodes[1].gyre("query", "--bucket", BUCKET, "--prefix", group, "--keys-only", code=None)
            found = result.stdout.splitlines()
            assert found == sorted(set(found))
            if result.code == 0:
                assert due <= set(found)
                complete += 1
        return complete

    def disturb():
        try:
            for node in nodes[2:4]:
                node.kill()
                goal = len(acknowledged) + 200
                until(lambda goal=goal: len(acknowledged) > goal, "writes succeed")
                node.start()
            nodes.add()
        finally:
            is_over.set()

    assert together(write, read, disturb)[1] >= 7
    assert set(keys(nodes, limit=1000)) >= set(acknowledged)


@pytest.mark.parametrize("count", [40, pytest.param(1000, marks=[pytest.mark.long, pytest.mark.timeout(3600)])])
def test_the_largest_rows_stay_within_the_memory_limit(cluster, count):
    (node,) = cluster(1, replicas=1, memory="256MiB")
    value = b"x" * 16_000_000
    for number in range(count):
        assert node.http("PUT", f"/buckets/{BUCKET}/keys/g/{number:04}?timeout=20000", value).status == 204

    def read():
        return sum(len(row["siblings"][0]["value"]) for page in pages([node], limit=1000, timeout=60000) for row in page)

    assert together(*[read] * 3) == [count * len(value)] * 3
    assert len(keys([node], limit=1000, keys_only="true")) == count
    assert node.memory_bytes("VmHWM") < 256 << 20


@pytest.mark.parametrize("count", [3000, pytest.param(1_000_000, marks=[pytest.mark.long, pytest.mark.timeout(3600)])])
def test_a_group_survives_a_join_a_repair_a_backup_a_link_and_its_deletion(cluster, tmp_path, count):
    def assert_whole(nodes, **options):
        assert keys(nodes, prefix="g/", limit=1000, keys_only="true", **options) == expected

    def stored(nodes):
        return [(row["keys"], row["tombstones"]) for row in nodes[0].json("status")["nodes"] if row["state"] == "normal"]

    expected = [f"g/{number:07}" for number in range(count)]
    eu = cluster(3, prefix="eu", region="eu")
    put_all(eu[0], expected[1000:])
    eu.add(wait=False)
    eu.wait_until_healthy(1800)
    # With three nodes, the new one owns every partition.
    leaving = eu.pop(2)
    eu[0].gyre("leave", leaving.name)
    assert leaving.wait_for_exit(1800) == 0
    eu.wait_until_healthy(1800)
    eu[2].stop()
    for node in eu[:2]:
        node.restart(hints=0)
    until(lambda: query(eu[0], limit=1).status == query(eu[1], limit=1).status == 200, "the nodes are connected")
    put_all(eu[0], expected[:1000])
    eu[2].start()
    until(lambda: eu[0].gyre("repair", "--wait", code=None, timeout=1800).code == 0, "a repair has finished")
    assert stored(eu) == [(count, 0)] * 3
    assert_whole(eu)

    eu[0].gyre("backup", tmp_path / "backup", timeout=1800)
    gyre("backup", tmp_path / "backup", "--verify")
    restored = cluster(1, prefix="restored", replicas=1, partitions=4096)
    restored[0].gyre("restore", tmp_path / "backup", admin=True, timeout=1800)
    assert_whole(restored)
    restored.stop()

    us = cluster(1, prefix="us", region="us", replicas=1)
    eu[0].gyre("region", "add", "us", us[0].address)
    until(lambda: stored(us) == [(count, 0)], "the other region has the group", seconds=1800, interval=1)
    assert_whole(us)

    run_all(eu[1], [{"op": "delete", "key": key} for key in expected[:-1]])
    wait_for_regions(eu[0])
    until(lambda: stored(eu) + stored(us) == [(1, 0)] * 4, "the tombstones are collected", seconds=1800, interval=1)
    assert keys(eu, prefix="g/") == keys(us, prefix="g/") == expected[-1:]
