"""Requests that take effect after their backup has ended do not damage later backups."""

import pytest
from backups import single
from memory_s3 import MemoryS3
from s3_destination import KEYS, assert_restores, filled_site


@pytest.fixture
def s3():
    with MemoryS3() as store:
        yield store


def test_late_checkpoint_and_late_deletion(cluster, s3):
    site, destination = filled_site(cluster), s3.destination()
    s3.delays = lambda method, key: key.endswith(".checkpoint")
    destination.backup(site, code=74)
    late_checkpoint, s3.delayed = s3.delayed, []

    # The next backup does not know the files of the first, so it deletes them.
    s3.delays = lambda method, key: method == "DELETE" and key.endswith((".records", ".keys"))
    destination.backup(site)
    late_deletion, s3.delayed = s3.delayed, late_checkpoint
    s3.deliver_delayed()

    s3.delays = lambda method, key: False
    destination.backup(site)
    s3.delayed = late_deletion
    s3.deliver_delayed()
    assert_restores(destination, single(cluster))


def test_late_receipt_of_a_removed_backup_neither_stops_the_cleanup_nor_counts(cluster, s3):
    site, destination = filled_site(cluster), s3.destination()
    first = destination.backup(site, "--json").json()["backup"]
    s3.delays = lambda method, key: method == "PUT" and key.endswith("/receipt.json")
    destination.backup(site, code=74)
    s3.delays = lambda method, key: False
    site.fill(KEYS, ", changed")
    destination.backup(site)
    s3.deliver_delayed()
    assert "has only a receipt" in destination.backup(site, "--keep=3").stderr
    destination.inspect("--verify", "--backup", first)
