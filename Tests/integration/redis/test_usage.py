"""Key counts and sizes: DBSIZE, INFO keyspace, `gyre usage`, the metrics of buckets, and a collection near its limit."""

import re

from harness import served, until


def run(node, *words, **options):
    return node.gyre(*words, "--timeout=5s", **options)


def usage(node):
    return run(node, "usage", "--json", code=None).json()


def keys_of(summary):
    return {bucket["bucket"]: bucket["keys"] for bucket in summary["buckets"]}


def await_usage(node, keys):
    """Waits for exact figures from all nodes, which must be these."""
    seen = []
    until(lambda: seen.append(usage(node)) or seen[-1]["exact"] and not seen[-1]["warnings"], "the figures are exact")
    assert keys_of(seen[-1]) == keys, seen[-1]
    return seen[-1]


def fill(client, numbers, *rest):
    assert set(client.pipeline([("SET", f"k{number}", "v" * 100, *rest) for number in numbers])) == {"OK"}


def size(node):
    return served(lambda: node.client()("DBSIZE"))


def keyspace(client):
    return client("INFO", "keyspace").split()[2:]


def test_counts_are_exact_while_nodes_join_crash_and_leave(cluster):
    nodes = cluster(3)
    client = nodes[0].client()
    for end in range(100, 700, 100):
        fill(client, range(end - 100, end))
        assert client("DBSIZE") == end
    fill(client, range(500, 800), "PX", 1)
    fill(client, range(50), "EX", 1000)
    assert client("DEL", "k0", "k99") == 2
    run(nodes[1], "put", "--bucket=carts", "a", "x" * 5000)
    nodes.add(wait=False)
    assert size(nodes[1]) == 498
    nodes.wait_until_healthy()
    assert [size(node) for node in nodes] == [498] * 4
    summary = await_usage(nodes[2], {"redis": 498, "carts": 1})
    redis, carts = summary["buckets"]
    assert redis["expiring"] == 49 and 5000 < carts["bytes"] < 5100 and carts["stored_bytes"] == 3 * carts["bytes"], summary
    assert re.search(r"^carts +1 +0 +4\.9 KiB +14\.\d KiB$", run(nodes[0], "usage").stdout, re.MULTILINE)

    nodes[3].kill()
    fill(client, range(1000, 1100))
    assert size(nodes[1]) == 598
    summary = usage(nodes[0])
    assert keys_of(summary)["redis"] == 598 and summary["warnings"][0].startswith("n4 is not included: it does not respond"), summary
    nodes[3].start()
    assert size(nodes[3]) == 598
    nodes.wait_until_healthy()
    await_usage(nodes[3], {"redis": 598, "carts": 1})

    run(nodes[0], "leave", "n4")

    def has_left():
        assert client("DBSIZE") == 598
        return not nodes[3].is_running

    until(has_left, "n4 has left")
    await_usage(nodes[0], {"redis": 598, "carts": 1})
    assert keyspace(client) == ["db0:keys=598,expires=49,avg_ttl=0"]
    assert client("FLUSHDB") == "OK" and client("DBSIZE") == 0
    until(lambda: keys_of(usage(nodes[0])).get("redis", 0) == 0, "the flush shows")


def test_node_reports_each_database_and_the_largest_buckets(cluster):
    (node,) = cluster(1)
    client = node.client()
    fill(client, range(30))
    client.pipeline([("SELECT", 7), ("SET", "mine", 1, "EX", 1000), ("SET", "other", 1), ("SET", "brief", 1, "PX", 1500)])
    node.restart()
    client = node.client()
    assert keyspace(client)[0] == "db0:keys=30,expires=0,avg_ttl=0", "a clean stop keeps the counts"
    wanted = ["db0:keys=30,expires=0,avg_ttl=0", "db7:keys=2,expires=1,avg_ttl=0"]
    until(lambda: keyspace(client) == wanted, "the key has expired")

    client.pipeline([("GYRE.PUT", f"b{number}", "k", "v") for number in range(110)] + [("GYRE.PUT", 'a"\nb', "k", "v" * 9000)])
    until(lambda: sum(node.metrics("gyre_bucket_keys").values()) == 143, "the metrics have all keys")
    series = node.metrics("gyre_bucket_bytes")
    assert len(series) == 101 and series['{bucket="a\\"%0Ab"}'] > 9000 and series['{bucket=""}'] > 0, series
    assert run(node, "usage").stdout.splitlines()[1].startswith('a"%0Ab ')

    for name, rules in (("all", "~*"), ("some", "~mine")):
        assert client("ACL", "SETUSER", name, "on", ">secret-secret-secret", rules, "+@all") == "OK"
    node.require_login()
    for name, count, lines in (("all", 2, wanted), ("some", 1, [])):
        client = node.client()
        assert client.pipeline([("AUTH", name, "secret-secret-secret"), ("SELECT", 7), ("DBSIZE",)]) == ["OK", "OK", count]
        assert keyspace(client) == lines


def test_status_reports_a_collection_near_its_limit(cluster):
    (node,) = cluster(1)
    # The limit is 32 MiB only in a database that is not strict.
    node.gyre("bucket", "set", "redis", "conflicts=siblings")
    client = node.client()

    def push(count):
        for number in range(count * 16):
            assert client("HSET", "jobs", number, "j" * 65_536) == 1

    def is_named():
        return "1 collection is at 80% or more of the size limit" in run(node, "status", code=None).stdout

    push(27)
    until(is_named, "status names it")
    run(node, "status", "--check", code=1)
    until(lambda: node.metrics("gyre_collections_near_limit") == {"": 1}, "the metric has it")
    # Its journal stays as long as it was.
    assert client("HDEL", "jobs", *range(100)) == 100
    until(lambda: not is_named(), "status is content")
    summary = await_usage(node, {"redis": 1})
    assert summary["bytes"] > 27 << 20, summary
    node.kill()
    node.start()
    assert await_usage(node, {"redis": 1})["bytes"] == summary["bytes"], "a scan comes to what the writes came to"
