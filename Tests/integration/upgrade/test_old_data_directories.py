"""Serves data directories that earlier versions wrote before they were killed. Tests/upgrade/record_stores.py made the recordings."""

import json
import signal

from harness import is_error, served, until
from harness.formats import CURRENT_FORMAT, PREVIOUS_FORMAT, disk_format
from stores import (
    BOARD_MEMBERS,
    RECORDINGS,
    TEXT,
    YEAR_2100,
    add_to_ledger,
    add_to_member,
    ballots,
    change_large_values,
    check_every_type,
    check_large_values,
    cluster_id,
    describe,
    extract,
    grow_values,
    job,
    push_jobs,
    read_databases_alone,
    serve,
    serve_without_peers,
    wait_for_ballots,
)


def differences(old, new):
    """What the old document has and the new one does not. The new one may have more fields."""
    if isinstance(old, dict) and isinstance(new, dict):
        return [f"{name}: {difference}" for name in old for difference in differences(old[name], new.get(name))]
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return [difference for pair in zip(old, new, strict=True) for difference in differences(*pair)]
    return [] if old == new else [f"{new!r} instead of {old!r}"]


def crash_and_restart(node):
    until(lambda: disk_format(node.data) == CURRENT_FORMAT, "the only member has raised its format")
    node.kill()
    node.start()
    return node.client()


def test_first_version_store_has_every_value_sibling_tombstone_and_hint(cluster):
    recorded = json.loads((RECORDINGS / "store.json").read_text())
    data = extract("store", cluster.directory)
    node = serve_without_peers(cluster, data)
    assert differences(recorded.pop("buckets"), node.json("bucket", "list", "--timeout=10s")) == []
    read_databases_alone(node)
    assert differences(recorded, describe(node, [tuple(name.split("/", 1)) for name in recorded if "/" in name])) == []
    node.gyre("put", "--blind", "new", "value", "--timeout=10s")
    assert node.gyre("get", "--raw", "new", "--timeout=10s").stdout == "value"
    node.kill()
    assert disk_format(data) == PREVIOUS_FORMAT, "the current format is adopted only when all members are up"


def test_format_6_large_values_and_collections_are_read_and_changed(cluster):
    script = (
        "return cjson.encode({redis.call('GET','text'), redis.call('GET','count'), redis.call('LRANGE','list',0,-1),"
        " redis.call('SMEMBERS','set'), redis.call('ZRANGE','sorted',0,-1), redis.call('HVALS','hash')})"
    )
    node = serve(cluster, extract("format6", cluster.directory))
    client = node.client()
    for count, end in (200, 200), (200, 300), (300, 301), (301, 301):
        names = [str(1000 + number) for number in range(count)]
        values = json.loads(client("EVAL", script, 6, "text", "count", "list", "set", "sorted", "hash"))
        assert values == [TEXT * count, str(count), names, names, names[::-1], names]
        grow_values(client, range(count, end))
        client = crash_and_restart(node)


def test_format_11_users_keep_their_passwords_and_accept_rules(cluster):
    node = serve(cluster, extract("format11", cluster.directory))
    assert is_error(node.client()("PING"), "NOAUTH")
    shop = node.client("shop", "second")
    assert shop("EXISTS", "a", "b") == 2
    assert is_error(shop("DEL", "a"), "NOPERM")
    # The user was set with `~* +@read`.
    assert is_error(shop("PUBLISH", "news", "x"), "NOPERM") and is_error(shop("SUBSCRIBE", "news"), "NOPERM")
    # This directory is older than the check of host names.
    assert node.http("GET", "/ping", headers={"Host": "pages.example"}).status == 421
    node.restart(signal.SIGKILL)
    ops = node.client("ops", "first")
    assert ops("ACL", "SETUSER", "new", "reset", "on", "~*", "&*", "+@read", "+@write") == "OK"
    assert ops("ACL", "SETUSER", "shop", "+@write") == "OK"
    node.restart(signal.SIGKILL)
    assert node.client("ops", "first")("ACL", "SETUSER", "shop", "~a") == "OK"
    node.restart(signal.SIGKILL)
    shop = node.client("shop", "second")
    assert shop("DEL", "a") == 1
    assert is_error(shop("DEL", "b"), "NOPERM")
    assert disk_format(node.data) == CURRENT_FORMAT


def test_format_13_streams_without_a_header_are_read_by_groups(cluster):
    def read_group():
        return client("XREADGROUP", "GROUP", "g", "c", "COUNT", 200, "STREAMS", "long", ">")[0][1]

    node = serve(cluster, extract("format13", cluster.directory))
    client = node.client()
    assert client("XLEN", "long") == 300
    assert client("XDEL", "short", 5) == 1
    assert client("XGROUP", "CREATE", "long", "g", 0) == "OK"
    assert read_group()[199] == ["200-0", ["f", "v200"]]
    client = crash_and_restart(node)
    assert client("XLEN", "long") == 300
    assert is_error(client("XADD", "short", 5, "f", "v"), "ERR The ID")
    assert client("XACK", "long", "g", 200, 201) == 1
    assert len(read_group()) == 100
    assert disk_format(node.data) == CURRENT_FORMAT


def test_format_14_full_list_grows_into_segments(cluster):
    node = serve(cluster, extract("format14", cluster.directory))
    client = node.client()
    assert client("LINDEX", "long", 8313) == job(8314)
    assert push_jobs(client, 8315, 9000) == 9000
    assert client("LTRIM", "long", 1, -1) == "OK"
    client = crash_and_restart(node)
    assert client("LLEN", "long") == 8999
    assert client("LINDEX", "long", 0) == job(2)
    assert client("LINDEX", "long", -1) == job(9000)
    assert disk_format(node.data) == CURRENT_FORMAT


def test_format_15_store_is_copied_to_a_new_region(cluster):
    eu = serve(cluster, extract("format15", cluster.directory), region="eu")
    us = serve(cluster, cluster.directory / "us", region="us")
    eu.gyre("region", "add", "us", us.address, "--home=none", "--timeout=10s")
    eu.gyre("region", "wait", "--for=120s", "--timeout=10s")
    assert us.json("bucket", "show", "carts", "--timeout=10s")["ttl_s"] == 604800
    eu.kill()
    us.kill()
    # Each node runs alone, so that it answers from its own disk.
    for node in eu, us:
        node.start(region=None)
        client = node.client()
        assert client("LLEN", "long") == 9000
        assert client("INCR", "short") == 8
        for number in 1, 4501, 9000:
            assert client("LINDEX", "long", number - 1) == job(number)
        node.kill()
        assert disk_format(node.data) == CURRENT_FORMAT


def test_format_16_counters_sets_and_expiry_times_are_kept(cluster):
    node = serve(cluster, extract("format16", cluster.directory))
    client = node.client()
    for count in 8, 9:
        assert client("SCARD", "set") == 2
        assert client("EXPIRETIME", "lasting") == YEAR_2100
        assert client("EXISTS", "brief") == 0
        assert client("HEXPIRETIME", "short", "FIELDS", 1, "a") == [YEAR_2100]
        assert client("INCR", "count") == count
        client = crash_and_restart(node)


def test_format_18_store_gets_a_cluster_id_and_keeps_it(cluster):
    data = extract("format18", cluster.directory)
    assert cluster_id(data) is None
    node = serve(cluster, data)
    first_id = until(lambda: cluster_id(data), "the node has a cluster ID")
    for count in 8, 9:
        client = crash_and_restart(node)
        assert client("INCR", "count") == count
        assert client("MGET", "a", "b") == ["1", "2"]
        assert cluster_id(data) == first_id


def test_format_19_values_get_ballots_with_their_next_write(cluster):
    data = extract("format19", cluster.directory)
    recorded_id = cluster_id(data)
    node = serve(cluster, data)
    wait_for_ballots(node)
    client = node.client()
    check_every_type(client)
    assert ballots(node, "list") == [[]]
    grow_values(client, range(200, 203))
    client = crash_and_restart(node)
    check_every_type(client, 203)
    for key in "text", "count", "list":
        ((ballot,),) = ballots(node, key)
        assert ballot["cluster_id"] == recorded_id


def test_format_20_ballots_continue_above_the_stored_ones(cluster):
    node = serve(cluster, extract("format20", cluster.directory))
    client = node.client()
    ((before,),) = ballots(node, "list")
    check_every_type(client)
    grow_values(client, range(200, 203))
    check_every_type(crash_and_restart(node), 203)
    ((after,),) = ballots(node, "list")
    assert after["cluster_id"] == before["cluster_id"]
    assert after["ballot"] > before["ballot"]


def test_format_21_open_transaction_is_finished_and_large_values_are_changed(cluster):
    extract("format21", cluster.directory)
    nodes = cluster(0, partitions=8)
    first = nodes.add(data=cluster.directory / "n1", wait=False)
    until(lambda: first.metric("gyre_transactions_open") > 0, "the node has found the prepared transaction")
    for name in "n2", "n3":
        nodes.add(data=cluster.directory / name, wait=False)
    nodes.wait_until_healthy()
    until(lambda: {disk_format(node.data) for node in nodes} == {CURRENT_FORMAT}, "all nodes have raised their format")
    debit, credit, length = add_to_ledger(first.client())
    assert debit == credit == length > 100
    check_every_type(first.client())
    check_large_values(first.client(), 300)

    # Each field of the hash is replaced often enough to make its old journal obsolete.
    for number, node in enumerate(nodes):
        change_large_values(node.client(), range(300 + 100 * number, 400 + 100 * number))
    nodes.kill()
    nodes.start()
    for number, node in enumerate(nodes, 1):
        check_large_values(node.client(), 600)
        assert add_to_ledger(node.client()) == [length + number] * 3


def test_format_22_regions_exchange_their_unsent_changes_and_keep_removed_increments_out(cluster):
    extract("format22", cluster.directory)
    eu, us = (serve(cluster, cluster.directory / name, prefix=name, region=name) for name in ("eu", "us"))

    def check_both_regions(changed):
        eu.gyre("region", "wait", "--for=1m")
        expected = {f"m{number}": str(number) for number in range(BOARD_MEMBERS)} | changed
        for node in eu, us:
            for command in ["ZRANGE", "board", 0, -1, "WITHSCORES"], ["HGETALL", "totals"]:
                words = node.client()(*command)
                assert dict(zip(words[::2], words[1::2], strict=True)) == expected

    # The nodes have other addresses than in the recording.
    eu.gyre("region", "add", "us", us.address)
    us.gyre("region", "add", "eu", eu.address)
    # One region has removed a member of 10 while the other added 1 to it.
    check_both_regions({"removed": "1", "m1": "13"})
    until(lambda: {disk_format(eu.data), disk_format(us.data)} == {CURRENT_FORMAT}, "both regions have raised their format")
    check_every_type(us.client())
    check_large_values(us.client(), 100)
    assert us.json("bucket", "show", "jobs")["home"] == "eu"

    # The same conflict again, on journals that are replayed.
    add_to_member(us.client(), "removed", 20)
    check_both_regions({"removed": "21", "m1": "13"})
    us.kill()
    assert eu.client().pipeline([["ZREM", "board", "removed"], ["HDEL", "totals", "removed"]]) == [1, 1]
    eu.kill()
    us.start()
    add_to_member(us.client(), "removed", 2)
    eu.start()
    check_both_regions({"removed": "2", "m1": "13"})


def test_new_cluster_has_the_newest_format_when_it_serves_its_first_request(cluster):
    nodes = cluster(3, wait=False)
    until(lambda: not is_error(nodes[0].client()("SET", "first", 1)), "the cluster is founded")
    nodes[2].kill()
    assert {disk_format(node.data) for node in nodes} == {CURRENT_FORMAT}
    assert nodes[0].client()("SET", "large", "v" * (9 << 20)) == "OK"


def test_format_25_cluster_keeps_its_values_and_deletes(cluster):
    extract("format25", cluster.directory)
    nodes = cluster(0, partitions=8)
    for name in "n1", "n2", "n3":
        nodes.add(data=cluster.directory / name, wait=False)
    nodes.wait_until_healthy()
    # After a restart, writes that change nothing may confirm the old records.
    client = nodes[2].client()
    assert served(lambda: client("DEL", "stale", "brief", "gone")) == 0
    assert client("SREM", "set", "missing") == 0
    assert client("SET", "lasting", "other", "NX") is None
    for count, node in enumerate(nodes, 2):
        client = node.client()
        check_every_type(client, 203)
        check_large_values(client, 100)
        assert client("EXISTS", "stale", "brief") == 0
        assert add_to_ledger(client) == [count] * 3


def test_format_26_trees_are_rebuilt_and_then_survive_a_crash(cluster):
    data = extract("format26", cluster.directory)
    node = serve(cluster, data)

    def counters():
        return node.json("status")["nodes"][0]["counters"]

    check_every_type(node.client())
    keys = node.client()("DBSIZE")
    until(lambda: counters()["objects_scanned"] >= keys, "scans have rebuilt the trees")
    # A clean stop stores the new trees.
    node.restart()
    assert served(lambda: node.client()("SET", "new", "value")) == "OK"
    node.restart(signal.SIGKILL)
    assert node.client()("DBSIZE") == keys + 1
    # The scrub reads one of the eight partitions at each start.
    assert counters()["objects_scanned"] < keys
    assert counters()["checkpoints_refused"] == 0
    check_every_type(node.client())
    assert disk_format(data) == CURRENT_FORMAT


def test_format_27_ring_change_is_finished_by_its_own_rules(cluster):
    extract("format27", cluster.directory)
    nodes = cluster(0, partitions=8)
    for name in "n1", "n3":
        nodes.add(name, data=cluster.directory / name, wait=False)
    until(lambda: any("ring cannot change" in problem for problem in nodes[0].json("status")["problems"]), "the change waits for n2")
    assert "this ring change cannot be canceled" in nodes[0].gyre("cancel", code=64).stderr
    nodes.add("n2", data=cluster.directory / "n2", wait=False)
    assert nodes[1].wait_for_exit() == 0
    until(lambda: {disk_format(node.data) for node in nodes.running} == {CURRENT_FORMAT}, "the nodes have adopted the new format")
    check_every_type(nodes[2].client())
