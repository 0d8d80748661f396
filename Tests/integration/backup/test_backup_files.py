"""The files of a backup, its destination, and what the commands say about its consistency."""

import json
import signal
import subprocess

import pytest
from backups import Site, extract, listed, named, offline, single
from harness import until


def data_files(store):
    return set(store.glob("files/*"))


def test_small_backup_has_few_files_and_later_ones_add_little(cluster):
    site, store, keys = Site(cluster(1, partitions=1024)), cluster.directory / "backups", named("key", 600)
    site.fill(keys)
    first = site.report("backup", store)
    files = [file for file in store.rglob("*") if file.is_file()]
    assert len(files) < 10
    assert sum(file.stat().st_size for file in files) < first["bytes"] * 1.5
    assert (first["format"], first["consistent"]) == (7, True)
    assert first["cut_attempts"] >= 1 and "pause_ms" in first
    assert all(file.name.startswith(site.report("status")["cluster_id"]) for file in data_files(store))

    site.fill(keys[:1], ", changed")
    second = site.report("backup", store)
    assert second["keys_fetched"] == 1 and second["bytes_written"] < 1_000
    subprocess.run(["xxh128sum", "--check", "--quiet", "checksums.txt"], check=True, cwd=store / second["backup"])
    assert [line.split()[-1] for line in offline("backup", store, "--list").stdout.splitlines()] == ["CONSISTENT", "yes", "yes"]
    assert "cut      consistent" in site.run("restore", store).stdout
    assert f"deleted  {first['backup']}, {second['backup']}\n" in site.run("backup", store, "--keep", "1").stdout


def test_older_backup_is_shown_as_not_consistent(cluster):
    extract("backup5.tar.xz", cluster.directory)
    store, site = cluster.directory / "format5", single(cluster)
    assert offline("backup", store, "--list").stdout.split()[-1] == "no"
    assert site.report("restore", store)["consistent"] is False
    assert "cut      not consistent" in site.run("restore", store).stdout


def test_older_backup_keeps_the_files_that_its_indexes_need(cluster):
    extract("backup5.tar.xz", cluster.directory)
    store, site = cluster.directory / "format5", single(cluster)
    (old,) = listed(store)
    before, checksums = data_files(store), store / old / "checksums.txt"
    indexes = [line for line in checksums.read_text().splitlines(keepends=True) if ".keys" in line]
    checksums.write_text("".join(indexes[:4]))
    assert "nothing was restored" in site.run("restore", store, code=74).stderr
    assert "is complete" in site.run("backup", store, "--keep", "2", code=74).stderr
    checksums.write_text("".join(indexes))
    site.run("backup", store, "--keep", "1")
    assert before < data_files(store)
    assert site.report("restore", store, "--backup", old)["written"] == 24


@pytest.mark.parametrize("url", ["gs://bucket/shop", "https://user:hunter2@store/shop", "s3:/bucket/shop"])
def test_other_urls_are_refused(cluster, url, tmp_path, monkeypatch):
    site = single(cluster)
    directory = tmp_path / "empty"
    directory.mkdir()
    monkeypatch.chdir(directory)
    for words in ["backup", url], ["backup", url, "--list"], ["restore", url]:
        result = site.run(*words, code=64)
        assert "unsupported URL" in result.stderr and "hunter2" not in result.output
    assert not list(directory.iterdir())


def test_backup_needs_most_owners_and_says_when_it_may_miss_writes(cluster):
    site, store = Site(cluster(3, partitions=8)), cluster.directory / "backups"
    site.fill(named("key", 20))
    site.run("bucket", "set", "carts", "w=1")
    until(lambda: "carts" in site.run("bucket", "list", node=1).stdout, "the second node knows the bucket")
    site.nodes[2].kill()
    result = site.run("backup", store, "--json", code=2)
    assert (result.json()["consistent"], result.json()["silent"]) == (False, [site.nodes[2].name])
    assert "may not be consistent" in result.stderr
    site.nodes[1].kill()
    assert "more than half of the owners" in site.run("backup", store, code=2).stderr
    assert listed(store) == [result.json()["backup"]]


def large_site(cluster, count, keys):
    site = Site(cluster(count, partitions=64))
    for key in keys:
        assert site.call(("SET", key, key * 100_000)) == ["OK"]
    return site


def wait_for_checkpoint(store):
    until(lambda: list(store.glob("files/*.checkpoint")), "the backup has a checkpoint", interval=0.001)


@pytest.mark.long
def test_killed_backup_resumes(cluster):
    store, keys = cluster.directory / "backups", named("large", 300)
    site = large_site(cluster, 1, keys)
    with site.background("backup", store):
        wait_for_checkpoint(store)
    assert listed(store) == []
    resumed = site.report("backup", store)
    assert 0 < resumed["keys_fetched"] < resumed["keys"] == len(keys)
    assert sorted(path.name for path in store.iterdir()) == [resumed["backup"], "files", "lock"]
    site.call(("FLUSHALL",))
    site.run("restore", store)
    assert [key for key in keys if site.call(("GET", key)) != [key * 100_000]] == []


@pytest.mark.long
def test_backup_survives_a_rolling_restart(cluster):
    store, keys = cluster.directory / "backups", named("large", 200)
    site = large_site(cluster, 3, keys)
    with site.background("backup", store, "--json", "--timeout=10s") as backup:
        wait_for_checkpoint(store)
        backup.send_signal(signal.SIGSTOP)
        for node in site.nodes:
            node.restart()
            site.nodes.wait_until_healthy()
        backup.send_signal(signal.SIGCONT)
        receipt = json.loads(backup.communicate()[0])
    assert (receipt["keys"], receipt["consistent"], receipt["silent"]) == (len(keys), True, [])
    assert receipt["cut_attempts"] >= 2
    offline("backup", store, "--verify")
