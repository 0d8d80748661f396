"""The strict-redis setting, and what the commands say about it, as docs/operating/configuration.md describes."""

from audit_log import audit_records
from harness import Error, until

COMMAND = "gyre strict-redis on"
IN_FORCE = "strict guarantee: in force for all Redis databases"
NOTE = "with more than 3 nodes, Redis databases are not strict"


def wait_until_in_force(nodes):
    until(lambda: nodes[0].json("status")["strict"]["databases_in_force"] == 16, "the guarantee is in force")


def test_a_running_cluster_of_five_is_switched_on_and_off(cluster):
    nodes = cluster(5, partitions=16, start=False)
    nodes[0].configure(audit=cluster.directory / "audit")
    nodes.start()
    first = nodes[0]
    client = first.client()
    assert client("SET", "cart", "apples") == "OK"
    status = first.json("status", "--check")
    assert [COMMAND in note for note in status["notes"]] == [True]
    assert first.json("plan")["notes"] == status["notes"]
    assert first.json("bucket", "show", "redis")["strict"] == "off"

    assert first.json("strict-redis", "on", admin=True)["strict_redis"]
    audit_records(first, operation="strict-redis on", result="ok")
    wait_until_in_force(nodes)
    assert first.gyre("strict-redis").stdout == f"strict-redis is on\n{IN_FORCE}\n"
    assert first.gyre("status").stdout.endswith(f"{IN_FORCE}\nhealthy\n")
    assert nodes[4].gyre("bucket", "show", "redis").stdout.endswith("sloppy     off  (default)\nstrict     in force\n")
    properties = nodes[3].http("GET", "/buckets/redis/props").json()["props"]
    assert (properties["sloppy"], properties["strict"]) == (False, "in_force")
    assert first.json("bucket", "list")["buckets"] == []

    # With three nodes down, some keys have fewer than two owners, but two nodes remain for a sloppy quorum.
    for node in nodes[2:]:
        node.stop()
    keys = [f"key:{number}" for number in range(40)]
    assert any(isinstance(client("SET", key, 1), Error) for key in keys)
    result = first.gyre("strict-redis", "off")
    assert result.stdout.startswith("strict-redis is off\nnote: ")
    assert "no response from n3, n4, n5" in result.stderr
    assert [client("SET", key, 2) for key in keys] == ["OK"] * len(keys)

    nodes[4].configure(strict_redis="on")
    nodes.start()
    assert nodes[4].json("bucket", "show", "redis")["sloppy"]
    until(lambda: "overrides --strict-redis on" in nodes[4].log(), "n5 warns about its option")

    first.add_user("reader", "read,write,list:*")
    assert "admin" in first.gyre("strict-redis", "on", user="reader", code=64).stderr
    assert "on or off" in first.gyre("strict-redis", "maybe", code=64).stderr
    assert not first.json("strict-redis", user="reader")["strict_redis"]


def test_growing_beyond_three_nodes_is_not_silent(cluster):
    nodes = cluster(3, partitions=16)
    first = nodes[0]
    wait_until_in_force(nodes)
    assert first.json("status")["notes"] == []
    assert COMMAND in first.json("plan", "replicas", "2")["notes"][0]

    nodes.add(hold=True, wait=False)
    # A command can ask any member, but through the admin socket it asks only that node.
    until(lambda: all(node.json("join", admin=True)["joining"] == ["n4"] for node in nodes[:3]), "all nodes know that n4 waits to join")
    assert COMMAND in first.gyre("plan", "join", "n4").stdout
    assert "the setting matters only" in first.gyre("strict-redis").stdout
    assert COMMAND in first.gyre("join", "n4", "--wait").stderr
    nodes.wait_until_healthy()
    lines = first.gyre("status").stdout.splitlines()
    assert lines[-2].startswith(f"note: {NOTE}")
    assert lines[-1] == "healthy"
    assert first.json("bucket", "show", "redis")["strict"] == "off"

    assert first.json("plan", "leave", "n4")["notes"] == []
    first.gyre("leave", "n4", "--wait")
    wait_until_in_force(nodes)


def test_a_node_that_joins_by_itself_logs_the_note_once(cluster):
    nodes = cluster(3, partitions=16)
    fourth = nodes.add()
    (note,) = fourth.json("status")["notes"]
    until(lambda: note in fourth.log(), "n4 logs the note", seconds=10)

    fourth.restart()
    nodes.wait_until_healthy()
    fourth.gyre("strict-redis", "on")
    nodes.add()
    assert [node.log().count(NOTE) for node in nodes] == [0, 0, 0, 1, 0]


def test_bucket_list_uses_the_words_of_bucket_show(cluster):
    (node,) = cluster(1, partitions=8)
    node.gyre("bucket", "set", "accounts", "conflicts=lww", "sloppy=off")
    node.gyre("bucket", "set", "carts", "ttl=1h")
    until(lambda: node.gyre("bucket", "show", "accounts").stdout.endswith("strict     in force\n"), "accounts is strict")
    heading, *rows = node.gyre("bucket", "list").stdout.splitlines()
    assert [row[heading.index("STRICT") :] for row in rows] == ["in force", "off"]
    assert [bucket["strict"] for bucket in node.json("bucket", "list")["buckets"]] == ["in_force", "off"]


def test_the_advice_for_an_unavailable_key_fits_every_bucket(cluster):
    nodes = cluster(3, partitions=16)
    wait_until_in_force(nodes)
    for node in nodes[1:]:
        node.stop()
    for bucket in ("redis", "carts"):
        response = nodes[0].http("GET", f"/buckets/{bucket}/keys/cart")
        assert response.status == 503
        for text in (response.text, nodes[0].gyre("get", "cart", f"--bucket={bucket}", code=2).stderr):
            assert "check which nodes are down" in text
            assert "strict" not in text and "lower" not in text


def test_each_region_has_its_own_setting(cluster):
    (eu,) = cluster(1, prefix="eu", region="eu", partitions=8, strict_redis="on")
    (us,) = cluster(1, prefix="us", region="us", partitions=8)
    eu.gyre("region", "add", "us", us.address)
    eu.gyre("bucket", "set", "carts", "ttl=1h")
    eu.gyre("region", "wait")
    until(lambda: us.json("bucket", "show", "carts")["ttl_s"] == 3600, "the regions have exchanged their tables")
    assert [node.json("strict-redis")["strict_redis"] for node in (eu, us)] == [True, False]


def test_small_quorums_are_a_problem_as_options_and_a_note_as_properties(cluster):
    nodes = cluster(3, partitions=16, strict_redis="on")
    first = nodes[0]
    wait_until_in_force(nodes)
    first.gyre("bucket", "set", "redis:1", "r=1")
    (note,) = first.json("status", "--check")["notes"]
    assert "bucket properties override it for 1 Redis database." in note

    nodes[2].restart(r=1, w=1)
    problem = "the default R or W of n3 is below a majority"
    until(lambda: [problem in text for text in first.json("status")["problems"]] == [True], "the status names n3")
    assert first.gyre("status", "--check", code=None).code != 0
    assert problem in first.gyre("strict-redis").stdout

    first.gyre("strict-redis", "off")
    nodes.wait_until_healthy()


def test_a_bucket_is_made_strict_with_one_property(cluster):
    (node,) = cluster(1, partitions=8)
    node.gyre("bucket", "set", "carts", "strict=on", "ttl=1h")
    until(lambda: "strict     in force" in node.gyre("bucket", "show", "carts").stdout, "the guarantee is in force")
    assert "sloppy=on" in node.gyre("bucket", "set", "carts", "strict=off", code=64).stderr
    node.gyre("put", "--bucket=carts", "cart", "apples", "--owners-only")
    assert node.gyre("get", "--bucket=carts", "cart", "--owners-only").stdout == "apples\n"
