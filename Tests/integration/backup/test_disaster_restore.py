"""A restore into a rebuilt cluster takes the right backup and the right settings, and manual backups do not break scheduled ones."""

import os
import tempfile
from pathlib import Path

import pytest
from backups import Site, extract, listed, named, single
from harness import gyre
from harness.cluster import Launcher
from s3_destination import KEYS, filled_site

NOBODY = 65534


@pytest.fixture(scope="module")
def strict_store(tmp_path_factory):
    """The backup of a strict cluster that had `KEYS`."""
    store = tmp_path_factory.mktemp("strict") / "backups"
    with Launcher() as launcher:
        site = filled_site(launcher)
        site.run("backup", store)
    return store


def is_strict(site, node=0):
    return site.report("strict-redis", node=node)["strict_redis"]


def test_nearly_empty_backup_of_a_rebuilt_cluster_is_not_restored_by_default(cluster, tmp_path):
    store = tmp_path / "backups"
    full = filled_site(cluster).report("backup", store)["backup"]
    rebuilt = single(cluster)
    empty = rebuilt.report("backup", store)["backup"]
    for options in [], ["--dry-run"]:
        message = rebuilt.run("restore", store, *options, code=74).stderr
        assert full in message
        assert empty in message
        assert "--backup" in message
    assert rebuilt.missing(KEYS) == len(KEYS)

    assert rebuilt.report("restore", store, "--backup", empty)["written"] == 0
    assert rebuilt.report("restore", store / empty)["written"] == 0
    assert rebuilt.report("restore", store, "--backup", full)["written"] == len(KEYS)
    assert rebuilt.missing(KEYS) == 0


def test_restore_stops_below_a_tenth_of_the_keys_and_warns_below_half(cluster, tmp_path):
    store = tmp_path / "backups"
    full = filled_site(cluster).report("backup", store)["backup"]
    rebuilt = single(cluster)

    def restore_with(count, code):
        rebuilt.fill(named("new", count))
        rebuilt.run("backup", store)
        return rebuilt.run("restore", store, "--dry-run", code=code).stderr

    assert full in restore_with(len(KEYS) // 10 - 1, code=74)
    assert full in restore_with(len(KEYS) // 10 + 1, code=0)
    assert full not in restore_with(len(KEYS) // 2 + 1, code=0)


def test_full_restore_reports_strict_redis(cluster, strict_store):
    target = single(cluster)
    assert target.report("restore", strict_store, "--key", KEYS[0])["strict_redis"] is None
    assert target.report("restore", strict_store)["strict_redis"] == {"backup": True, "cluster": True}


@pytest.mark.parametrize("choice", ["command", "option"])
def test_target_that_has_turned_strict_redis_off_gets_a_warning(cluster, strict_store, choice):
    target = single(cluster, strict_redis="off" if choice == "option" else None)
    if choice == "command":
        target.run("strict-redis", "off")
    assert "strict-redis" in target.run("restore", strict_store).stderr
    assert target.report("restore", strict_store)["strict_redis"] == {"backup": True, "cluster": False}
    assert not is_strict(target)
    assert target.missing(KEYS) == 0


def test_backup_without_strict_redis_does_not_change_the_setting(cluster, tmp_path):
    store = tmp_path / "backups"
    site = filled_site(cluster)
    site.run("strict-redis", "off")
    assert site.report("backup", store)["strict_redis"] is False
    extract("backup5.tar.xz", tmp_path)
    assert site.report("restore", tmp_path / "format5")["strict_redis"] == {"backup": None, "cluster": False}
    site.run("strict-redis", "on")
    assert site.report("restore", store)["strict_redis"] == {"backup": False, "cluster": True}
    assert is_strict(site)


def test_replicas_monitoring_and_held_format_are_not_restored(cluster, tmp_path):
    store = tmp_path / "backups"
    source = single(cluster, hold_format="on")
    source.fill(KEYS)
    source.run("backup", store, "--max-age=26h")
    assert source.report("status")["format"]["held_by"] == ["n1"]
    target = Site(cluster(2, partitions=8))
    target.run("restore", store)
    status = target.report("status")
    assert status["ring"]["replicas"] == 2
    assert status["backups"] == []
    assert status["format"]["held_by"] == []


def test_notes_of_a_restore_are_not_counted_as_keys(cluster, strict_store):
    target = single(cluster)
    assert target.report("restore", strict_store)["written"] == len(KEYS)
    assert target.report("usage")["keys"] == len(KEYS)
    target.run("put", "--bucket", "gyre", "mine", "value")
    assert target.report("usage")["keys"] == len(KEYS) + 1
    target.nodes[0].restart()
    target.nodes.wait_until_healthy()
    assert target.report("usage")["keys"] == len(KEYS) + 1


def test_missing_parent_directories_are_created(cluster, tmp_path):
    store = tmp_path / "mount/backups/shop"
    name = filled_site(cluster).report("backup", store)["backup"]
    assert listed(store) == [name]


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_backup_by_root_leaves_the_directory_usable_for_its_owner(cluster):
    site = filled_site(cluster)
    node = site.nodes[0]
    # Only root may enter the directories of pytest and of the harness.
    store = Path(cluster.cleanup.enter_context(tempfile.TemporaryDirectory(prefix="gyre-test-")))
    os.chown(store, NOBODY, NOBODY)
    node.gyre("backup", store)
    node.gyre("backup", store / "manual/shop")
    assert {(path.stat().st_uid, path.stat().st_gid) for path in store.rglob("*")} == {(NOBODY, NOBODY)}

    site.fill(KEYS[:1], ", changed")
    binary = Path(node.binary)
    owner = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
    words = ["backup", store, "--keep=1", "--json", "--timeout=20s", f"--node={node.address}"]
    # The path is relative, because the checkout may be in root's home directory.
    receipt = gyre(*words, wrapper=owner, binary=f"./{binary.name}", cwd=binary.parent).json()
    assert receipt["keys_fetched"] == 1
    assert listed(store) == [receipt["backup"]]
