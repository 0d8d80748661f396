"""Backs up clusters while clients write, and restores the backups into clusters of other sizes and names."""

import contextlib
import ctypes
import itertools
import json
import re
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from backups import PADDING, Site, copy_of, extract, flip_bit, flip_bit_in_value, listed, named, single, unsynchronized_pair, value_of
from harness import until

INITIAL_KEYS = 4_000


@contextlib.contextmanager
def writing(nodes):
    """Writes new keys through each node. Yields the growing list of the keys that were acknowledged."""
    acknowledged = []
    stopping = threading.Event()

    def write(node):
        with node.client() as client:
            for first in itertools.count(step=32):
                # The rate is limited after the first keys. Otherwise a slow backup would have ever more keys to copy.
                if stopping.wait(0.2 if len(acknowledged) >= INITIAL_KEYS else 0):
                    return
                keys = [f"{node.name}:{first + offset}" for offset in range(32)]
                replies = client.pipeline([("SET", key, value_of(key)) for key in keys])
                acknowledged.extend([key for key, reply in zip(keys, replies, strict=True) if reply == "OK"])

    with ThreadPoolExecutor(len(nodes)) as pool:
        writers = [pool.submit(write, node) for node in nodes]
        try:
            yield acknowledged
        finally:
            stopping.set()
        for writer in writers:
            writer.result()


def assert_checksums_match(backup):
    subprocess.run(["xxh128sum", "--check", "--quiet", "checksums.txt"], check=True, cwd=backup)


def backup_names(site, store):
    return [receipt["backup"] for receipt in site.report("backup", "--list", store)]


def assert_restorable(site, store, backup):
    site.run("restore", store, "--backup", backup, "--dry-run")


def test_backup_under_load_is_restored_into_smaller_and_larger_clusters(cluster):
    store = cluster.directory / "backups"
    old = Site(cluster(3, prefix="old", cluster="old", partitions=64))
    old.run("bucket", "set", "carts", "conflicts=lww", "ttl=1h")
    old.run("put", "--bucket", "notes", "both", "one")
    old.run("put", "--bucket", "notes", "both", "two", "--blind")
    old.run("put", "--bucket", "notes", "typed", "{}", "--content-type", "application/json")
    old.call(("SET", "short", "x", "PX", "1"), ("SET", "long", "x", "EX", "5000"))
    with writing(old.nodes) as acknowledged:
        until(lambda: len(acknowledged) >= INITIAL_KEYS, "the first writes are acknowledged")
        before = list(acknowledged)
        first = old.report("backup", store)
    assert first["keys"] >= len(before)

    # A later backup copies only what has changed.
    old.report("backup", store)
    deleted, changed, unchanged = before[:200], before[200:400], before[400:]
    old.call(*(("DEL", key) for key in deleted))
    old.fill(changed, ", changed")
    last = old.report("backup", store)
    assert 200 <= last["keys_fetched"] <= 1_200
    assert last["bytes_written"] * 4 < last["bytes"]
    names = backup_names(old, store)
    assert len(names) == 3 and names[0] == first["backup"]
    old.nodes.kill()
    assert_checksums_match(store / names[-1])

    small = Site(cluster(2, prefix="small", cluster="small", partitions=64))
    small.run("put", "--bucket", "own", "mine", "kept")
    counts = small.report("restore", store, "--backup", names[0])
    assert counts["written"] == first["keys"] - counts["expired"]
    assert small.missing(before) == 0
    assert small.report("restore", store)["removed"] == len(deleted)
    assert small.missing(deleted) == len(deleted)
    assert small.missing(changed, ", changed") == 0
    assert small.missing(unchanged) == 0
    assert small.run("get", "--bucket", "own", "mine").stdout == "kept\n"
    # A key that was written after the restore is replaced only with --overwrite.
    small.call(("SET", unchanged[100], "newer"))
    counts = small.report("restore", store)
    assert counts["written"] == 0 and counts["newer"] == 1
    counts = small.report("restore", store, "--overwrite", "--bucket", "redis")
    assert counts["written"] == 1 and small.missing([unchanged[100]]) == 0
    small.nodes.kill()

    # A restore that was killed can be repeated.
    large = Site(cluster(5, prefix="large", cluster="large", partitions=64))
    with large.background("restore", store):
        until(lambda: large.call(("EXISTS", *unchanged[:200])) != [0], "the restore has written a key", interval=0.005)
    assert large.report("restore", store)["keys"] == last["keys"]
    assert large.missing(unchanged) == 0
    assert len(large.report("get", "--bucket", "notes", "both")["siblings"]) == 2
    assert large.report("get", "--bucket", "notes", "typed")["siblings"][0]["content_type"] == "application/json"
    ttl, expired = large.call(("TTL", "long"), ("GET", "short"))
    assert 4_000 < ttl <= 5_000 and expired is None
    assert "lww" in large.run("bucket", "show", "carts").stdout

    check_backup_resumes_and_repairs(large, cluster.directory / "other", before[: len(before) * 3 // 4])


def check_backup_resumes_and_repairs(site, store, most_keys):
    # A backup that was killed continues where it stopped.
    with site.background("backup", store):
        until(lambda: list(store.glob("files/*.checkpoint")) or listed(store), "some partitions are backed up", interval=0.001)
    resumed = site.report("backup", store)
    assert resumed["keys_fetched"] < resumed["keys"]

    # The space of outdated records is freed with the backups that needed them.
    for start in range(0, len(most_keys), 500):
        site.fill(most_keys[start : start + 500], ", again")
    kept = site.report("backup", store, "--keep", "1")
    assert backup_names(site, store) == [kept["backup"]]
    assert_checksums_match(store / kept["backup"])
    assert sum(file.stat().st_size for file in store.glob("files/*.records")) <= 2 * kept["bytes"]

    # A damaged file is refused. After it is deleted, the next backup copies its keys again.
    site.fill(["one more"])
    site.report("backup", store)
    damaged = flip_bit_in_value(store, value_of("one more"))
    assert "damaged" in site.run("restore", store, code=74).stderr
    damaged.unlink()
    repaired = site.report("backup", store)
    assert 0 < repaired["keys_fetched"] < repaired["keys"]
    assert site.report("restore", store, "--dry-run")["same"] == repaired["keys"]


def test_restore_removes_only_keys_that_a_restore_wrote(cluster):
    source, target, store = single(cluster, "source"), single(cluster, "target"), cluster.directory / "standby"
    own = named("own", 100)
    # With names this long, the record of the restored keys of a partition takes several pages.
    restored = named("brought" * 100, 240)
    target.fill([*own, "twin"])
    target.run("put", "--bucket", "other", "mine", "kept")
    source.fill([*restored, "twin", "changed", "prolonged"])
    source.call(("INCR", "counter"), ("SADD", "set", "a"), ("RPUSH", "journal", *named(PADDING, 50)), ("INCR", "stays"))
    source.run("put", "--bucket", "other", "brought", "x")
    first = source.report("backup", store)["backup"]

    # The keys that a killed restore has written must also count as restored.
    with target.background("restore", store):
        until(lambda: target.call(("EXISTS", *restored[:50])) != [0], "the restore has written a key", interval=0.005)
    target.report("restore", store)
    for flags in ([], ["--overwrite"]):
        counts = target.report("restore", store, *flags)
        assert counts["removed"] == counts["written"] == 0, flags
    assert target.missing(own) == 0
    assert target.run("get", "--bucket", "other", "mine").stdout == "kept\n"

    target.fill(["changed"], ", here")
    target.call(("EXPIRE", "prolonged", "5000"))
    source.call(*(("DEL", key) for key in [*restored, "twin", "changed", "prolonged", "counter", "set", "journal"]))
    source.run("delete", "--bucket", "other", "brought")
    source.fill(["later"])
    earlier = copy_of(store, "earlier")
    source.report("backup", store)
    # Deleted keys are found without the earlier backup.
    shutil.rmtree(store / first)
    assert target.report("restore", store, "--dry-run")["removed"] == len(restored) + 4 and target.missing(restored) == 0
    assert target.report("restore", store, "--bucket", "other", "--allow-mass-deletion")["removed"] == 1
    assert target.missing(restored) == 0
    target.report("restore", store, "--allow-mass-deletion")
    assert target.missing(restored) == len(restored)
    assert target.call(("EXISTS", "counter", "set", "journal")) == [0]
    # Keys stay if they were changed after the restore, or if the cluster had them before it.
    assert target.call(("EXISTS", "changed", "prolonged")) == [2]
    assert target.missing(["twin", *own]) == 0
    # An older backup does not remove the keys of a later one.
    assert target.report("restore", earlier, "--backup", first, "--dry-run")["removed"] == 0

    # In the other direction, the source's keys remain its own, although the target's backup has them with the same timestamps.
    back = cluster.directory / "back"
    assert target.report("backup", back)["keys"] == len(own) + 6, "a backup must not include the records of restores"
    source.report("restore", back)
    target.call(("DEL", "later"), ("DEL", own[0]))
    target.report("backup", back)
    assert source.report("restore", back)["removed"] == 1 and source.missing(["later"]) == 0
    # A backup does not remove keys that were restored from a backup of another cluster.
    assert source.report("restore", store, "--overwrite")["removed"] == 0


FOREIGN_FILES = ["files/thesis.pdf", "files/film.part", "files/7-house.keys", "files/00001-old.records"]


class SharedDirectory:
    """A directory with foreign files, a backup of another cluster, and the backup `old`, none of whose files a new backup can reuse."""

    def __init__(self, cluster):
        self.site = single(cluster, "ours")
        self.other_site = single(cluster, "theirs")
        self.keys = named("key", 100)
        self.store = cluster.directory / "shared"
        (self.store / "files").mkdir(parents=True)
        (self.store / "lost+found").mkdir(0)
        for name in FOREIGN_FILES:
            (self.store / name).write_text("mine")
        self.other_site.fill(["their key"])
        self.foreign = self.other_site.report("backup", self.store)["backup"]
        (self.store / "lost+found").rmdir()
        self.site.fill(self.keys)
        self.first_result = self.site.run("backup", self.store, "--keep", "1")
        self.old = listed(self.store)[-1]
        self.site.fill(self.keys, ", changed")


@pytest.fixture(scope="module")
def shared(module_cluster):
    return SharedDirectory(module_cluster)


@pytest.fixture
def store(shared, cluster):
    """A copy of the shared directory that the test may change."""
    return shutil.copytree(shared.store, cluster.directory / "backups with spaces")


def test_backup_leaves_foreign_files_and_backups_of_other_clusters(shared):
    assert all((shared.store / name).exists() for name in FOREIGN_FILES)
    assert_restorable(shared.other_site, shared.store, shared.foreign)
    assert "other clusters" in shared.first_result.stderr


def test_restore_does_not_guess_among_backups_of_several_clusters(shared):
    shared.other_site.run("restore", shared.store, code=74)
    assert shared.other_site.missing(shared.keys) == len(shared.keys)


@pytest.mark.parametrize("name", [".", "receipt.json", "checksums.txt", "manifest"])
def test_backup_keeps_the_files_of_an_unreadable_backup(shared, store, name):
    (store / shared.old / name).chmod(0)
    result = shared.site.run("backup", store, "--json")
    (store / shared.old / name).chmod(0o700)
    assert "no old backups or files were removed" in result.stderr
    assert_restorable(shared.site, store, shared.old)


def test_restore_does_not_skip_an_unreadable_newest_backup(shared, store):
    shutil.rmtree(store / shared.foreign)
    newest = shared.site.report("backup", store)["backup"]
    shared.site.run("restore", store, "--dry-run")
    (store / newest).chmod(0)
    shared.site.run("restore", store, "--dry-run", code=74)
    (store / newest).chmod(0o700)


@pytest.mark.parametrize(
    ("name", "damage"),
    [
        pytest.param("manifest", lambda text: text[:-20], id="truncated manifest"),
        pytest.param("receipt.json", lambda text: re.sub(r'"format":\d+', '"format":900', text), id="receipt of a newer version"),
        pytest.param("receipt.json", lambda text: text[:40], id="truncated receipt"),
    ],
)
def test_invalid_backup_is_neither_restored_nor_removed(shared, store, name, damage):
    file = store / shared.old / name
    file.write_bytes(damage(file.read_bytes().decode("latin-1")).encode("latin-1"))
    before = set(store.rglob("*"))
    assert "nothing was restored" in shared.site.run("restore", store, "--backup", shared.old, code=74).stderr
    assert "is complete" in shared.site.run("backup", store, "--keep", "2", code=74).stderr
    assert before < set(store.rglob("*"))


def test_backup_keeps_files_that_an_index_needs_and_the_checksums_omit(shared, store):
    file = store / shared.old / "checksums.txt"
    file.write_text("".join(line for line in file.read_text().splitlines(keepends=True) if ".keys" in line))
    shared.site.report("backup", store)
    assert_restorable(shared.site, store, shared.old)
    assert "checksums.txt is damaged" in shared.site.run("backup", store / shared.old, "--verify", code=74).stdout


def test_backup_keeps_the_files_of_a_backup_that_has_no_receipt_yet(shared, store):
    file = store / shared.old / "receipt.json"
    receipt = file.read_text()
    file.unlink()
    shared.site.report("backup", store, "--keep", "1")
    file.write_text(receipt)
    assert_restorable(shared.site, store, shared.old)


def test_keep_leaves_a_renamed_backup(shared, store):
    (store / shared.old).rename(store / "before-the-move")
    made = shared.site.report("backup", store, "--keep", "1")["backup"]
    assert_restorable(shared.site, store, "before-the-move")
    assert made in listed(store)


def test_keep_removes_nothing_after_the_clock_was_set_back(shared, store):
    future = "20991231T000000Z"
    file = (store / shared.old).rename(store / future) / "receipt.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | {"backup": future, "began_ms": 4_102_358_400_000}))
    made = shared.site.report("backup", store, "--keep", "1")["backup"]
    assert_restorable(shared.site, store, made)
    assert_restorable(shared.site, store, future)


def test_keep_removes_only_the_older_backup_of_this_cluster(shared, store):
    remarks = store / shared.old / "remarks.txt"
    remarks.write_text("mine")
    made = shared.site.report("backup", store, "--keep", "1")["backup"]
    assert listed(store) == [shared.foreign, made]
    assert not list(store.glob(f"files/*{shared.old}*"))
    assert remarks.exists() and all((store / name).exists() for name in FOREIGN_FILES)


@pytest.mark.parametrize("suffix", ["records", "keys"])
def test_backup_replaces_a_damaged_file_of_an_earlier_backup(cluster, suffix):
    site, store, keys = single(cluster), cluster.directory / "backups", named("key", 200)
    site.fill(keys[10:])
    site.run("bucket", "set", "carts", "ttl=1h")
    site.report("backup", store)
    site.fill(keys[:2])
    site.report("backup", store)
    site.fill(keys[2:10])
    damaged = max(store.glob(f"files/*.{suffix}"))
    flip_bit(damaged, 30)
    result = site.run("backup", store, "--json", "--keep", "2")
    assert f"{damaged} is damaged" in result.stderr
    assert 10 <= result.json()["keys_fetched"] < len(keys) / 2
    site.call(("FLUSHALL",))
    site.run("restore", store)
    assert site.missing(keys) == 0


def test_damaged_bucket_properties_are_refused_before_a_key_is_written(cluster):
    site, store, keys = single(cluster), cluster.directory / "backups", named("key", 200)
    site.fill(keys)
    site.run("bucket", "set", "carts", "ttl=1h")
    name = site.report("backup", store)["backup"]
    site.call(("FLUSHALL",))
    flip_bit(store / name / "buckets", 12)
    assert "buckets is damaged" in site.run("restore", store, code=74).stderr
    assert site.missing(keys) == len(keys)


def forget_missed_writes(node):
    """Deletes the record that makes a stopped node compare its data with a peer's, so that the two stay different."""
    leveldb, error = ctypes.CDLL("libleveldb.so"), ctypes.c_char_p()

    def call(name, *arguments):
        function = getattr(leveldb, f"leveldb_{name}")
        function.restype = ctypes.c_void_p
        result = ctypes.c_void_p(function(*arguments))
        assert error.value is None
        return result

    store = call("open", call("options_create"), bytes(node.data / "store"), ctypes.byref(error))
    call("delete", store, call("writeoptions_create"), b"\x00\x1c", ctypes.c_size_t(2), ctypes.byref(error))
    call("close", store)


def test_backup_merges_replicas_that_differ(cluster):
    pair, store, deleted = unsynchronized_pair(cluster), cluster.directory / "backups", named("deleted", 40)
    pair.fill(deleted)
    pair.call(("INCRBY", "counter", "100"), ("SADD", "set", "old"), ("HINCRBY", "hash", "field", "100"))
    pair.run("bucket", "set", "redis", "r=1", "w=1")
    until(lambda: pair.run("bucket", "list", node=1).stdout == pair.run("bucket", "list").stdout, "both nodes know the quorums")
    pair.run_alone(0)
    assert pair.call(("INCRBY", "counter", "20"), ("HINCRBY", "hash", "field", "20"), ("DEL", "set", *deleted)) == [120, 120, 41]
    pair.run_alone(1)
    assert pair.call(("INCRBY", "counter", "3"), ("HINCRBY", "hash", "field", "3"), ("SADD", "set", "new")) == [103, 103, 1]
    pair.nodes.stop()
    for node in pair.nodes:
        forget_missed_writes(node)
    pair.start()
    # The replica that missed the deletes adds no keys to the first backup or to a later one.
    assert [pair.report("backup", store)["keys"] for _ in range(2)] == [3, 3]
    target = single(cluster)
    target.report("restore", store)
    seen = target.call(("GET", "counter"), ("HGET", "hash", "field"), ("SISMEMBER", "set", "new"), ("SCARD", "set"))
    assert seen == ["123", "123", 1, 1]


def test_format_1_backups_are_restored_and_continued(cluster):
    """Tests/upgrade/record_backups.py describes the recording."""
    extract("backup1.tar.xz", cluster.directory)
    former, target, keys = single(cluster, "former", data=cluster.directory / "former1"), single(cluster), named("key", 80)
    whole, damaged = cluster.directory / "whole", cluster.directory / "copied"
    target.run("restore", damaged, code=74)
    assert target.call(("DBSIZE",)) == [0]
    target.report("restore", whole, "--backup", listed(whole)[0])
    assert target.missing(keys) == 0
    target.report("restore", whole)
    assert target.missing(keys[1:], ", changed") == 0 and "3600s" in target.run("bucket", "show", "carts").stdout

    former.fill(["one more"])
    receipt = former.report("backup", whole)
    assert receipt["keys"] == len(keys) + 1
    assert former.report("backup", whole)["keys_fetched"] == 0
    for backup in listed(whole):
        assert_restorable(target, whole, backup)
    assert [receipt["consistent"] for receipt in former.report("backup", whole, "--list")] == [False, False, True, True]
    # --keep removes older formats with their files.
    made = former.report("backup", whole, "--keep", "1")["backup"]
    assert listed(whole) == [made] and len(list(whole.glob("files/*"))) == 2
    # A damaged record is copied again, although its file has the right checksum.
    assert_restorable(target, damaged, former.report("backup", damaged)["backup"])
