"""Restores and imports of keys that merges have grown beyond the limits for clients, and of keys that the cluster refuses.

    refusals.py GYRE DIRECTORY [PART…]   GYRE is the program, DIRECTORY an empty one for data; all parts unless some are named

Ends with "N passed, N failed".
"""

import json

from clusters import HOME, Cluster, check, missing, named, run_parts, single, wait_for

# Each of two nodes adds half, which is within the limits for clients. Together that is also more than the longest ordinary request.
SIBLINGS, LARGE_BYTES, MEMBERS, MEMBER_BYTES = 120, 5_000_000, 44, 1_000_000


def rows(cluster: Cluster, bucket: str) -> list[str]:
    """Everything in a bucket, in a form that can be compared."""
    return sorted(cluster.run("export", "-", "--format=jsonl", f"--bucket={bucket}").stdout.splitlines())


def merged_cluster(keys: list[str]) -> Cluster:
    """Two nodes that took writes without seeing each other, and have merged them since."""
    pair = Cluster("pair", 2, 2, "--anti-entropy", "off", "--hints", "0", partitions=8)
    pair.fill(keys)
    for bucket in "redis", "carts":
        pair.report("bucket", "set", bucket, "r=1", "w=1")
    wait_for(lambda: pair.run("bucket", "list", place=1).stdout == pair.run("bucket", "list").stdout)
    for place in 0, 1:
        pair.halt(*pair.processes)
        pair.start(place)
        wait_for(lambda: pair.call(("EXPIRE", "nothing", "1")) == [0])
        writes = [("GYRE.PUT", "carts", "many", f"{place} {number}") for number in range(SIBLINGS // 2)]
        writes.append(("GYRE.PUT", "carts", "large", str(place) * LARGE_BYTES))
        members = [f"{place} {number} ".ljust(MEMBER_BYTES, ".") for number in range(MEMBERS // 2)]
        writes += [("SADD", "set", *members[start : start + 11]) for start in range(0, len(members), 11)]
        pair.call(*writes)
    pair.start(0)
    for bucket in "redis", "carts":
        pair.report("bucket", "set", bucket, "r=2", "w=2")
    wait_for(lambda: pair.call(("SCARD", "set")) == [MEMBERS])
    return pair


def merged_keys_come_back() -> None:
    keys, store = named("key", 200), str(HOME / "merged")
    pair = merged_cluster(keys)
    before = {bucket: rows(pair, bucket) for bucket in ("redis", "carts")}
    assert len(before["carts"]) == SIBLINGS + 2
    pair.report("backup", store)
    for name, *flags in ["carts.jsonl", "--bucket=carts"], ["carts.csv", "--bucket=carts"], ["db.jsonl", "--bucket=redis"], ["db.rdb"]:
        pair.report("export", str(HOME / name), *flags)
    pair.stop()

    target = Cluster("target", 2, 2, partitions=8)
    done = target.run("restore", store)
    check("a restore takes keys beyond the limits for clients", done.returncode == 0, done)
    check("with all siblings and members", all(rows(target, bucket) == held for bucket, held in before.items()))
    done = target.run("restore", store)
    check("and finds them the same afterwards", done.returncode == 0 and "written  0 keys" in done.stdout, done)
    done = target.run("put", "--bucket=carts", "--blind", "many", "one more")
    check("clients are still held to the limits", "tooLarge" in done.stderr, done)

    for name, bucket, source in ("carts.jsonl", "a", "carts"), ("carts.csv", "b", "carts"), ("db.jsonl", "c", "redis"):
        done = target.run("import", str(HOME / name), f"--bucket={bucket}")
        check(f"{name} is imported whole", done.returncode == 0 and rows(target, bucket) == before[source], done)
    check("with a warning about the large set", "'set' has more than 32 MiB" in done.stderr, done)
    target.call(("DEL", "set"))
    done = target.run("import", str(HOME / "db.rdb"))
    check("so is the RDB file", done.returncode == 0 and rows(target, "redis") == before["redis"], done)
    target.stop()


def a_bucket_with_another_home_is_named_and_the_rest_is_restored() -> None:
    keys, store = named("key", 200), str(HOME / "homes")
    source = single("source")
    source.fill(keys)
    source.call(*(("GYRE.PUT", "jobs", key, "v") for key in named("job", 30)))
    source.report("backup", store)
    source.report("export", str(HOME / "jobs.csv"), "--bucket=jobs")
    source.stop()
    eu, us = (Cluster(name, 1, 1, f"--region={name}", partitions=8, cluster="gyre") for name in ("eu", "us"))
    eu.as_owner("region", "add", "us", f"127.0.0.1:{us.nodes[0]}").check_returncode()
    wait_for(lambda: eu.run("bucket", "set", "jobs", "home=us").returncode == 0)

    done = eu.run("restore", store)
    check("the restore fails", done.returncode == 1 and "done" not in done.stdout.split(), done)
    check("names the bucket once", done.stdout.count("failed") == 1 and "30 keys of bucket jobs" in done.stdout, done)
    check("and its home", "its home is region us" in done.stdout, done)
    check("all other keys are restored", missing(eu, keys) == 0)
    for words in ["restore", store], ["import", str(HOME / "jobs.csv"), "--bucket=jobs"]:
        done = eu.run(*words, "--json")
        report = json.loads(done.stdout)
        named_buckets = [(bucket["bucket"], bucket["keys"]) for bucket in report.get("failed_buckets", [])]
        check(f"{words[0]} --json has the same", (done.returncode, report.get("failed"), named_buckets) == (1, 30, [("jobs", 30)]), done)
    wait_for(lambda: "us" in us.run("bucket", "show", "jobs").stdout.split())
    done = us.run("restore", store, "--bucket=jobs")
    check("in its home the bucket is restored", done.returncode == 0 and len(rows(us, "jobs")) == 30, done)
    eu.stop()
    us.stop()


def keys_that_are_denied_are_named_and_the_rest_is_written() -> None:
    keys, store, secret = named("app", 50), str(HOME / "denied"), HOME / "secret"
    cluster = single("closed")
    cluster.fill([*keys, "apart"])
    cluster.report("backup", store)
    cluster.report("export", str(HOME / "all.jsonl"), "--bucket=redis")
    secret.write_text("a long enough secret")
    secret.chmod(0o600)
    assert cluster.call(("ACL", "SETUSER", "app", "on", f">{secret.read_text()}", "~app:*", "+@all")) == ["OK"]
    cluster.as_owner("user", "add", "ops", "--grant=admin:*").check_returncode()
    login = ["--user=app", f"--secret-file={secret}"]
    for words in ["restore", store, "--prefix=ap"], ["import", str(HOME / "all.jsonl"), "--bucket=redis"]:
        cluster.as_owner("bucket", "clear", "redis").check_returncode()
        cluster.as_owner("auth", "on").check_returncode()
        done = cluster.run(*words, *login)
        cluster.as_owner("auth", "off").check_returncode()
        check(f"{words[0]} names the key", done.returncode == 64 and "failed   key apart of bucket redis" in done.stdout, done)
        check("and writes the others", missing(cluster, keys) == 0 and missing(cluster, ["apart"]) == 1)
    cluster.stop()


def properties_that_cannot_be_set_are_a_failure() -> None:
    keys, store = named("key", 20), str(HOME / "properties")
    pair = Cluster("two", 2, 2, partitions=8)
    pair.fill(keys)
    pair.report("bucket", "set", "redis", "w=2")
    pair.report("backup", store)
    pair.stop()
    target = single("one")
    done = target.run("restore", store)
    check("the bucket is named", done.returncode == 1 and "failed   the properties of bucket redis" in done.stdout, done)
    check("and its keys are restored", missing(target, keys) == 0)
    target.report("bucket", "set", "redis", "w=1")
    check("once it has properties of its own, the restore succeeds", target.run("restore", store).returncode == 0)
    target.stop()


PARTS = [
    merged_keys_come_back,
    a_bucket_with_another_home_is_named_and_the_rest_is_restored,
    keys_that_are_denied_are_named_and_the_rest_is_written,
    properties_that_cannot_be_set_are_a_failure,
]
run_parts(PARTS)
