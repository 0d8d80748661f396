"""A restored, copied or removed region changes nothing in a live one."""

import shutil
import time

from harness import is_error, served, until


def region(cluster, name, **options):
    """A cluster of one node."""
    return cluster(1, prefix=name, region=name, partitions=8, **options)


def admin(node, *words, code=0):
    return node.gyre(*words, admin=True, code=code).output


def add(node, other, *flags, code=0):
    return admin(node, "region", "add", other.settings["region"], other.address, *flags, code=code)


def link(node, other, *flags):
    add(node, other, *flags)
    admin(node, "region", "wait")


def regions(node):
    return node.json("region", "list", admin=True)


def connected(node):
    return [row["connected"] for row in regions(node)["regions"]]


def fill(node, count, prefix="k"):
    assert node.client().pipeline([["SET", f"{prefix}{n}", n] for n in range(count)]) == ["OK"] * count


def snapshot(node, destination):
    """Copies the data directory at one instant, as a snapshot of the volume does."""
    node.pause()
    try:
        shutil.copytree(node.data, destination, ignore=shutil.ignore_patterns("admin.sock"))
    finally:
        node.resume()
    return destination


def wait_for_collection(node):
    until(lambda: node.json("status", admin=True)["deleted"]["tombstones"] == 0, "the tombstones are collected", interval=0.5)


def wait_until_idle(node):
    """Waits until the store has not changed for two seconds. A snapshot then stays as current as the original."""
    since = {}

    def is_idle():
        sizes = frozenset((file.name, file.stat().st_size) for file in (node.data / "store").glob("*.log"))
        return time.monotonic() - since.setdefault(sizes, time.monotonic()) > 2

    until(is_idle, "the store is idle")


def start_copy(cluster, original, data, **options):
    (copy,) = region(cluster, original.settings["region"], start=False)
    copy.start(data=data, **options)
    return copy


def assert_reports_removal(node, cause, text):
    status = node.gyre("status", "--check", admin=True, code=1).stdout
    assert text in status and not status.startswith("healthy")
    assert ("First run 'gyre region remove " in status) == (cause == "put_back")
    assert node.gyre("status", admin=True).stdout.count(text) == 1
    assert node.json("status", admin=True, code=None)["region_removed"] == cause


def test_a_cluster_that_was_restored_from_a_backup_is_not_linked_with_its_source(cluster):
    (eu,) = region(cluster, "eu")
    (us,) = region(cluster, "us")
    client = eu.client()
    client.pipeline([["INCRBY", "counter", 100], ["ZINCRBY", "scores", 5, "ada"], ["SET", "deleted", "v"]])
    admin(eu, "backup", cluster.directory / "backup")
    client.pipeline([["INCRBY", "counter", 50], ["DEL", "deleted"]])
    admin(us, "restore", cluster.directory / "backup")

    refusal = add(eu, us, code=None)
    if regions(eu)["regions"]:
        admin(eu, "region", "wait")
    assert client.pipeline([["GET", "counter"], ["ZSCORE", "scores", "ada"], ["GET", "deleted"]]) == ["150", "5", None]
    for text in refusal, add(eu, us, "--merge", code=64), add(us, eu, "--merge", code=64):
        assert "us was restored from a backup of eu" in text
    assert connected(eu) == connected(us) == []


def test_clusters_that_were_restored_from_the_same_backup_are_not_linked(cluster):
    (lost,) = region(cluster, "lost")
    assert lost.client()("INCRBY", "counter", 100) == 100
    admin(lost, "backup", cluster.directory / "backup")
    (eu,) = region(cluster, "eu")
    (us,) = region(cluster, "us")
    admin(eu, "restore", cluster.directory / "backup")
    assert eu.client()("INCRBY", "counter", 50) == 150
    admin(us, "restore", cluster.directory / "backup")

    for flags in ["--merge"], []:
        assert "both restored from backups of the same cluster" in add(eu, us, *flags, code=64)
    assert eu.client()("GET", "counter") == "150"


def test_clusters_with_the_same_user_are_not_linked(cluster):
    (eu,) = region(cluster, "eu")
    (us,) = region(cluster, "us")
    secrets = {node: node.json("user", "add", "ops", "--grant=admin:*", admin=True)["secret"] for node in (eu, us)}

    refusal = add(eu, us, code=None)
    if regions(eu)["regions"]:
        admin(eu, "region", "wait")
    assert [node.client()("AUTH", "ops", secret) for node, secret in secrets.items()] == ["OK", "OK"]
    assert "the user 'ops'" in refusal
    assert "the user 'ops'" in add(us, eu, "--merge", code=64)
    # The removal would cross the link and remove the other user.
    admin(us, "user", "remove", "ops")
    assert "the user 'ops'" in add(eu, us, code=64)
    assert "the user 'ops'" in add(us, eu, code=64)
    admin(eu, "user", "remove", "ops")
    add(eu, us)


def test_different_bucket_properties_are_merged_only_on_request(cluster):
    (eu,) = region(cluster, "eu")
    (us,) = region(cluster, "us")
    admin(eu, "bucket", "set", "carts", "ttl=1h")
    admin(us, "bucket", "set", "carts", "ttl=2h")

    def ttls():
        return [node.json("bucket", "show", "carts", admin=True)["ttl_s"] for node in (eu, us)]

    refusal = add(eu, us, code=None)
    if regions(eu)["regions"]:
        admin(eu, "region", "wait")
    assert ttls() == [3600, 7200]
    assert "different properties for bucket 'carts'" in refusal and "--merge" in refusal
    link(eu, us, "--merge")
    until(lambda: len(set(ttls())) == 1, "both regions have the same properties")


def test_one_common_key_among_many_needs_merge(cluster):
    (eu,) = region(cluster, "eu")
    (us,) = region(cluster, "us")
    # That is more than one page of the comparison.
    for node in eu, us:
        client = node.client()
        for first in range(0, 5_000, 500):
            assert client("MSET", *(word for n in range(first, first + 500) for word in (f"{node.name}-{n}", 1))) == "OK"
        client("SCRIPT", "LOAD", "return 1")
        client("SET", "shared", node.name)
    assert "such as 'shared' in bucket 'redis'." in add(eu, us, code=64)
    us.client()("DEL", "shared")
    wait_for_collection(us)
    add(eu, us, "--home=eu")


def test_a_copy_of_a_region_does_not_take_over_the_link(cluster):
    (eu,) = region(cluster, "eu")
    (us,) = region(cluster, "us")
    fill(us, 100)
    link(eu, us, "--home=none")
    wait_until_idle(us)
    copy = start_copy(cluster, us, snapshot(us, cluster.directory / "staging"))
    assert served(lambda: copy.client()("FLUSHALL")) == "OK"

    until(lambda: regions(copy).get("region_removed") or eu.client()("DBSIZE") < 100, "the copy is unlinked or has sent its deletes")
    assert eu.client()("DBSIZE") == 100
    assert_reports_removal(copy, "copy", "this cluster is a copy and the original is still linked")
    us.client()("SET", "later", "v")
    admin(us, "region", "wait")
    assert eu.client()("DBSIZE") == us.client()("DBSIZE") == 101
    copy.restart(region_links="off")
    until(lambda: copy.is_healthy(1), "the copy is accepted as a separate cluster")


def test_a_copy_with_links_off_stays_unlinked_without_the_setting(cluster):
    (eu,) = region(cluster, "eu")
    (us,) = region(cluster, "us")
    link(eu, us, "--home=none")
    us.stop()
    copy = start_copy(cluster, us, shutil.copytree(us.data, cluster.directory / "staging"), region_links="off")
    until(lambda: regions(copy)["region_removed"] == "links_off", "the copy has unlinked itself")
    assert served(lambda: copy.client()("SET", "staging", "v")) == "OK"
    copy.restart(region_links=None)
    assert_reports_removal(copy, "links_off", "it was started with --region-links off")
    us.start()
    admin(eu, "region", "wait")
    assert eu.client()("GET", "staging") is None


def test_a_region_that_was_put_back_does_not_link_through_a_new_node(cluster):
    (eu,) = region(cluster, "eu")
    us = region(cluster, "us")
    fill(eu, 100)
    link(eu, us[0])
    old = snapshot(us[0], cluster.directory / "old")
    assert eu.client()("DEL", *(f"k{n}" for n in range(100))) == 100
    admin(eu, "region", "wait")
    wait_for_collection(eu)
    us[0].restart(data=old)
    until(lambda: "restored from an older copy" in admin(eu, "status", code=None), "eu has refused the link")

    new = us.add(wait=False)
    until(lambda: served(lambda: new.client()("DBSIZE")) == 100, "the new node serves the old keys")
    until(lambda: regions(new).get("region_removed") or eu.client()("DBSIZE") > 0, "us is unlinked or has sent its keys")
    assert eu.client()("DBSIZE") == 0
    # The new node keeps the mark on its own disk.
    us[0].stop()
    new.restart()
    assert_reports_removal(new, "put_back", "its disks were restored from an older copy")
    assert connected(eu) == [0]


def test_a_removed_region_that_comes_back_grants_no_locks_of_its_former_home(cluster):
    (eu,) = region(cluster, "eu")
    (us,) = region(cluster, "us")
    link(eu, us, "--home=none")
    admin(us, "bucket", "set", "redis:1", "home=us")
    admin(us, "region", "wait")
    us.stop()
    assert "--force" in admin(eu, "region", "remove", "us", code=64)
    admin(eu, "region", "remove", "us", "--force")
    admin(eu, "bucket", "set", "redis:1", "home=eu", "--force")

    def lock(node):
        return node.client().pipeline([["SELECT", 1], ["SET", "lock", node.name, "NX"]])[1]

    assert lock(eu) == "OK"
    us.start()
    reply = served(lambda: lock(us))
    assert is_error(reply, "READONLY") and "its home region, us, was removed" in str(reply)
    assert_reports_removal(us, "removed", "region us was removed")
    assert us.client()("SET", "local", "v") == "OK"
    assert "home=none" in admin(us, "bucket", "set", "redis:1", "home=us", code=64)
    admin(us, "bucket", "set", "redis:1", "home=none")
    assert lock(us) == "OK"


def test_a_running_region_with_unsent_writes_is_removed_only_with_force(cluster):
    (eu,) = region(cluster, "eu")
    (us,) = region(cluster, "us")
    link(eu, us)
    cluster.spawn(us.binary, "bench", f"--node={us.address}", "--workload=a", "--clients=1", "--rate=40", "--keys=10", "--duration=600s")
    until(lambda: regions(us)["regions"][0]["sent_bytes"] > 0, "us is writing")
    assert "writes that are not yet replicated" in admin(eu, "region", "remove", "us", code=64)
    assert connected(eu) == [1]
    admin(eu, "region", "remove", "us", "--force")
    assert connected(eu) == []
