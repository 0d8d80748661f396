"""Records the data directories of killed nodes of an earlier version, for the tests in integration/upgrade.

usage, in Tests: python3 -m upgrade.record_stores NAME OLD_BINARY

This replaces NAME.tar.xz. For a release, NAME is `release-` followed by an element of RELEASES in integration/upgrade/releases.py.
Otherwise the function of the same name says which version made the present recording.
"""

import base64
import contextlib
import functools
import json
import shutil
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from harness import Launcher, is_error, served, until
from harness.faults import Faults
from integration.upgrade import releases
from integration.upgrade.histories import write_histories
from integration.upgrade.stores import (
    BOARD_MEMBERS,
    LEDGER_TRANSACTION,
    ORDERED_BUCKET,
    ORDERED_HINTED,
    ORDERED_VALUES,
    RECORDINGS,
    YEAR_2100,
    add_to_ledger,
    add_to_member,
    change_large_values,
    cluster_id,
    describe,
    extract,
    grow_values,
    job,
    member_status,
    push_jobs,
    serve,
    serve_without_peers,
    wait_for_ballots,
    write_every_type,
)


def format6(node):
    """0135c06: large values and collections."""
    grow_values(node.client(), range(200))


def format11(node):
    """0.5.0: users with passwords, and authentication on."""
    client = node.client()
    assert client("ACL", "SETUSER", "ops", "on", ">first", "~*", "+@all") == "OK"
    assert client("ACL", "SETUSER", "shop", "on", ">second", "~*", "+@read") == "OK"
    assert client("MSET", "a", 1, "b", 2) == "OK"
    node.kill()
    node.start()
    node.gyre("user", "grant", "ops", "admin:*", "--timeout=10s", admin=True)
    node.gyre("auth", "on", "--timeout=10s", admin=True)
    assert is_error(node.client()("PING"), "NOAUTH")


def format13(node):
    """0.7.0: streams without a header. One is short, and one is long enough to have a journal."""
    client = node.client()
    for key, number in [("short", 5)] + [("long", number) for number in range(1, 301)]:
        assert client("XADD", key, number, "f", f"v{number}") == f"{number}-0"


def format14(node):
    """0.8.0: a list that is full."""
    client = node.client()
    assert push_jobs(client, 1, 8000) == 8000
    assert push_jobs(client, 8001, 8314) == 8314
    assert is_error(client("RPUSH", "long", job(8315)), "TOOLARGE")


def format15(node):
    """0.9.0: a long list, a counter, and a bucket with properties."""
    node.gyre("bucket", "set", "carts", "ttl=7d", "--timeout=10s")
    client = node.client()
    assert push_jobs(client, 1, 4500) == 4500
    assert push_jobs(client, 4501, 9000) == 9000
    assert client("INCRBY", "short", 7) == 7


def format16(node):
    """0.10.0: a counter, a set, and values and fields that expire."""
    client = node.client()
    assert client("INCRBY", "count", 7) == 7
    assert client("SADD", "set", "a", "b") == 2
    assert client("SET", "lasting", "v", "EXAT", YEAR_2100) == "OK"
    assert client("SET", "brief", "v", "PX", 1) == "OK"
    assert client("HSET", "short", "a", 1, "b", 2) == 2
    assert client("HEXPIREAT", "short", YEAR_2100, "FIELDS", 1, "a") == [1]


def format18(node):
    """0.12.0: a counter and a transaction, in a cluster without an ID."""
    client = node.client()
    assert client("INCRBY", "count", 7) == 7
    assert client("MSET", "a", 1, "b", 2) == "OK"


def format19(node):
    """0.14.0: values of every type, without ballots."""
    until(lambda: cluster_id(node.data), "the node has a cluster ID")
    write_every_type(node.client())


def format20(node):
    """0.15.0: values of every type, with ballots."""
    wait_for_ballots(node)
    write_every_type(node.client())


def three_nodes(cluster, **options):
    """This needs root. The nodes listen on port 9, so that nothing answers when a recorded node later looks for its peers."""
    hosts = ["127.0.0.11", "127.0.0.12", "127.0.0.13"]
    nodes = cluster(0, partitions=8, seed=[f"{host}:9" for host in hosts], **options)
    for host in hosts:
        nodes.add(host=host, start=False).ports["listen"] = 9
    nodes.start(wait=False)
    until(lambda: nodes[0].json("status", "--timeout=10s")["healthy"], "the cluster is healthy")
    return nodes


def has_open_transaction(cluster, node):
    """Whether the directory of a killed node has a prepared transaction."""
    copy = shutil.copytree(node.data, cluster.directory / "copy", ignore=shutil.ignore_patterns("*.sock"))
    alone = serve(cluster, copy, name=node.name, replicas=None)
    # Metrics are sampled once a second.
    time.sleep(1.5)
    is_open = alone.metric("gyre_transactions_open") > 0
    alone.kill()
    shutil.rmtree(copy)
    return is_open


def format21(cluster):
    """0.18.0: three nodes with a large string and journals, killed while a transaction is prepared on all of them."""

    def write_until_killed(client):
        with contextlib.suppress(ConnectionError):
            while True:
                add_to_ledger(client)

    nodes = three_nodes(cluster)
    wait_for_ballots(nodes[0])
    write_every_type(nodes[0].client())
    change_large_values(nodes[1].client(), range(300))
    for count in range(1, 101):
        assert add_to_ledger(nodes[2].client()) == [count] * 3
    while True:
        with ThreadPoolExecutor(1) as pool:
            pool.submit(write_until_killed, nodes[0].client())
            time.sleep(0.2)
            for node in nodes:
                node.pause()
            nodes.kill()
        if all(has_open_transaction(cluster, node) for node in nodes):
            return pack(nodes, "format21")
        nodes.start()


def format22(cluster):
    """0.19.1: two linked regions of one node, each with unsent changes to the same journals, and with hidden numbers.

    This needs root, for the same reason as `three_nodes`.
    """

    def region(name, host):
        nodes = cluster(0, prefix=name, region=name, partitions=8, replicas=1)
        node = nodes.add(host=host, data=cluster.directory / name, start=False)
        node.ports["listen"] = 9
        node.start()
        wait_for_ballots(node)
        return node

    eu = region("eu", "127.0.0.11")
    us = region("us", "127.0.0.12")
    eu.gyre("region", "add", "us", us.address, "--merge")
    eu.gyre("bucket", "set", "jobs", "ttl=7d")
    eu.gyre("region", "wait")
    eu.gyre("bucket", "set", "jobs", "home=eu")
    write_every_type(eu.client())
    change_large_values(eu.client(), range(100))
    eu.gyre("region", "wait")
    assert us.client()("ZADD", "board", *(word for number in range(BOARD_MEMBERS) for word in (number, f"m{number}"))) == BOARD_MEMBERS
    assert us.client()("HSET", "totals", *(word for number in range(BOARD_MEMBERS) for word in (f"m{number}", number))) == BOARD_MEMBERS
    add_to_member(us.client(), "removed", 10)
    us.gyre("region", "wait")

    us.kill()
    assert eu.client().pipeline([["ZREM", "board", "removed"], ["HDEL", "totals", "removed"]]) == [1, 1]
    add_to_member(eu.client(), "m1", 5)
    eu.kill()
    us.start()
    served(lambda: us.client()("ZCARD", "board"))
    add_to_member(us.client(), "removed", 1)
    add_to_member(us.client(), "m1", 7)
    us.kill()
    pack([eu, us], "format22")


def format25(cluster):
    """0.22.1: three strict nodes with values of every type. The last writes, including a delete, have not reached n3."""
    nodes = three_nodes(cluster)
    wait_for_ballots(nodes[0])
    client = nodes[0].client()
    write_every_type(client)
    change_large_values(client, range(100))
    assert client("SET", "stale", "value") == "OK"
    assert add_to_ledger(client) == [1] * 3
    nodes[2].stop()
    grow_values(client, range(200, 203))
    assert client("DEL", "stale") == 1
    assert client("SET", "brief", "v", "PX", 1) == "OK"
    for node in nodes[:2]:
        node.kill()
    pack(nodes, "format25")


def format26(cluster):
    """0.23.0: one node with values of every type. It was stopped cleanly, so it has Merkle trees in the old layout."""
    node = serve(cluster, cluster.directory / "n1")
    wait_for_ballots(node)
    write_every_type(node.client())
    node.stop()
    pack([node], "format26")


def format27(cluster):
    """0.24.0: three strict nodes with values of every type, killed while n3 is leaving. n2 was paused, so it lacks the proposal."""
    nodes = three_nodes(cluster)
    wait_for_ballots(nodes[0])
    write_every_type(nodes[0].client())
    nodes.wait_until_healthy()
    nodes[1].pause()
    nodes[0].gyre("leave", "n3", "--force", admin=True)
    until(
        lambda: any(node["counters"] and node["counters"]["ring_changing"] for node in nodes[0].json("status")["nodes"]), "it is proposed"
    )
    nodes.kill()
    pack(nodes, "format27")


def ordered(cluster):
    """0.26.0: four nodes with a bucket that has the name of an ordered one, and a backup. The others have hints for n4."""
    nodes = three_nodes(cluster)
    nodes.add(host="127.0.0.14", start=False).ports["listen"] = 9
    nodes[3].start()
    nodes.wait_until_healthy()
    client = nodes[0].client()
    nodes[0].gyre("put", "plain", "value")
    nodes[0].gyre("put", "--bucket", ORDERED_BUCKET, "deleted", "value")
    nodes[0].gyre("delete", "--bucket", ORDERED_BUCKET, "deleted")
    for key, values in ORDERED_VALUES.items():
        for value in values:
            assert not is_error(client("GYRE.PUT", ORDERED_BUCKET, key, value))
    nodes[0].gyre("backup", nodes.directory / "backup", admin=True)
    nodes[3].stop()
    until(lambda: member_status(nodes[0], "n4")["state"] == "down", "n4 is down")
    for key, values in ORDERED_HINTED.items():
        nodes[0].gyre("put" if values else "delete", "--bucket", ORDERED_BUCKET, key, *values)
    until(lambda: member_status(nodes[0], "n4")["hints_pending"] > 0, "there are hints for n4")
    nodes.kill()
    pack(nodes, "ordered", "backup")


def release(cluster, name):
    """Three nodes with everything that the release can store, and a backup of them. n1 and n2 have hints for n3.

    From 0.26.0 on, the nodes are killed while n4 is joining and a transaction is prepared on n1 and n2.
    """
    is_interrupted = releases.is_at_least(name, "0.26.0")
    nodes = three_nodes(cluster, strict_redis="on" if is_interrupted else None)
    n1, n2, n3 = nodes
    if releases.is_at_least(name, "0.22.0"):
        wait_for_ballots(n1)
    releases.write_sample(n1, name)
    write_histories(nodes, name)
    for bucket, key in releases.HINTED_OBJECTS:
        n1.gyre("put", "--bucket", bucket, key, "outdated")
    n1.gyre("repair", "--wait")
    backups = []
    if releases.is_at_least(name, "fe27888"):
        backups.append("backup")
        # The admin socket has the permission to copy the users, which earlier backups do not include.
        n1.gyre("backup", nodes.directory / "backup", admin=releases.is_at_least(name, "0.10.0"))

    if is_interrupted:
        faults = Faults(cluster)
        n2.restart(env=faults.env)
        nodes.wait_until_healthy()
        for count in range(1, releases.LEDGER_ENTRIES + 1):
            assert add_to_ledger(n1.client()) == [count] * 3
        begin_join(nodes, faults)
    else:
        # A clean stop leaves a checkpoint of the Merkle trees, in the releases that have them.
        n3.stop()
    write_hints(n1)
    if is_interrupted:
        assert any(problem.startswith(("the ring is changing", "the ring cannot change")) for problem in n1.json("status")["problems"])
        # All nodes have the same port, so this also affects n4.
        with faults.hung_disk(n2):
            n1.client().send(LEDGER_TRANSACTION)
            until(lambda: n1.metric("gyre_transactions_open") > 0, "the transaction is prepared", interval=0.01)
            nodes.kill()
        assert has_open_transaction(cluster, n1) and has_open_transaction(cluster, n2)
    nodes.kill()
    pack(nodes, f"release-{name}", *backups)


def begin_join(nodes, faults):
    """Lets n4 join, and kills n3 while n4 is fetching its data. The ring change cannot finish without n3."""
    n1, _, n3 = nodes
    n4 = nodes.add(host="127.0.0.14", hold=True, env=faults.env, start=False)
    n4.ports["listen"] = 9
    n4.start()
    until(lambda: n1.gyre("plan", "join", "n4", code=None).code == 0, "n4 is a member")
    with faults.slow_disk(n4):
        n1.gyre("join", "n4", admin=True)
        until(lambda: member_status(n1, "n4")["transfers"] > 0, "n4 is fetching", interval=0)
        n3.kill()


def write_hints(node):
    """Writes HINTED_OBJECTS while n3 is down."""
    until(lambda: member_status(node, "n3")["state"] == "down", "n3 is down")
    for (bucket, key), values in releases.HINTED_OBJECTS.items():
        node.gyre("put" if values else "delete", "--bucket", bucket, key, *values)
    until(lambda: member_status(node, "n3")["hints_pending"] > 0, "there are hints for n3")


def store(cluster):
    """8569ea5: one of three nodes, killed in the middle of a write. Also replaces store.json, which has that version's answers."""
    nodes = three_nodes(cluster)
    names = write_sample(nodes)
    acknowledged = kill_while_writing(nodes[0])
    names += [("redis", f"busy{number}") for number in range(8)]
    nodes.kill()
    pack(nodes[:1], "store")

    found = describe(serve_without_peers(cluster, extract("store", cluster.directory)), names)
    assert found["hints"]["n3"][0] > 0, f"no hints: {found['hints']}"
    for number in range(acknowledged - 8, acknowledged):
        (sibling,) = found[f"redis/busy{number % 8}"]["siblings"]
        kept = int(base64.b64decode(sibling["value_base64"]))
        assert kept >= number, f"busy{number % 8} has {kept}, but {number} was acknowledged"
    (RECORDINGS / "store.json").write_text(json.dumps(found, indent=1, ensure_ascii=False, sort_keys=True) + "\n")


def write_sample(nodes):
    """Writes values, siblings, tombstones and hints, and returns the (bucket, key) pairs."""
    names = []

    def run(*words):
        nodes[0].gyre(*words, "--timeout=10s")

    def put(bucket, key, value, *flags):
        run("put", "--bucket", bucket, *flags, key, value)
        names.append((bucket, key))

    put("default", "plain", "apples")
    put("default", "clé ☃", "a key beyond ASCII")
    put("default", "empty", "")
    put("default", "long", "0123456789abcdef" * 8_000)
    put("default", "for years", "value", "--ttl", "36500d", "--content-type", "text/plain")
    put("default", "siblings", "first")
    for value in ("second", "third"):
        run("put", "siblings", value, "--blind")
    for bucket in ("default", "carts"):
        put(bucket, "deleted", "gone")
        run("delete", "--bucket", bucket, "deleted")
    run("bucket", "set", "latest", "conflicts=lww", "ttl=36500d", "r=1", "w=2")
    put("latest", "key", "first")
    run("put", "--bucket", "latest", "key", "second", "--blind")
    put("default", "expired", "value", "--ttl", "1s")
    headers = {"Content-Type": "application/json", "X-Riak-Meta-Shop": "north"}
    assert nodes[0].http("PUT", "/buckets/carts/keys/fields", "{}", headers).status == 204
    names.append(("carts", "fields"))

    nodes[2].kill()
    # Meanwhile the failure is detected, and the key `expired` expires.
    time.sleep(3)
    for number in range(5):
        put("default", f"hinted{number}", "value")
    run("delete", "hinted0")
    return names


def kill_while_writing(node):
    """Returns the number of writes that were acknowledged."""
    client = node.client()
    client.send(("SET", f"busy{number % 8}", number) for number in range(4_000))
    replies = [client.reply() for _ in range(500)]
    node.kill()
    with contextlib.suppress(ConnectionError):
        while True:
            replies.append(client.reply())
    assert 500 <= replies.count("OK") < 4_000, f"{replies.count('OK')} writes were acknowledged"
    return replies.count("OK")


def pack(nodes, name, *other_directories):
    options = ["--create", "--xz", "--owner=0", "--group=0", "--exclude=*.sock"]
    paths = ["--directory", nodes[0].data.parent, *(node.data.name for node in nodes), *other_directories]
    subprocess.run(["tar", *options, "--file", RECORDINGS / f"{name}.tar.xz", *paths], check=True)


def main():
    writers = (format6, format11, format13, format14, format15, format16, format18, format19, format20)
    single_nodes = {write.__name__: write for write in writers}
    clusters = {write.__name__: write for write in (store, format21, format22, format25, format26, format27, ordered)}
    clusters |= {f"release-{name}": functools.partial(release, name=name) for name in releases.RELEASES}
    if len(sys.argv) != 3 or sys.argv[1] not in single_nodes | clusters:
        sys.exit(__doc__)
    name, binary = sys.argv[1:]
    with Launcher(binary) as cluster:
        if name in clusters:
            clusters[name](cluster)
        else:
            node = serve(cluster, cluster.directory / "n1")
            single_nodes[name](node)
            node.kill()
            pack([node], name)


if __name__ == "__main__":
    main()
