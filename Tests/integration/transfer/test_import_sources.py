"""An import from a running server claims success only while that server is complete and current."""

import contextlib
import json
import signal
import socket

import pytest
from commands import wait_for_output
from harness import is_error, until
from keyspace import KeyspaceClient, assert_same

IN_SYNC = "following: in sync"
PINGS = "--repl-ping-replica-period", 1


def write(client, prefix, count=100):
    client.do(*(["SET", f"{prefix}{n}", n] for n in range(count)))


def wait_for_link(state, replica):
    until(lambda: f"master_link_status:{state}".encode() in replica("INFO", "replication"), f"the link is {state}")


@pytest.fixture
def replicated(redis_server):
    """Starts a primary and its replica. The options apply to the replica."""

    def start(*options):
        primary = redis_server(*PINGS)
        replica = redis_server("--replicaof", "127.0.0.1", primary.port, *options)
        wait_for_link("up", replica)
        return primary, replica

    return start


def stays_behind(process, reason):
    """Waits until the import gives this reason, and sees that it then repeats the reason instead of claiming to be in sync."""
    until(lambda: reason in process.log(), f"the import prints '{reason}'")
    wait_for_output(process, reason)
    assert IN_SYNC not in process.log().split(reason, 1)[1], process.log()[-450:]


@pytest.mark.parametrize(("policy", "warns"), [("allkeys-lru", True), ("noeviction", False)])
def test_an_import_from_a_cache_warns_that_gyre_never_evicts(nodes, redis_server, policy, warns):
    source = redis_server("--maxmemory", "100mb", "--maxmemory-policy", policy)
    write(source, "page", 3)
    assert ("default TTL" in nodes[0].gyre("import", source.url).stderr) == warns


def test_the_default_ttl_of_a_cache_applies_only_to_later_writes(cluster, redis_server):
    source = redis_server("--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru")
    write(source, "page", 2)
    (node,) = cluster(1, partitions=8)
    node.gyre("bucket", "set", "redis", "ttl=7d")
    assert "only to later writes" in node.gyre("import", source.url).stderr
    with node.client() as client:
        client("SET", "page1", "new")
        assert client("TTL", "page0") == -1
        assert client("TTL", "page1") > 6 * 86_400


def test_a_replica_without_its_primary_is_not_in_sync(cluster, gyre, ours, replicated):
    primary, replica = replicated()
    write(primary, "early")
    with gyre.following(replica.url) as process:
        replica.do(["REPLICAOF", "127.0.0.1", cluster.port()])
        write(primary, "late")
        stays_behind(process, "not connected to its primary")
        replica.do("CONFIG SET replica-serve-stale-data no", "CLIENT KILL TYPE normal")
        wait_for_output(process, "MASTERDOWN" if is_error(replica("PING"), "MASTERDOWN") else "not connected to its primary")
        replica.do(["REPLICAOF", "127.0.0.1", primary.port])
        wait_for_output(process, IN_SYNC)
        assert ours("DBSIZE") == 200
    replica.do("CONFIG SET replica-serve-stale-data yes")
    with gyre.following(replica.url, "--scan", "--source-timeout=2s", code=74) as process:
        replica.do(["REPLICAOF", "127.0.0.1", cluster.port()])
    ours.do("SET newer 1")
    assert "not connected to its primary" in gyre("import", replica.url, "--prune", "--source-timeout=1ms", code=74)
    assert ours("DBSIZE") == 201


def test_a_replica_whose_primary_is_silent_is_not_in_sync(gyre, replicated):
    primary, replica = replicated()
    with gyre.following(replica.url, "--source-timeout=3s", code=74) as process:
        wait_for_output(process, IN_SYNC)
        primary.server.pause()
        wait_for_output(process, "no differences as of")
        wait_for_link("up", replica)
        process.send_signal(signal.SIGINT)
        wait_for_output(process, "its primary has not yet pinged it")
        process.wait_for_exit()


def test_a_replica_is_followed_in_any_database(gyre, ours, replicated):
    primary, replica = replicated("--repl-backlog-size", 16384)
    primary.do("SELECT 1", "SET first 1", "WAIT 1 60000")
    ours.do("SELECT 1")
    with gyre.following(replica.url):
        primary.do("SET second 1")
        until(lambda: ours("EXISTS", "second"), "the write arrives")
        # The import misses more than the backlog holds, and gets a second snapshot.
        replica.do("CLIENT KILL TYPE replica")
        primary.do(*[["SET", "gap", "x" * 100_000]] * 3)
        until(lambda: ours("EXISTS", "gap"), "the write in the gap arrives")
        primary.do("SET third 1")
        until(lambda: ours("EXISTS", "third"), "the next write arrives")


def test_a_server_that_changes_its_data_or_is_detached_ends_the_import(gyre, ours, redis_server, replicated):
    primary, replica = replicated()
    empty = redis_server()
    write(primary, "key")
    with gyre.following(replica.url, code=74) as process:
        replica.do("REPLICAOF NO ONE")
        process.wait_for_exit()
        assert "is now a primary" in process.log()
    with gyre.following(primary.url, code=74) as process:
        primary.do(["REPLICAOF", "127.0.0.1", empty.port])
        process.wait_for_exit()
        assert "has replaced its data" in process.log()
    assert ours("DBSIZE") == 100


def port_with_bus(cluster):
    """A free port whose cluster bus port, which is 10,000 higher, is free too."""
    while True:
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", (port := cluster.port()) + 10_000)):
            return port


@pytest.fixture
def redis_cluster(cluster, redis_server):
    """Two shards with half of the slots each, and a replica of the first."""
    flags = "--cluster-enabled", "yes", *PINGS
    first, second, replica = servers = [redis_server(*flags, port=port_with_bus(cluster)) for _ in range(3)]
    for epoch, server in enumerate(servers, 1):
        server.id = server.do(["CLUSTER", "SET-CONFIG-EPOCH", epoch], "CLUSTER MYID")[1]
    first.do(["CLUSTER", "ADDSLOTS", *range(8192)])
    second.do(["CLUSTER", "ADDSLOTS", *range(8192, 16384)], ["CLUSTER", "MEET", "127.0.0.1", first.port])
    replica.do(*(["CLUSTER", "MEET", "127.0.0.1", server.port] for server in (first, second)))
    until(lambda: replica("CLUSTER", "REPLICATE", first.id) == "OK", "the replica knows its primary")
    until(lambda: all(b"cluster_state:ok" in server("CLUSTER", "INFO") for server in servers), "the Redis Cluster is up")
    until(lambda: all(replica.id in b"".join(one("CLUSTER", "REPLICAS", first.id)) for one in (first, second)), "all know the replica")
    wait_for_link("up", replica)
    return first, second, replica


def test_a_redis_cluster_is_imported_shard_by_shard(gyre, ours, redis_cluster):
    first, second, replica = redis_cluster
    # The slot of {b} is 3300, and that of {a} is 15495.
    write(first, "{b}")
    write(second, "{a}")
    first.do("SAVE")
    gyre("import", second.url)
    assert "--prune did not delete anything" in gyre("import", first.dump, "--overwrite", "--prune", code=1)
    assert ours("DBSIZE") == 200
    ours.do("SET {b}gone 1")
    assert "1 deleted" in gyre("import", first.url, "--prune")
    assert ours("DBSIZE") == 200

    with gyre.following(first.url) as process:
        for server in (second, first):
            server.do("CLUSTER DELSLOTS 16383")
        wait_for_output(process, "down")
        second.do("CLUSTER ADDSLOTS 16383")
        wait_for_output(process, IN_SYNC)
        replica.do("CLUSTER FAILOVER")
        until(lambda: replica("SET", "{b}0", "new") == "OK", "the replica has taken over")
        write(replica, "{b}late")
        until(lambda: ours("DBSIZE") == 300, "the writes after the failover arrive")
    assert ours("GET", "{b}0") == b"new"

    replica.do("SET {c}stays 1")
    with gyre.following(replica.url, code=74) as process:
        second.do(["CLUSTER", "SETSLOT", 3300, "IMPORTING", replica.id])
        replica.do(["CLUSTER", "SETSLOT", 3300, "MIGRATING", second.id])
        replica.do(["MIGRATE", "127.0.0.1", second.port, "", 0, 60000, "KEYS", *replica("KEYS", "{b}*")])
        process.wait_for_exit()
        assert "gaining or losing hash slots" in process.log()
    with gyre.running("import", second.url, "--prune") as process:
        wait_for_output(process, "migrating hash slots")
        for server in (second, replica):
            server.do(["CLUSTER", "SETSLOT", 3300, "NODE", second.id])
    assert "compared: 1 equal\n" in gyre("import", replica.url, "--prune")
    assert ours("DBSIZE") == 301


def test_a_key_that_gyre_cannot_hold_is_outstanding(gyre, ours, redis_server):
    theirs = redis_server()
    theirs.do("RPUSH jobs first")
    with gyre.following(theirs.url, code=1) as process:
        theirs.do(["RPUSH", "jobs", *["x" * (1 << 20)] * 33])
        stays_behind(process, "1 key has not been copied: 'jobs'")
        assert theirs.do("SET other 1", "WAIT 1 300")[1] == 0
        assert theirs.do("LTRIM jobs 0 1", "WAIT 1 60000")[1] == 1
        assert ours("LLEN", "jobs") == 2
        theirs.do(["SET", "k" * 5000, 1])
        wait_for_output(process, "1 key has not been copied: 'kkk")
        assert theirs.do(["DEL", "k" * 5000], "WAIT 1 60000")[1] == 1
        theirs.do(f"SETRANGE other {32 << 20} x")
        wait_for_output(process, "1 key has not been copied: 'other'")


def test_a_key_that_gyre_had_before_is_outstanding_until_it_is_resolved(gyre, ours, redis_server):
    ours.do("SET taken ours")
    theirs = redis_server()
    theirs.do("SET taken theirs")
    with gyre.following(theirs.url) as process:
        stays_behind(process, "1 key has not been copied: 'taken'")
        assert theirs.do("SET other 1", "WAIT 1 300")[1] == 0
        ours.do("DEL taken")
        wait_for_output(process, IN_SYNC)
        assert_same(theirs, ours)


def test_a_key_that_the_server_refuses_fails_alone(gyre, ours, redis_server):
    theirs = redis_server()
    write(theirs, "app:")
    theirs.do("SET secret 1", "ACL SETUSER app on >pass ~app:* +@all")
    report = gyre("import", theirs.url.replace("//", "//app:pass@"), "--scan", "--json", code=1)["compared"]
    assert (report["equal"], report["failed"], ours("DBSIZE")) == (100, 1, 100)
    assert "secret" in json.dumps(report["keys"]) and "NOPERM" in report["keys"][0]["reason"], report


def test_a_loading_or_busy_server_is_waited_for(gyre, ours, redis_server):
    saved = redis_server("--rdbcompression", "no")
    saved.do("SET key 1")
    # A loading server answers after every 2 MiB.
    saved.do("SELECT 1", *(f"SETRANGE padding{n} 200000 x" for n in range(300)), "SAVE")
    slow = "--key-load-delay", 50_000, "--lua-time-limit", 10
    theirs = redis_server(*slow, loads=saved.dump, ready="Loading RDB")
    with gyre.running("import", f"{theirs.url}/0", "--scan", "--source-timeout=500ms") as process:
        wait_for_output(process, "is loading its data")
        # Redis 6 refuses this while it loads, and then takes the whole time.
        theirs("CONFIG", "SET", "key-load-delay", 0)
    assert ours("GET", "key") == b"1"
    theirs.do("SELECT 1", "FLUSHDB")
    with gyre.following(theirs.url) as process:
        KeyspaceClient(theirs.port).send([["EVAL", "while true do end", 0]])
        wait_for_output(process, "BUSY")
        theirs.do("SCRIPT KILL")
        wait_for_output(process, IN_SYNC)
