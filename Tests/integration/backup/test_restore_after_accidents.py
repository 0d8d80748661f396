"""Restores under a running application, restores of single keys and of users, and reading backups without a cluster."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from backups import Site, extract, fill_sample, flip_bit, listed, named, offline, single
from harness import is_error, until


class Worker:
    """Repeats commands through one node. For each command, it counts the acknowledgements and the errors, whose outcome is unknown."""

    def __init__(self, node, commands):
        self.node = node
        self.commands = commands
        self.acknowledged = [0] * len(commands)
        self.unknown = [0] * len(commands)

    def run(self, stopping):
        with self.node.client() as client:
            while not stopping.is_set():
                for index, reply in enumerate(client.pipeline(self.commands)):
                    (self.unknown if is_error(reply) else self.acknowledged)[index] += 1


@contextlib.contextmanager
def application(nodes, *commands):
    workers = [Worker(node, commands) for node in nodes]
    stopping = threading.Event()
    with ThreadPoolExecutor(len(workers)) as pool:
        futures = [pool.submit(worker.run, stopping) for worker in workers]
        try:
            until(lambda: all(min(worker.acknowledged) > 0 for worker in workers), "every worker has written")
            yield workers
        finally:
            stopping.set()
        for future in futures:
            future.result()


def newer_keys(report):
    return [key["key"] for key in report.get("newer_keys", [])]


def absent(site, keys):
    return len(keys) - site.call(("EXISTS", *keys))[0]


def test_restore_after_a_flush_under_a_running_application(cluster):
    shop, store, sessions = Site(cluster(3, partitions=8)), cluster.directory / "backups", named("session", 200)
    shop.fill([*sessions, "other"])
    shop.call(("INCRBY", "counter", "5000000"), ("RPUSH", "queue", *named("job", 3000)))
    shop.report("backup", store)
    shop.call(("FLUSHALL",), ("SET", "counter", "0"))
    work = (("INCR", "counter"), ("RPUSH", "queue", "later"))
    with application(shop.nodes[:2], *work) as workers:
        shop.nodes[2].kill()
        report = shop.report("restore", store, "--prefix", "session:1", "--key", "session:2")
        assert report["written"] == 112 and absent(shop, sessions) == 88
        # Keys that were written after the flush are not restored. The report lists them, the greatest loss first.
        report = shop.report("restore", store)
        assert newer_keys(report) == ["counter", "queue"]
        assert [key["backup"] for key in report["newer_keys"]] == ["5000000", "list of 3000"]
        assert absent(shop, [*sessions, "other"]) == 0
        text = shop.run("restore", store).stdout
        assert all(word in text for word in ("counter", "queue", "list of 3000", "--into")), text
        shop.report("restore", store, "--key", "counter", "--key", "queue", "--into", "redis:1")
    copies = shop.call(("SELECT", "1"), ("GET", "counter"), ("LRANGE", "queue", "0", "-1"), ("DBSIZE",))
    assert copies[1:] == ["5000000", named("job", 3000), 2]
    for index, value in enumerate(shop.call(("GET", "counter"), ("LLEN", "queue"))):
        acknowledged = sum(worker.acknowledged[index] for worker in workers)
        assert acknowledged <= int(value) <= acknowledged + sum(worker.unknown[index] for worker in workers), work[index]

    # --overwrite takes effect although clients write the same keys concurrently.
    shop.start()
    for _ in range(3):
        shop.call(("SET", "counter", "0"), ("DEL", "queue"))
        with application([*shop.nodes] * 2, *work):
            shop.report("restore", store, "--key", "counter", "--key", "queue", "--overwrite")
        counter, queue = shop.call(("GET", "counter"), ("LRANGE", "queue", "0", "-1"))
        assert int(counter) >= 5_000_000
        assert [job for job in queue if job != "later"] == named("job", 3000)

    # A key that was restored by name, and its copy, survive the restore of a later backup that has neither.
    shop.call(("DEL", "other"), ("SELECT", "1"), ("FLUSHDB",))
    first = listed(store)[0]
    shop.report("backup", store)
    shop.report("restore", store, "--backup", first, "--key", "other")
    shop.report("restore", store, "--backup", first, "--key", "other", "--into", "rescued")
    assert shop.report("restore", store)["removed"] == 0 and absent(shop, ["other"]) == 0


def test_restore_keeps_later_changes_to_ttls_counters_and_buckets(cluster):
    own, standby, store = single(cluster, "own"), single(cluster, "standby"), cluster.directory / "backups"
    own.run("put", "--bucket", "carts", "lasting", "x")
    own.run("bucket", "set", "carts", "ttl=1h")
    own.call(("SET", "persisted", "x", "EX", "5000"), ("SET", "expiring", "x"), ("SET", "prolonged", "x", "EX", "5000"), ("INCR", "n"))
    changes = (("PERSIST", "persisted"), ("EXPIRE", "expiring", "7000"), ("EXPIRE", "prolonged", "9000"), ("INCR", "n"))
    first = own.report("backup", store)["backup"]
    own.call(*changes)
    standby.report("restore", store)
    standby.call(*changes)

    def state(site):
        ttls = site.call(("TTL", "persisted"), ("TTL", "expiring"), ("TTL", "prolonged"))
        return [*(ttl if ttl < 0 else "short" if ttl < 6000 else "long" for ttl in ttls), *site.call(("GET", "n"))]

    def bucket(site):
        return site.run("bucket", "show", "carts").stdout

    for site in (own, standby):
        site.run("bucket", "set", "carts", "ttl=2h")
        site.run("delete", "--bucket", "carts", "lasting")
        report = site.report("restore", store)
        assert state(site) == [-1, "long", "long", "2"]
        assert sorted(newer_keys(report)) == ["expiring", "n", "persisted", "prolonged"]
        assert "7200s" in bucket(site) and report["buckets_newer"] == ["carts"]
        # A restored key that had no TTL does not get the bucket's.
        assert [sibling["ttl_s"] for sibling in site.report("get", "--bucket", "carts", "lasting")["siblings"]] == [None]
    standby.report("restore", store, "--overwrite")
    assert state(standby) == ["short", -1, "short", "1"] and "3600s" in bucket(standby)
    # What a restore has set is replaced by a later backup, but not by an earlier one.
    own.report("backup", store)
    standby.report("restore", store)
    assert state(standby) == state(own) and "7200s" in bucket(standby)
    standby.report("restore", store, "--backup", first)
    assert state(standby) == state(own) and "7200s" in bucket(standby)

    # --into does not replace existing keys either.
    own.call(("SELECT", "1"), ("SET", "n", "mine"))
    assert newer_keys(own.report("restore", store, "--key", "n", "--into", "redis:1")) == ["n"]
    assert own.call(("SELECT", "1"), ("GET", "n"))[1] == "mine"


@pytest.fixture(scope="module")
def backed_up(module_cluster):
    site, store = single(module_cluster), module_cluster.directory / "backups"
    site.fill(["twice", "once"])
    site.run("put", "--bucket", "carts", "twice", "x")
    return site, store / site.report("backup", store)["backup"]


@pytest.fixture
def flushed(backed_up):
    """A cluster without Redis keys, and the directory of a backup that has two."""
    backed_up[0].call(("FLUSHALL",))
    return backed_up


@pytest.mark.parametrize(
    ("flags", "code", "message"),
    [
        (["--bucket", "cart"], 1, "its buckets are 'carts', 'redis'"),
        (["--key", "once", "--key", "onze"], 1, "no key 'onze'"),
        (["--prefix", "x"], 1, "starts with 'x'"),
        (["--key", "twice"], 64, "carts, redis"),
        (["--into", "copy"], 64, "--bucket"),
        (["--prefix", ""], 64, "empty"),
    ],
)
def test_restore_refuses_a_mistaken_selection(flushed, flags, code, message):
    site, backup = flushed
    assert message in site.run("restore", backup.parent, *flags, code=code).stderr
    assert site.call(("DBSIZE",)) == [0]


@pytest.mark.parametrize("words", ["{backup}", "{backup}/", "{backup}/.", "{store} --backup {backup}/"])
def test_restore_accepts_the_directory_of_one_backup(flushed, words):
    site, backup = flushed
    site.run("restore", *(word.format(store=backup.parent, backup=backup) for word in words.split()))
    assert site.call(("DBSIZE",)) == [2]


def test_backup_inside_another_backup_is_refused(flushed):
    site, backup = flushed
    site.run("backup", backup, code=64)
    assert not (backup / "files").exists()


def test_keep_spares_the_last_backup_before_a_flush(cluster):
    site, store, keys = single(cluster), cluster.directory / "backups", named("key", 100)
    site.fill(keys)
    good = site.report("backup", store, "--keep", "1")["backup"]
    site.call(("FLUSHALL",), ("INCR", "counter"))
    for _ in range(2):
        result = site.run("backup", store, "--keep", "1", "--json")
        assert listed(store) == [good, result.json()["backup"]]
        assert f"most keys have disappeared: backup {good}" in result.stderr
    # Commands that use the newest backup point to the spared one.
    assert f"--backup {good}" in site.run("restore", store, "--json").stderr
    assert f"--backup {good}" in site.run("backup", store, "--get", "counter").stderr
    site.run("restore", store, "--backup", good)
    assert site.missing(keys) == 0
    # Restoring the newest backup does not remove the recovered keys again.
    result = site.run("restore", store, code=None)
    assert site.missing(keys) == 0
    assert result.code != 0 and "would delete 100 keys" in result.stderr
    assert result.stderr.count("verifying") == 1
    # The spared backup is removed once the keys are back.
    made = site.report("backup", store, "--keep", "1")["backup"]
    assert listed(store) == [made] and not (store / good).exists()


def check_sample_is_readable(store):
    """`store` has one backup, of the keys that `fill_sample` writes."""

    def read(*words, **options):
        return offline("backup", store, *words, **options)

    (name,) = listed(store)
    assert name in read("--list").stdout and read("--verify").stdout == f"{name}  intact\n"
    lines = read("--keys").stdout.splitlines()
    assert len(lines) == 24 and {"carts\tboth", "redis\t--encoded-key=line%0Abreak"} < set(lines)
    assert sorted(read("--keys", "--bucket", "redis", "--prefix", "key:1").stdout.split()) == sorted(["key:1", *named("key", 20)[10:]])
    assert {"bucket": "redis", "key": "line\nbreak"} in read("--keys", "--json").json()["keys"]
    values = [read("--get", "counter"), read("--get", "queue"), read("--get", "--encoded-key=line%0Abreak", "--raw")]
    assert [value.stdout for value in values] == ["5000\n", "a\nb\n", "odd"]
    assert len(read("--get", "both", "--json").json()["siblings"]) == 2
    for words in (["--get", "gone"], ["--keys", "--bucket", "cart"], ["--keys", "--prefix", "x", "--json"]):
        assert "has no key" in read(*words, code=1).stderr


@pytest.fixture
def sample(cluster):
    """A backup directory whose cluster has stopped."""
    site, store = single(cluster), cluster.directory / "backups"
    fill_sample(site)
    site.report("backup", store)
    site.nodes.kill()
    return store


def test_backup_is_read_without_a_cluster(sample):
    check_sample_is_readable(sample)


def test_verify_finds_damage_in_every_kind_of_file(sample):
    for pattern in ("files/*.records", "files/*.keys", "*/manifest", "*/checksums.txt", "*/buckets", "*/users"):
        damaged = min(sample.glob(pattern))
        flip_bit(damaged, 5)
        assert str(damaged) in offline("backup", sample / listed(sample)[0], "--verify", "--json", code=74).json()[0]["fault"]
        flip_bit(damaged, 5)
    # A directory without a backup does not pass either.
    offline("backup", sample / "files", "--verify", code=74)


def users_of(site):
    return {user["name"]: user for user in site.report("user", "list", admin=True)["users"]}


def test_users_are_backed_up_for_administrators_and_restored(cluster):
    home, keys = cluster.directory, ["a", "b", "c", "d"]
    vault, store = Site(cluster(3, partitions=8, certificates=True)), home / "vault"
    for key in keys:
        vault.run("put", "--bucket", "carts", key, "x")
    vault.run("bucket", "set", "empty", "ttl=1h")
    grants = {"ops": "read,write,list,admin:*", "reader": "read:*"} | dict.fromkeys(("shop", "left", "paused"), "read,write:carts")
    secrets = {user: vault.report("user", "add", user, f"--grant={grant}", admin=True)["secret"] for user, grant in grants.items()}
    login = {user: {"user": user, "secret": secret} for user, secret in secrets.items()}
    vault.run("user", "disable", "paused")
    # Password hashes require a login, even while authentication is off.
    assert "users" not in vault.report("backup", home / "anonymous", code=2)
    vault.run("auth", "on")
    until(lambda: all("is on" in vault.run("auth", node=index, admin=True).stdout for index in range(3)), "authentication is on")

    result = vault.run("backup", home / "reader", "--json", code=2, **login["reader"])
    assert result.json()["keys"] == len(keys)
    assert "does not include users" in result.stderr and not list(home.glob("reader/*/users"))
    assert "needs read permission on all buckets" in vault.run("backup", home / "refused", code=64, **login["shop"]).stderr
    assert vault.report("backup", store, **login["ops"])["users"] == 5
    receipt = vault.report("backup", home / "socket", node=1, admin=True)
    assert (receipt["users"], receipt["keys"], receipt["silent"]) == (5, 4, [])
    files = [store, *store.rglob("*")]
    assert all(file.stat().st_mode & 0o077 == 0 for file in files)
    assert not any(secret.encode() in file.read_bytes() for secret in secrets.values() for file in files if file.is_file())

    # Restoring a key needs only the permissions to read and write its bucket.
    vault.run("delete", "--bucket", "carts", "a", **login["shop"])
    assert vault.report("restore", store, "--key", "a", **login["shop"])["written"] == 1
    # Even with --overwrite, a restore does not bring back a removed user or a revoked grant.
    vault.run("user", "remove", "left", **login["ops"])
    vault.run("user", "revoke", "shop", "write:carts", **login["ops"])
    vault.run("bucket", "clear", "carts", "--json", **login["ops"])
    until(lambda: "left" not in users_of(vault) and users_of(vault)["shop"]["grants"] == ["read:carts"], "the users have changed")
    before = users_of(vault)
    report = vault.report("restore", home / "socket", "--overwrite", node=2, admin=True)
    assert report["written"] == len(keys)
    assert users_of(vault) == before
    assert (report["users"]["removed"], report["users"]["differing"]) == (["left"], ["shop"])
    vault.nodes.kill()

    # Partial restores, and backups without users, leave the users alone and warn about that.
    fresh = single(cluster, "fresh")
    for words in ([store, "--key", "a"], [store, "--bucket", "carts"], [store, "--no-users"], [home / "reader"]):
        assert "accepts unauthenticated clients" in fresh.run("restore", *words, "--json").stderr and not users_of(fresh), words
    assert "3600s" in fresh.run("bucket", "show", "empty").stdout
    assert len(fresh.report("restore", store, "--dry-run")["users"]["added"]) == 5 and not users_of(fresh)
    text = fresh.run("restore", store).stdout
    assert "5 added: left, ops" in text and "auth     set to on" in text
    codes = [fresh.run("get", "--bucket", "carts", "a", code=None, **options).code for options in ({}, login["paused"], login["shop"])]
    assert codes == [64, 64, 0]
    # An authentication mode that was set explicitly stays, with a warning.
    fresh.run("auth", "off", admin=True)
    result = fresh.run("restore", store)
    assert "auth     is off" in result.stdout and "set explicitly" in result.stderr


def test_acl_rules_and_passwords_are_restored(cluster):
    audit, store = cluster.directory / "audit.log", cluster.directory / "backups"
    source, target = Site(cluster(1, cluster="ruled", partitions=8, audit=audit)), single(cluster, "target")
    assert source.call(("ACL", "SETUSER", "app", "on", ">old password", ">new password", "~app:*", "+@all", "-del")) == ["OK"]
    source.report("backup", store, admin=True)
    until(lambda: '"operation":"backup users"' in audit.read_text(), "the audit log records that the hashes were fetched")
    target.report("restore", store)
    assert users_of(target) == users_of(source) and users_of(target)["app"]["rules"] != []
    assert target.call(("AUTH", "app", "old password"), ("AUTH", "app", "new password")) == ["OK", "OK"]


def test_format_2_backup_without_users_is_read_and_restored(cluster):
    extract("backup2.tar.xz", cluster.directory)
    check_sample_is_readable(cluster.directory / "format2")
    target = single(cluster)
    text = target.run("restore", cluster.directory / "format2").stdout
    assert "written  24 keys" in text and target.call(("GET", "counter"), ("LLEN", "queue")) == ["5000", 2]
    assert "does not include users" in text and "accepts unauthenticated clients" in text


def test_format_5_backup_with_ballots_is_read_and_restored(cluster):
    extract("backup5.tar.xz", cluster.directory)
    check_sample_is_readable(cluster.directory / "format5")
    target = single(cluster)
    assert target.report("restore", cluster.directory / "format5")["written"] == 24
    assert target.call(("GET", "counter"), ("LLEN", "queue")) == ["5000", 2]


def test_an_inconsistent_backup_deletes_no_keys_from_a_standby(cluster):
    source, standby, store = single(cluster, "source"), single(cluster, "standby"), cluster.directory / "backups"
    keys = named("key", 10)
    source.fill(keys)
    source.report("backup", store)
    standby.run("restore", store)
    source.call(("DEL", keys[0]))
    receipt = store / source.report("backup", store)["backup"] / "receipt.json"
    receipt.write_text(receipt.read_text().replace('"consistent":true', '"consistent":false'))
    result = standby.run("restore", store)
    assert standby.missing(keys) == 0 and "did not delete 1 key" in result.stderr
    source.report("backup", store)
    assert standby.report("restore", store)["removed"] == 1


def test_key_counts_omit_expired_keys_and_restore_notes(cluster):
    source, target, store = single(cluster, "source"), single(cluster, "target"), cluster.directory / "backups"
    source.fill(named("key", 10))
    source.call(("SET", "brief", "x", "EX", "100"), ("SET", "long", "x", "EX", "5000"))
    assert source.report("backup", store)["keys"] == 12
    source.nodes[0].restart(env=cluster.clock_offset(101))
    receipt = source.report("backup", store)
    assert (receipt["keys"], receipt["keys_fetched"]) == (11, 0)
    for key, is_expired in ("brief", True), ("long", False):
        assert ("expired" in source.run("explain", "--bucket=redis", key).stdout) == is_expired
    offline("backup", store, "--verify")

    assert target.report("restore", store, "--backup", listed(store)[0])["written"] == 12
    (node,) = target.nodes
    for _ in range(2):
        assert [member["keys"] for member in node.json("status")["nodes"]] == [12]
        until(lambda: node.metrics("gyre_bucket_keys").get('{bucket="gyre"}') == 0, "the gauge omits the notes")
        node.restart()


def test_a_standby_does_not_follow_a_flush_unless_that_is_allowed(cluster):
    source, standby, store = single(cluster, "source"), single(cluster, "standby"), cluster.directory / "backups"
    keys = named("key", 100)

    def follow(*commands, code=0):
        source.call(*commands)
        source.report("backup", store)
        return standby.run("restore", store, code=code)

    source.fill(keys)
    follow()
    follow(("DEL", *keys[60:]))
    assert standby.missing(keys) == 40
    good = listed(store)[-1]
    assert "would delete 60 keys" in follow(("FLUSHALL",), ("SET", "later", "value"), code=74).stderr
    assert standby.missing(keys) == 40 and absent(standby, ["later"]) == 1

    assert "--allow-mass-deletion" in standby.run("restore", store, "--dry-run").stderr
    standby.run("restore", store, "--refuse-mass-deletion", code=74)
    standby.run("restore", store, "--refuse-mass-deletion", "--allow-mass-deletion", code=64)
    assert "deleted 60 keys" in standby.run("restore", store, "--allow-mass-deletion").stderr
    assert standby.missing(keys) == 100
    follow(("SET", "last", "value"))
    assert absent(standby, ["later", "last"]) == 0
    standby.run("restore", store, "--backup", good)
    assert standby.missing(keys) == 40
