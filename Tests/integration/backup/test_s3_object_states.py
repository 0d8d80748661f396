"""A backup reuses an S3 object only if it can be read, stays locked long enough, and has the right encryption key."""

import re

import pytest
from backups import single
from memory_s3 import ARCHIVE_CLASSES, MemoryS3
from s3_destination import KEYS, assert_restores, filled_site

DAY = 86_400


@pytest.fixture
def s3():
    with MemoryS3() as store:
        yield store


@pytest.fixture
def site(cluster):
    return filled_site(cluster)


def back_up(site, s3, *options):
    """Returns the receipt and the warnings."""
    result = s3.destination().backup(site, "--json", *options)
    return result.json(), result.stderr


def files_of(s3, receipt):
    return s3.data_of(receipt["backup"]) | s3.under(f"shop/{receipt['backup']}/")


def unlocked_before_receipt(s3, receipt):
    end = s3.objects[f"shop/{receipt['backup']}/receipt.json"].locked_until
    return [key for key, stored in files_of(s3, receipt).items() if (stored.locked_until or 0) < end]


def mentions_lock(warnings):
    return re.search(r"\block|retention", warnings, re.IGNORECASE)


@pytest.mark.parametrize(("storage_class", "suffix"), [("GLACIER", ".records"), ("DEEP_ARCHIVE", (".records", ".keys"))])
def test_archived_objects_are_not_reused(cluster, site, s3, storage_class, suffix):
    back_up(site, s3)
    for key, stored in s3.under("shop/files/").items():
        if key.endswith(suffix):
            stored.storage_class = storage_class
    receipt, warnings = back_up(site, s3)
    assert receipt["keys_fetched"] == len(KEYS)
    assert re.search(f"{storage_class}|archive", warnings)
    assert not any(stored.storage_class in ARCHIVE_CLASSES for stored in files_of(s3, receipt).values())
    assert_restores(s3.destination(), single(cluster), "--backup", receipt["backup"])
    result = s3.destination().inspect("--verify", "--json", code=74)
    assert "Do not delete them" in result.stderr and "damaged" not in result.output
    assert [(backup["sound"], backup["archived"]) for backup in result.json()] == [(False, True), (True, False)]


def test_objects_of_classes_that_can_be_read_at_once_are_reused(site, s3):
    back_up(site, s3)
    for key, stored in s3.under("shop/files/").items():
        stored.storage_class = "GLACIER_IR" if key.endswith(".records") else "STANDARD_IA"
    receipt, warnings = back_up(site, s3)
    assert receipt["keys_fetched"] == 0
    assert not mentions_lock(warnings)
    assert all(stored.locked_until is None for stored in s3.objects.values())


@pytest.mark.parametrize("mode", ["COMPLIANCE", "GOVERNANCE"])
def test_reused_files_stay_locked_as_long_as_the_new_receipt(site, s3, mode):
    s3.retention = 30 * DAY
    s3.lock_mode = mode
    back_up(site, s3)
    s3.now += 10 * DAY
    site.fill(KEYS[:1], ", changed")
    receipt, _ = back_up(site, s3)
    assert receipt["keys_fetched"] == 1
    assert unlocked_before_receipt(s3, receipt) == []
    assert {stored.lock_mode for stored in files_of(s3, receipt).values()} == {mode}


def test_files_of_a_slow_backup_stay_locked_as_long_as_its_receipt(site, s3):
    s3.retention = 30 * DAY
    s3.seconds_per_upload = 600.25
    receipt, _ = back_up(site, s3)
    assert unlocked_before_receipt(s3, receipt) == []


def test_files_from_before_object_lock_get_locked(site, s3):
    back_up(site, s3)
    s3.retention = 30 * DAY
    receipt, _ = back_up(site, s3)
    assert unlocked_before_receipt(s3, receipt) == []


def test_longer_lock_of_a_reused_file_is_left_alone(site, s3):
    s3.retention = 365 * DAY
    first, _ = back_up(site, s3)
    s3.retention = 30 * DAY
    second, _ = back_up(site, s3)
    assert second["keys_fetched"] == 0
    assert unlocked_before_receipt(s3, first) == []
    assert unlocked_before_receipt(s3, second) == []


def test_backup_that_may_not_extend_locks_reuses_nothing(cluster, site, s3):
    s3.retention = 30 * DAY
    s3.denied.add("PutObjectRetention")
    first, _ = back_up(site, s3)
    s3.now += 10 * DAY
    second, warnings = back_up(site, s3)
    assert second["keys_fetched"] == len(KEYS)
    assert mentions_lock(warnings)
    assert files_of(s3, first).keys().isdisjoint(files_of(s3, second))
    assert unlocked_before_receipt(s3, second) == []
    assert_restores(s3.destination(), single(cluster))


def test_backup_that_may_not_read_locks_warns(site, s3):
    s3.retention = 30 * DAY
    s3.denied.add("GetObjectRetention")
    back_up(site, s3)
    s3.now += 10 * DAY
    _, warnings = back_up(site, s3)
    assert mentions_lock(warnings)
    s3.destination().inspect("--verify")


def test_files_are_reused_only_with_the_same_kms_key(site, s3):
    back_up(site, s3)
    for key, fetched in ("alias/first", len(KEYS)), ("alias/first", 0), ("alias/second", len(KEYS)):
        receipt, _ = back_up(site, s3, "--s3-kms-key", key)
        assert receipt["keys_fetched"] == fetched
        assert {stored.kms_key for stored in files_of(s3, receipt).values()} == {key}
    s3.destination().inspect("--verify")
