"""Restores and imports of keys that merges have grown beyond the limits for clients, and of keys that the cluster refuses."""

import pytest
from backups import Site, named, single, unsynchronized_pair
from harness import SECRET, until

# Each of two nodes adds half, which is within the limits for clients. The total is also more than the longest ordinary request.
SIBLINGS = 120
LARGE_BYTES = 5_000_000
MEMBERS = 44
LARGE_MEMBER_BYTES = 1_000_000


def rows(site, bucket):
    """The contents of a bucket, in a form that can be compared."""
    return sorted(site.run("export", "-", "--format=jsonl", f"--bucket={bucket}").stdout.splitlines())


def merged_pair(cluster, member_bytes):
    """Two nodes that took writes separately and have merged them since."""
    pair = unsynchronized_pair(cluster)
    pair.fill(named("key", 200))
    for bucket in "redis", "carts":
        pair.run("bucket", "set", bucket, "r=1", "w=1")
    until(lambda: pair.run("bucket", "list", node=1).stdout == pair.run("bucket", "list").stdout, "both nodes know the quorums")
    for index in 0, 1:
        pair.run_alone(index)
        writes = [("GYRE.PUT", "carts", "many", f"{index} {number}") for number in range(SIBLINGS // 2)]
        writes.append(("GYRE.PUT", "carts", "large", str(index) * LARGE_BYTES))
        members = [f"{index} {number} ".ljust(member_bytes, ".") for number in range(MEMBERS // 2)]
        writes += [("SADD", "set", *members[start : start + 11]) for start in range(0, len(members), 11)]
        pair.call(*writes)
    pair.start()
    for bucket in "redis", "carts":
        pair.run("bucket", "set", bucket, "r=2", "w=2")
    until(lambda: pair.call(("SCARD", "set")) == [MEMBERS], "the sets are merged")
    return pair


@pytest.mark.parametrize(
    "member_bytes",
    [pytest.param(100, id="siblings"), pytest.param(LARGE_MEMBER_BYTES, id="siblings_and_large_set", marks=pytest.mark.long)],
)
def test_keys_beyond_the_client_limits_are_restored_and_imported(cluster, member_bytes):
    home, store = cluster.directory, cluster.directory / "backups"
    pair = merged_pair(cluster, member_bytes)
    before = {bucket: rows(pair, bucket) for bucket in ("redis", "carts")}
    assert len(before["carts"]) == SIBLINGS + 2
    pair.report("backup", store)
    for name, *flags in ["carts.jsonl", "--bucket=carts"], ["carts.csv", "--bucket=carts"], ["db.jsonl", "--bucket=redis"], ["db.rdb"]:
        pair.report("export", home / name, *flags)
    pair.nodes.kill()

    target = Site(cluster(2, prefix="target", cluster="target", partitions=8))

    def has_rows(bucket, source):
        # Comparing outside of `assert` keeps pytest from computing a diff of 44 MB.
        return rows(target, bucket) == before[source]

    target.run("restore", store)
    assert has_rows("redis", "redis") and has_rows("carts", "carts")
    assert "written  0 keys" in target.run("restore", store).stdout
    # The limits still apply to clients.
    assert "tooLarge" in target.run("put", "--bucket=carts", "--blind", "many", "one more", code=None).stderr

    for name, bucket, source in ("carts.jsonl", "a", "carts"), ("carts.csv", "b", "carts"), ("db.jsonl", "c", "redis"):
        result = target.run("import", home / name, f"--bucket={bucket}")
        assert has_rows(bucket, source), name
    assert ("'set' exceeds the 32 MiB limit" in result.stderr) == (member_bytes == LARGE_MEMBER_BYTES)
    target.call(("DEL", "set"))
    target.run("import", home / "db.rdb")
    assert has_rows("redis", "redis")


def test_restore_names_a_bucket_with_another_home_region_and_restores_the_rest(cluster):
    keys, store, export = named("key", 200), cluster.directory / "backups", cluster.directory / "jobs.csv"
    source = single(cluster, "source")
    source.fill(keys)
    source.call(*(("GYRE.PUT", "jobs", key, "v") for key in named("job", 30)))
    source.report("backup", store)
    source.report("export", export, "--bucket=jobs")
    eu, us = (single(cluster, name, region=name) for name in ("eu", "us"))
    eu.run("region", "add", "us", us.nodes[0].address, admin=True)
    until(lambda: eu.run("bucket", "set", "jobs", "home=us", code=None).code == 0, "the bucket has a home region")

    text = eu.run("restore", store, code=1).stdout
    assert "done" not in text.split()
    assert text.count("failed") == 1 and "30 keys of bucket jobs" in text
    assert "its home region is us" in text
    assert eu.missing(keys) == 0
    for words in ["restore", store], ["import", export, "--bucket=jobs"]:
        report = eu.report(*words, code=1)
        assert (report["failed"], [(bucket["bucket"], bucket["keys"]) for bucket in report["failed_buckets"]]) == (30, [("jobs", 30)])
    until(lambda: "us" in us.run("bucket", "show", "jobs", code=None).stdout.split(), "the home region knows the bucket")
    us.run("restore", store, "--bucket=jobs")
    assert len(rows(us, "jobs")) == 30


def test_restore_and_import_name_denied_keys_and_write_the_rest(cluster):
    keys, store, export = named("app", 50), cluster.directory / "backups", cluster.directory / "all.jsonl"
    site = single(cluster)
    site.fill([*keys, "apart"])
    site.report("backup", store)
    site.report("export", export, "--bucket=redis")
    assert site.call(("ACL", "SETUSER", "app", "on", f">{SECRET}", "~app:*", "+@all")) == ["OK"]
    site.run("user", "add", "ops", "--grant=admin:*", admin=True)
    for words in ["restore", store, "--prefix=ap"], ["import", export, "--bucket=redis"]:
        site.run("bucket", "clear", "redis", admin=True)
        site.run("auth", "on", admin=True)
        result = site.run(*words, user="app", code=64)
        site.run("auth", "off", admin=True)
        assert "failed   key apart of bucket redis" in result.stdout
        assert site.missing(keys) == 0 and site.missing(["apart"]) == 1


def test_restore_does_not_hide_the_siblings_of_the_target(cluster):
    store = cluster.directory / "backups"
    source, target = single(cluster, "source"), single(cluster, "target")
    source.run("bucket", "set", "carts", "conflicts=lww")
    source.run("put", "--bucket=carts", "bob", "plums")
    source.report("backup", store)
    for value in "apples", "pears":
        target.run("put", "--bucket=carts", "ada", value, "--blind")
    for options in ["--dry-run"], []:
        assert "the properties of bucket carts: the bucket has keys" in target.run("restore", store, *options, code=1).stdout
    assert len(target.report("get", "--bucket=carts", "ada")["siblings"]) == 2
    target.run("restore", store, "--overwrite")
    assert len(target.report("get", "--bucket=carts", "ada")["siblings"]) == 1


def test_restore_fails_if_bucket_properties_cannot_be_set(cluster):
    keys, store = named("key", 20), cluster.directory / "backups"
    pair = Site(cluster(2, cluster="two", partitions=8))
    pair.fill(keys)
    pair.run("bucket", "set", "redis", "w=2")
    pair.report("backup", store)
    target = single(cluster)
    assert "failed   the properties of bucket redis" in target.run("restore", store, code=1).stdout
    assert target.missing(keys) == 0
    # The restore succeeds once the bucket has its own properties.
    target.run("bucket", "set", "redis", "w=1")
    target.run("restore", store)
