"""`GyreClient.update` from several processes at once, in every kind of bucket, while an owner of the key is killed."""

import contextlib
import json
import os
import random
import subprocess
import time

import pytest
from harness.cli import DEBUG_PRODUCTS
from harness.regions import Network
from harness.wait import served, until

BUCKETS = {"siblings": [], "latest": ["conflicts=lww"], "strict": ["conflicts=lww", "sloppy=off"]}
WRITERS = 4


def items(client, bucket, owners):
    """The union of the siblings of the cart, read from that many owners."""
    _, siblings = served(lambda: client("GYRE.GET", bucket, "cart", "R", owners, "PR", owners))
    return {item for value, *_ in siblings for item in json.loads(value)}


def request_updates(writers, count):
    for writer in writers:
        os.write(writer.stdin.fileno(), b"\n" * count)


@pytest.mark.parametrize("count", [15, pytest.param(200, marks=pytest.mark.long)])
def test_no_acknowledged_update_is_lost(cluster, count):
    nodes = cluster(5, partitions=64)
    for bucket, properties in BUCKETS.items():
        if properties:
            nodes[0].gyre("bucket", "set", bucket, *properties)
    for node in nodes:
        until(lambda node=node: "in force" in node.gyre("bucket", "show", "strict").stdout, "the bucket is strict")
    # The keys have different owners, so the victim is the node that owns most of them.
    explained = [entry for bucket in BUCKETS for entry in nodes[0].json("explain", "cart", f"--bucket={bucket}")["owners"]]
    owners = [entry["name"] for entry in explained if entry["role"] == "primary"]
    victim = max(nodes, key=lambda node: owners.count(node.name))
    assert owners.count(victim.name) >= 2
    client = next(node for node in nodes if node is not victim).client()

    with contextlib.ExitStack() as stack:
        writers = {}
        for bucket in BUCKETS:
            for number in range(WRITERS):
                words = [DEBUG_PRODUCTS / "update-load", bucket, f"w{number}", *[node.address for node in nodes]]
                writer = stack.enter_context(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
                stack.callback(writer.kill)
                writers[writer] = bucket
        request_updates(writers, count)
        until(lambda: all(len(items(client, bucket, 2)) >= count for bucket in BUCKETS), "the writers are under way", 300)
        # Writers in a fast bucket may have finished by now. All of them must be busy when the node dies.
        request_updates(writers, count)
        time.sleep(random.uniform(0.005, 0.02))
        victim.kill()
        request_updates(writers, count)
        outcomes = {bucket: {"ok": set(), "unknown": set(), "failed": set()} for bucket in BUCKETS}
        for writer, bucket in writers.items():
            for line in writer.communicate(timeout=600)[0].splitlines():
                outcome, item, *_ = line.split()
                outcomes[bucket][outcome].add(item)
            assert writer.returncode == 0

    def check(owner_count):
        for bucket, outcome in outcomes.items():
            stored = items(client, bucket, owner_count)
            assert outcome["ok"] - stored == set(), f"{bucket}: acknowledged updates were lost"
            assert outcome["failed"] & stored == set(), f"{bucket}: updates that reported no effect were stored"

    for bucket, outcome in outcomes.items():
        print(bucket, {name: len(found) for name, found in outcome.items()})
        assert len(outcome["ok"]) > 2 * WRITERS * count, f"{bucket}: the updates did not continue after the kill"
    check(2)
    nodes.start()
    check(3)


def test_linked_regions_need_siblings_or_a_home(cluster):
    eu, _ = Network(cluster).linked_regions(1, replicas=1)

    def update(bucket):
        words = [DEBUG_PRODUCTS / "update-load", bucket, "w", eu[0].address]
        return subprocess.run(words, input="\n", check=True, stdout=subprocess.PIPE, text=True, timeout=120).stdout

    assert update("siblings") == "ok w-0\n"
    assert update("redis").startswith("failed w-0 badRequest: bucket 'redis' has conflicts=lww and no home region")
    eu[0].gyre("bucket", "set", "redis", "home=eu")
    assert update("redis") == "ok w-0\n"
