"""HTTP and the command line change and show counters and collections by the cluster's time, whatever their own clock shows."""

import functools
import json
from datetime import timedelta
from email.utils import format_datetime, parsedate_to_datetime

import pytest
from harness import served, together, until

TEN_MINUTES = 600
TTL = 300


@pytest.fixture(scope="module")
def nodes(module_cluster):
    """Five nodes. The clock of n4 is ten minutes behind, and that of n5 ten minutes ahead."""
    nodes = module_cluster(5, partitions=16)
    for node, seconds in ((nodes[3], -TEN_MINUTES), (nodes[4], TEN_MINUTES)):
        node.restart(env=module_cluster.clock_offset(seconds))
        client = node.client()
        until(lambda client=client: client("SET", "ready", 1, "EX", TTL) == "OK", f"{node.name} serves by the cluster's time")
    return nodes


def fill(node, prefix):
    """Stores a set, a counter and a hash field that expire in five minutes. Returns a client and their keys."""
    client = node.client()
    keys = members, counter, fields = [f"{prefix}-{name}" for name in ("set", "counter", "hash")]
    commands = [
        ["SADD", members, "a"],
        ["EXPIRE", members, TTL],
        ["SET", counter, 5, "EX", TTL],
        ["HSET", fields, "a", 1],
        ["HEXPIRE", fields, TTL, "FIELDS", 1, "a"],
    ]
    assert [served(lambda command=command: client(*command)) for command in commands] == [1, 1, "OK", 1, [1]]
    return client, keys


def expiries(client, members, counter, fields):
    return [client("EXPIRETIME", members), client("EXPIRETIME", counter), *client("HEXPIRETIME", fields, "FIELDS", 1, "a")]


def expect_changed(client, keys, expiries_before):
    """Each key has its old contents, the change, and its old expiry."""
    members, counter, fields = keys
    assert sorted(client("SMEMBERS", members)) == ["a", "x"]
    assert client("GET", counter) == "7"
    assert client("HMGET", fields, "a", "b") == ["1", "2"]
    # A wrong clock would move an expiry by ten minutes.
    assert expiries(client, *keys) == pytest.approx(expiries_before, abs=60)


def change_by_command_line(node, prefix, run):
    """Changes keys that were stored through `node`. `run` runs a command."""
    client, keys = fill(node, prefix)
    members, counter, fields = keys
    before = expiries(client, *keys)
    added = run("collection", "--bucket=redis", members, "--add=x").stdout
    total = run("incr", "--bucket=redis", counter, "--by=2").stdout
    put = run("collection", "--bucket=redis", fields, "--put=b=2").stdout
    expect_changed(client, keys, before)
    assert [added, total, put] == ["a\nx\n", "7\n", "a\t1\nb\t2\n"]


def post(node, kind, key, document, query="returnbody=true"):
    return node.http("POST", f"/types/{kind}/buckets/redis/datatypes/{key}?{query}", json.dumps(document))


def change_by_http(node, prefix):
    client, keys = fill(node, prefix)
    members, counter, fields = keys
    before = expiries(client, *keys)
    replies = [
        post(node, "sets", members, {"add": "x"}),
        post(node, "counters", counter, {"increment": 2}),
        post(node, "maps", fields, {"update": {"b_register": "2"}}),
    ]
    expect_changed(client, keys, before)
    assert [reply.json()["value"] for reply in replies] == [["a", "x"], 7, {"a_register": "1", "b_register": "2"}]


@pytest.mark.parametrize("seconds", [TEN_MINUTES, -TEN_MINUTES])
def test_a_command_with_a_wrong_clock_keeps_values_and_expiries(module_cluster, nodes, seconds):
    change_by_command_line(nodes[0], f"cli{seconds}", functools.partial(nodes[0].gyre, env=module_cluster.clock_offset(seconds)))


@pytest.mark.parametrize("place", [4, 3], ids=["ahead", "behind"])
def test_a_post_through_a_node_with_a_wrong_clock_keeps_values_and_expiries(nodes, place):
    change_by_http(nodes[place], f"http{place}")


def test_a_command_whose_clock_is_ahead_shows_fields_and_ttls(module_cluster, nodes):
    _, (_, counter, fields) = fill(nodes[0], "cli-read")
    env = module_cluster.clock_offset(TEN_MINUTES)
    for command in ("collection", "get"):
        assert nodes[0].gyre(command, "--bucket=redis", fields, env=env).stdout == "a\t1\n"
    (sibling,) = nodes[0].json("get", "--bucket=redis", counter, env=env)["siblings"]
    assert 0 < sibling["ttl_s"] <= TTL + 1


def test_a_node_whose_clock_is_ahead_shows_fields_and_ttls_over_http(nodes):
    _, (_, counter, fields) = fill(nodes[0], "http-read")
    assert nodes[4].http("GET", f"/types/maps/buckets/redis/datatypes/{fields}").json()["value"] == {"a_register": "1"}
    assert [sibling["count"] for sibling in nodes[4].http("GET", f"/v1/key?bucket=redis&key={fields}").json()["siblings"]] == [1]
    (sibling,) = nodes[4].http("GET", f"/v1/key?bucket=redis&key={counter}").json()["siblings"]
    assert 0 < sibling["ttl_ms"] <= (TTL + 1) * 1000


def test_a_node_whose_clock_is_behind_does_not_overwrite_what_was_modified_since(nodes):
    path = "/buckets/plain/keys/dated"
    assert nodes[0].http("PUT", path, "first").status == 204
    modified = parsedate_to_datetime(nodes[0].http("GET", path).headers["Last-Modified"])
    earlier = format_datetime(modified - timedelta(minutes=5), usegmt=True)
    # The fixture has restarted two nodes, which grant no locks in this bucket for longer than the default timeout.
    assert nodes[3].http("PUT", f"{path}?timeout=30000", "second", {"If-Unmodified-Since": earlier}).status == 412


def test_concurrent_operations_all_count_once(nodes):
    def is_applied(node, kind, key, document):
        """A node whose peers are slow may refuse. A client repeats the request if the reply says that nothing was changed."""
        reply = post(node, kind, key, document, query="timeout=30000")
        assert reply.status == 204 or (reply.status == 503 and not reply.json()["may_have_happened"]), reply.text
        return reply.status == 204

    def work(node):
        for number in range(5):
            for operation in (("counters", "busy-counter", 1), ("sets", "busy-set", {"add": f"{node.name}-{number}"})):
                until(functools.partial(is_applied, node, *operation), f"{node.name} applies {operation}")
        node.gyre("incr", "--bucket=redis", "busy-counter")
        node.gyre("collection", "--bucket=redis", "busy-set", f"--add={node.name}")

    together(*[lambda node=node: work(node) for node in nodes])
    client = nodes[0].client()
    assert [client("GET", "busy-counter"), client("SCARD", "busy-set")] == ["30", 30]


def test_operations_without_a_lock_work_without_a_majority(cluster):
    n1, n2, n3 = cluster(3, partitions=16)
    assert n1.gyre("incr", "n", "--w=all").stdout == "1\n"
    n2.kill()
    n3.kill()
    refused = n1.gyre("incr", "n", "--json", code=None).json()
    assert [refused["error"], refused["may_have_happened"]] == ["unavailable", False]
    result = n1.gyre("incr", "n", "--w=1")
    assert result.stdout == "2\n" and "read" in result.stderr
    assert n1.gyre("collection", "s", "--add=x", "--r=1", "--w=1").stdout == "x\n"
    reply = n1.http("POST", "/types/counters/buckets/default/datatypes/n?r=1&w=1&returnbody=true", "1")
    assert reply.json()["value"] == 3


def test_an_operation_needs_read_and_write_permission_and_is_audited_as_both(cluster):
    log = cluster.directory / "audit.log"
    (node,) = cluster(1, partitions=16, audit=log, audit_bucket="shop")
    for user, permissions in (("reader", "read"), ("writer", "write"), ("both", "read,write")):
        node.add_user(user, f"{permissions}:shop")
    node.require_login()
    for user, missing in (("reader", "write"), ("writer", "read")):
        assert (
            f"{user} needs {missing} permission on" in node.gyre("collection", "--bucket=shop", "s", "--add=a", user=user, code=None).stderr
        )
    assert node.gyre("collection", "--bucket=shop", "s", "--add=b", user="both").stdout == "b\n"
    node.stop()
    events = [json.loads(line) for line in log.read_text().splitlines()]
    assert [(event["user"], event["operation"], event["result"]) for event in events if event.get("bucket") == "shop"] == [
        ("reader", "put", "denied"),
        ("writer", "get", "denied"),
        ("both", "get", "ok"),
        ("both", "put", "ok"),
    ]
