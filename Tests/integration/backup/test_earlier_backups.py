"""Restores backups that earlier versions wrote, and continues in their directories."""

from backups import extract, listed, named, offline, single
from earlier_backups import LARGE_STRING, LONG_LIST


def check_sample(site):
    assert site.missing(named("key", 20)) == 0
    replies = site.call(("GET", "counter"), ("LRANGE", "queue", 0, -1), ("EXISTS", "gone"), ("GET", "line\nbreak"))
    assert replies == ["5000", ["a", "b"], 0, "odd"]


def long_list(site):
    pages = site.call(*(("LRANGE", "long", start, start + 999) for start in range(0, len(LONG_LIST) + 1, 1_000)))
    return [element for page in pages for element in page]


def test_backups_of_0_10_0_are_restored(cluster):
    extract("backup4.tar.xz", cluster.directory)
    store = cluster.directory / "format4"
    first, second = listed(store)
    assert offline("backup", store, "--verify").stdout == f"{first}  intact\n{second}  intact\n"

    target = single(cluster)
    assert target.report("restore", store, "--backup", first)["written"] == 24
    check_sample(target)
    assert long_list(target) == []
    target.run("restore", store)
    check_sample(target)
    assert long_list(target) == LONG_LIST


def test_backup_of_0_20_0_is_restored_and_survives_a_new_backup_in_its_directory(cluster):
    extract("backup6.tar.xz", cluster.directory)
    store = cluster.directory / "format6"
    (earlier,) = listed(store)
    source = single(cluster, "source")
    source.fill(named("new", 5))
    source.run("backup", store)
    assert len(listed(store)) == 2
    offline("backup", store, "--verify")

    target = single(cluster, "target")
    assert target.report("restore", store, "--backup", earlier)["written"] == 25
    check_sample(target)
    assert target.call(("GET", "large")) == [LARGE_STRING]


def test_backup_of_0_23_0_is_verified_and_restored(cluster):
    extract("backup7.tar.xz", cluster.directory)
    store = cluster.directory / "format7"
    offline("backup", store, "--verify")
    target = single(cluster, "target")
    assert target.report("restore", store)["written"] == 24
    check_sample(target)
