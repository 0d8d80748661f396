"""Uses the command line of an earlier version with a current cluster whose records have newer formats. GYRE_OLD_BINARY is that version."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import gyre, until
from stores import ballots, check_every_type, grow_values, wait_for_ballots, write_every_type

pytestmark = pytest.mark.long

# The keys that `write_every_type` leaves.
KEYS = 10


def filled(cluster):
    """Starts three nodes, and returns the first when all have the same records."""
    node = cluster(3, partitions=8)[0]
    wait_for_ballots(node)
    write_every_type(node.client())
    node.gyre("repair", "--wait")
    assert all(ballots(node, "list"))
    return node


def restored(cluster, store, **options):
    """Restores a backup into a new cluster, and returns a client of that cluster."""
    target = cluster(1, prefix="target", partitions=8, **options)[0]
    target.gyre("restore", store)
    return target.client()


def test_old_program_reads_writes_and_explains_keys(cluster, old):
    node = filled(cluster)
    assert node.json("status", binary=old)["healthy"]
    assert node.gyre("get", "--bucket=redis", "--raw", "count", binary=old).stdout == "200"
    assert len(node.json("keys", "--bucket=redis", binary=old)["keys"]) == KEYS
    for words in ("bucket", "show", "redis"), ("bucket", "list"), ("plan",), ("ring", "plain"), ("usage",):
        node.gyre(*words, binary=old)
    for key in "plain", "count", "list":
        explained = node.json("explain", "--bucket=redis", key, binary=old)
        assert explained["in_sync"]
        assert [owner["siblings"] for owner in explained["owners"]] == [1, 1, 1]

    client = node.client()
    node.gyre("put", "--bucket=redis", "plain", "changed", binary=old)
    node.gyre("incr", "--bucket=redis", "count", binary=old)
    node.gyre("delete", "--bucket=redis", "a", binary=old)
    assert client("MGET", "plain", "count", "a") == ["changed", "201", None]


def test_old_program_takes_incremental_backups_that_both_versions_restore(cluster, old):
    node = filled(cluster)
    store = cluster.directory / "backups"
    first = node.json("backup", store, binary=old)
    assert first["keys"] == KEYS

    def is_backup_idle():
        # Tombstones are collected meanwhile, and the first backup may count recent writes as changes.
        receipt = node.json("backup", store, binary=old)
        return (receipt["keys"], receipt["keys_fetched"], receipt["keys_changed"]) == (KEYS, 0, 0)

    until(is_backup_idle, "a backup of unchanged keys fetches nothing", seconds=30)
    grow_values(node.client(), range(200, 203))
    node.gyre("repair", "--wait")
    assert node.json("backup", store, binary=old)["keys_fetched"] == 6
    gyre("backup", store, "--verify", binary=old)
    check_every_type(restored(cluster, store, binary=old), 203)
    check_every_type(restored(cluster, store), 203)

    # The current program continues in the same directory.
    grow_values(node.client(), range(203, 205))
    assert node.json("backup", store)["keys"] == KEYS
    check_every_type(restored(cluster, store), 205)


def test_old_program_restores_into_a_strict_database(cluster, old):
    node = filled(cluster)
    store = cluster.directory / "backups"
    node.gyre("backup", store, binary=old)
    client = node.client()
    assert client("FLUSHALL") == "OK"
    node.gyre("restore", store, binary=old)
    check_every_type(client)


def test_old_program_refuses_a_newer_backup_and_does_not_build_on_it(cluster, old):
    node = filled(cluster)
    store = cluster.directory / "backups"
    receipt = node.json("backup", store)
    if node.json("backup", cluster.directory / "old", binary=old)["format"] == receipt["format"]:
        pytest.skip("the earlier version writes the same backup format")
    current = receipt["backup"]
    target = cluster(1, prefix="target", partitions=8, binary=old)[0]
    assert "newer version" in target.gyre("restore", store, code=74).stderr
    assert target.client()("DBSIZE") == 0

    node.gyre("backup", store, binary=old)
    target.gyre("restore", store)
    check_every_type(target.client())
    gyre("backup", store, "--verify")
    assert (store / current).is_dir()


def test_old_nodes_are_backed_up_without_a_cut(cluster, old):
    if tuple(map(int, gyre("--version", binary=old).stdout.split(".")[:2])) >= (0, 21):
        pytest.skip("the earlier version takes cuts")
    node = cluster(1, partitions=1024, binary=old)[0]
    elements = [str(number).ljust(10_000) for number in range(5_000)]
    client = node.client()
    for start in range(0, len(elements), 500):
        client("RPUSH", "long", *elements[start : start + 500])
    store = cluster.directory / "backups"
    # The list drops segments and gets new ones while the partitions are copied.
    with ThreadPoolExecutor(1) as pool:
        backup = pool.submit(gyre, "backup", store, "--json", f"--node={node.address}")
        while not backup.done():
            client("EVAL", "return redis.call('RPUSH', KEYS[1], unpack(redis.call('LPOP', KEYS[1], 100)))", 1, "long")
    result = backup.result()
    assert (result.json()["consistent"], result.json()["keys_changed"]) == (False, None)
    assert "may not be consistent" in result.stderr and "is missing" not in result.stderr

    # The old program removes no file of the new format, not even with --keep.
    before = set(store.rglob("*"))
    refusal = node.gyre("backup", store, "--keep=1", code=74).stderr
    assert "no old backups or files were removed" in refusal or "nothing was removed" in refusal
    assert before < set(store.rglob("*"))
    client("FLUSHALL")
    gyre("restore", store / result.json()["backup"], f"--node={node.address}")
    numbers = [int(element) for start in range(0, len(elements), 500) for element in client("LRANGE", "long", start, start + 499)]
    assert numbers == [(numbers[0] + offset) % len(elements) for offset in range(len(elements))]
