"""An import from a running server claims success only while that server is complete and current. migration.py runs these tests."""

import contextlib
import json
import signal
import socket

from nodes import is_error, until
from servers import BinaryClient, assert_same, free_port, redis_server
from transfer import SERVER, emptied, following, gyre, running, says

IN_SYNC = "following: in sync"
PINGS = "--repl-ping-replica-period", 1


def write(client, prefix, count=100):
    client.do(*(["SET", f"{prefix}{n}", n] for n in range(count)))


def link_is(state, replica):
    until(lambda: f"master_link_status:{state}".encode() in replica("INFO", "replication"), f"the link is {state}")


@contextlib.contextmanager
def replicated(*flags):
    with redis_server(SERVER, *PINGS) as primary, redis_server(SERVER, "--replicaof", "127.0.0.1", primary.port, *flags) as replica:
        link_is("up", replica)
        yield primary, replica


def ends(process):
    until(lambda: process.poll() is not None, "the import ends")


def stays_behind(process, reason):
    """Waits until the import gives this reason, and sees that it then repeats the reason instead of claiming to be in sync."""
    until(lambda: reason in process.said(), f"it says '{reason}'")
    says(process, reason)
    assert IN_SYNC not in process.said().split(reason, 1)[1], process.said()[-450:]


def a_replica_without_its_primary_is_not_in_sync(nodes):
    ours = emptied(nodes)
    with replicated() as (primary, replica):
        write(primary, "early")
        with following(nodes, replica.url) as process:
            replica.do(["REPLICAOF", "127.0.0.1", free_port()])
            write(primary, "late")
            stays_behind(process, "not connected to its primary")
            replica.do("CONFIG SET replica-serve-stale-data no", "CLIENT KILL TYPE normal")
            says(process, "MASTERDOWN" if is_error(replica("PING"), "MASTERDOWN") else "not connected to its primary")
            replica.do(["REPLICAOF", "127.0.0.1", primary.port])
            says(process, IN_SYNC)
            assert ours("DBSIZE") == 200
        replica.do("CONFIG SET replica-serve-stale-data yes")
        with following(nodes, replica.url, "--scan", "--source-timeout=2s", code=74) as process:
            replica.do(["REPLICAOF", "127.0.0.1", free_port()])
        ours.do("SET newer 1")
        assert "not connected to its primary" in gyre(nodes, "import", replica.url, "--prune", "--source-timeout=1ms", code=74)
        assert ours("DBSIZE") == 201


def a_replica_whose_primary_is_silent_is_not_in_sync(nodes):
    emptied(nodes)
    with replicated() as (primary, replica), following(nodes, replica.url, "--source-timeout=3s", code=74) as process:
        says(process, IN_SYNC)
        primary.process.send_signal(signal.SIGSTOP)
        says(process, "no differences as of")
        link_is("up", replica)
        process.send_signal(signal.SIGINT)
        says(process, "no ping from its primary")
        ends(process)


def a_replica_is_followed_in_any_database(nodes):
    ours = emptied(nodes)
    with replicated("--repl-backlog-size", 16384) as (primary, replica):
        primary.do("SELECT 1", "SET first 1", "WAIT 1 60000")
        ours.do("SELECT 1")
        with following(nodes, replica.url):
            primary.do("SET second 1")
            until(lambda: ours("EXISTS", "second"), "the write arrives")
            # The import misses more than the backlog holds, and gets a second snapshot.
            replica.do("CLIENT KILL TYPE replica")
            primary.do(*[["SET", "gap", "x" * 100_000]] * 3)
            until(lambda: ours("EXISTS", "gap"), "the write in the gap arrives")
            primary.do("SET third 1")
            until(lambda: ours("EXISTS", "third"), "the next write arrives")


def a_server_that_changes_its_data_or_is_detached_ends_the_import(nodes):
    ours = emptied(nodes)
    with replicated() as (primary, replica), redis_server(SERVER) as empty:
        write(primary, "key")
        with following(nodes, replica.url, code=74) as process:
            replica.do("REPLICAOF NO ONE")
            ends(process)
            assert "is now a primary" in process.said()
        with following(nodes, primary.url, code=74) as process:
            primary.do(["REPLICAOF", "127.0.0.1", empty.port])
            ends(process)
            assert "has replaced its data" in process.said()
        assert ours("DBSIZE") == 100


def port_with_bus():
    """A free port whose cluster bus port, which is 10,000 higher, is free too."""
    while True:
        with contextlib.suppress(OSError, OverflowError), socket.create_server(("127.0.0.1", (port := free_port()) + 10_000)):
            return port


@contextlib.contextmanager
def redis_cluster():
    """Two shards with half of the slots each, and a replica of the first."""
    with contextlib.ExitStack() as stack:
        flags = "--cluster-enabled", "yes", *PINGS
        first, second, replica = servers = [stack.enter_context(redis_server(SERVER, *flags, port=port_with_bus())) for _ in range(3)]
        for epoch, server in enumerate(servers, 1):
            server.id = server.do(["CLUSTER", "SET-CONFIG-EPOCH", epoch], "CLUSTER MYID")[1]
        first.do(["CLUSTER", "ADDSLOTS", *range(8192)])
        second.do(["CLUSTER", "ADDSLOTS", *range(8192, 16384)], ["CLUSTER", "MEET", "127.0.0.1", first.port])
        replica.do(*(["CLUSTER", "MEET", "127.0.0.1", server.port] for server in (first, second)))
        until(lambda: replica("CLUSTER", "REPLICATE", first.id) == "OK", "the replica knows its primary")
        until(lambda: all(b"cluster_state:ok" in server("CLUSTER", "INFO") for server in servers), "the Redis Cluster is up")
        until(lambda: all(replica.id in b"".join(one("CLUSTER", "REPLICAS", first.id)) for one in (first, second)), "all know the replica")
        link_is("up", replica)
        yield first, second, replica


def a_redis_cluster_is_imported_shard_by_shard(nodes):
    ours = emptied(nodes)
    with redis_cluster() as (first, second, replica):
        # The slot of {b} is 3300, and that of {a} is 15495.
        write(first, "{b}")
        write(second, "{a}")
        first.do("SAVE")
        gyre(nodes, "import", second.url)
        assert "--prune has deleted nothing" in gyre(nodes, "import", first.dump, "--overwrite", "--prune", code=1)
        assert ours("DBSIZE") == 200
        ours.do("SET {b}gone 1")
        assert "1 deleted" in gyre(nodes, "import", first.url, "--prune")
        assert ours("DBSIZE") == 200

        with following(nodes, first.url) as process:
            for server in (second, first):
                server.do("CLUSTER DELSLOTS 16383")
            says(process, "down")
            second.do("CLUSTER ADDSLOTS 16383")
            says(process, IN_SYNC)
            replica.do("CLUSTER FAILOVER")
            until(lambda: replica("SET", "{b}0", "new") == "OK", "the replica has taken over")
            write(replica, "{b}late")
            until(lambda: ours("DBSIZE") == 300, "the writes after the failover arrive")
        assert ours("GET", "{b}0") == b"new"

        replica.do("SET {c}stays 1")
        with following(nodes, replica.url, code=74) as process:
            second.do(["CLUSTER", "SETSLOT", 3300, "IMPORTING", replica.id])
            replica.do(["CLUSTER", "SETSLOT", 3300, "MIGRATING", second.id])
            replica.do(["MIGRATE", "127.0.0.1", second.port, "", 0, 60000, "KEYS", *replica("KEYS", "{b}*")])
            ends(process)
            assert "gaining or losing hash slots" in process.said()
        with running(nodes, "import", second.url, "--prune") as process:
            says(process, "migrating hash slots")
            for server in (second, replica):
                server.do(["CLUSTER", "SETSLOT", 3300, "NODE", second.id])
        assert "compared: 1 equal\n" in gyre(nodes, "import", replica.url, "--prune")
        assert ours("DBSIZE") == 301


def a_key_that_gyre_cannot_hold_is_outstanding(nodes):
    ours = emptied(nodes)
    with redis_server(SERVER) as theirs:
        theirs.do("RPUSH jobs first")
        with following(nodes, theirs.url, code=1) as process:
            theirs.do(["RPUSH", "jobs", *["x" * (1 << 20)] * 33])
            stays_behind(process, "1 key is not copied: 'jobs'")
            assert theirs.do("SET other 1", "WAIT 1 300")[1] == 0
            assert theirs.do("LTRIM jobs 0 1", "WAIT 1 60000")[1] == 1
            assert ours("LLEN", "jobs") == 2
            theirs.do(["SET", "k" * 5000, 1])
            says(process, "1 key is not copied: 'kkk")
            assert theirs.do(["DEL", "k" * 5000], "WAIT 1 60000")[1] == 1
            theirs.do(f"SETRANGE other {8 << 20} x")
            says(process, "1 key is not copied: 'other'")


def a_key_that_gyre_had_before_is_outstanding_until_it_is_resolved(nodes):
    ours = emptied(nodes)
    ours.do("SET taken ours")
    with redis_server(SERVER) as theirs:
        theirs.do("SET taken theirs")
        with following(nodes, theirs.url) as process:
            stays_behind(process, "1 key is not copied: 'taken'")
            assert theirs.do("SET other 1", "WAIT 1 300")[1] == 0
            ours.do("DEL taken")
            says(process, IN_SYNC)
            assert_same(theirs, ours)


def a_key_that_the_server_refuses_fails_alone(nodes):
    ours = emptied(nodes)
    with redis_server(SERVER) as theirs:
        write(theirs, "app:")
        theirs.do("SET secret 1", "ACL SETUSER app on >pass ~app:* +@all")
        report = gyre(nodes, "import", theirs.url.replace("//", "//app:pass@"), "--scan", "--json", code=1)["compared"]
        assert (report["equal"], report["failed"], ours("DBSIZE")) == (100, 1, 100)
        assert "secret" in json.dumps(report["keys"]) and "NOPERM" in report["keys"][0]["reason"], report


def a_loading_or_busy_server_is_waited_for(nodes):
    ours = emptied(nodes)
    with redis_server(SERVER, "--rdbcompression", "no") as saved:
        saved.do("SET key 1")
        # A loading server answers after every 2 MiB.
        saved.do("SELECT 1", *(f"SETRANGE padding{n} 200000 x" for n in range(300)), "SAVE")
        slow = "--key-load-delay", 50_000, "--lua-time-limit", 10
        with redis_server(SERVER, *slow, loads=saved.dump, logs="Loading RDB") as theirs:
            with running(nodes, "import", f"{theirs.url}/0", "--scan", "--source-timeout=500ms") as process:
                says(process, "is loading its data")
                # Redis 6 refuses this while it loads, and then takes the whole time.
                theirs("CONFIG", "SET", "key-load-delay", 0)
            assert ours("GET", "key") == b"1"
            theirs.do("SELECT 1", "FLUSHDB")
            with following(nodes, theirs.url) as process:
                BinaryClient(theirs.port).send([["EVAL", "while true do end", 0]])
                says(process, "BUSY")
                theirs.do("SCRIPT KILL")
                says(process, IN_SYNC)


TESTS = [
    a_replica_without_its_primary_is_not_in_sync,
    a_replica_whose_primary_is_silent_is_not_in_sync,
    a_replica_is_followed_in_any_database,
    a_server_that_changes_its_data_or_is_detached_ends_the_import,
    a_redis_cluster_is_imported_shard_by_shard,
    a_key_that_gyre_cannot_hold_is_outstanding,
    a_key_that_gyre_had_before_is_outstanding_until_it_is_resolved,
    a_key_that_the_server_refuses_fails_alone,
    a_loading_or_busy_server_is_waited_for,
]
