"""Restores the backups that the releases took of their recorded clusters."""

import pytest
from harness import gyre
from histories import check_histories
from releases import HINTED_OBJECTS, RELEASES, check_objects, check_users, check_values, is_at_least
from stores import extract, serve

RELEASES_WITH_BACKUPS = RELEASES[1:]


@pytest.mark.parametrize("release", RELEASES_WITH_BACKUPS)
def test_backup_is_restored_whole(cluster, release):
    extract(f"release-{release}", cluster.directory)
    backup = cluster.directory / "backup"
    gyre("backup", backup, "--verify")
    target = cluster(3, prefix="target", partitions=16)[0]
    target.gyre("restore", backup, admin=True)
    check_values(target, release)
    check_histories(target, release)
    check_objects(target, {name: ["outdated"] for name in HINTED_OBJECTS})
    # Earlier backups do not include users.
    if is_at_least(release, "0.10.0"):
        check_users(target, release)


# Earlier releases do not record their backups.
@pytest.mark.parametrize("release", RELEASES[RELEASES.index("0.10.0") :])
def test_node_remembers_its_last_backup(cluster, release):
    node = serve(cluster, extract(f"release-{release}", cluster.directory), replicas=None)
    path = node.json("jobs", code=None)["last_backup"]["path"]
    assert path.endswith("/backup")
    # Earlier releases do not monitor their destinations.
    if is_at_least(release, "0.22.0"):
        assert [record["destination"] for record in node.json("status")["backups"]] == [path]
