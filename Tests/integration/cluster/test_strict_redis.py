"""The strict-redis setting, and what the commands say about it, as docs/operating/configuration.md describes."""

import re

from audit_log import audit_records
from harness import Error, until

COMMAND = "gyre strict-redis on"
IN_FORCE = "strict guarantee: in force for all Redis databases"


def wait_until_in_force(nodes):
    until(lambda: nodes[0].json("status")["strict"]["databases_in_force"] == 16, "the guarantee is in force")


def test_a_running_cluster_of_five_is_switched_on_and_off(cluster):
    nodes = cluster(5, partitions=16, start=False, strict_redis="off")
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


def test_a_cluster_stays_strict_as_it_grows_and_a_lock_has_one_holder(cluster):
    nodes = cluster(3, partitions=16)
    nodes.add()
    nodes.add()
    wait_until_in_force(nodes)
    assert nodes[0].json("status")["notes"] == []
    for node in nodes[2:]:
        node.stop()
    until(lambda: sum(row["state"] == "down" for row in nodes[0].json("status")["nodes"]) == 3, "three nodes are down")
    keys = [f"lock:{number}" for number in range(30)]
    first = [nodes[0].client()("SET", key, "first", "NX") for key in keys]
    assert "OK" in first and any(isinstance(reply, Error) for reply in first)

    nodes.stop()
    for node in nodes[2:]:
        node.start()
    second = [nodes[2].client()("SET", key, "second", "NX") for key in keys]
    assert "OK" in second
    assert [key for key, *replies in zip(keys, first, second, strict=True) if replies == ["OK", "OK"]] == []


def test_off_means_available_mode_in_a_small_cluster_too(cluster):
    nodes = cluster(3, partitions=16, strict_redis="off")
    nodes[0].restart(strict_redis=None)
    nodes.wait_until_healthy()
    assert [node.json("bucket", "show", "redis")["strict"] for node in nodes] == ["off"] * 3
    assert [COMMAND in note for note in nodes[0].json("status")["notes"]] == [True]


def test_every_interface_refuses_a_write_below_a_majority_in_a_strict_bucket(cluster):
    nodes = cluster(3, partitions=16)
    first = nodes[0]
    wait_until_in_force(nodes)
    assert first.client()("SET", "key", "1") == "OK"
    refusal = "the bucket is strict, so W must be at least 2"
    for words in ["put", "key", "2"], ["delete", "key"], ["incr", "key"]:
        assert refusal in first.gyre(*words, "--bucket=redis", "--w=1", code=64).stderr
    for method, body in ("PUT", "2"), ("DELETE", None):
        response = first.http(method, "/buckets/redis/keys/key?w=1", body)
        assert (response.status, refusal in response.text) == (400, True)
    assert first.client()("INCR", "key") == 2


def test_a_conditional_write_needs_a_majority_of_the_owners_in_any_bucket(cluster):
    nodes = cluster(5, partitions=16)
    first = nodes[0]
    keys = [f"key{number}" for number in range(30)]
    owners = {key: set(re.findall(r"\bn\d\b", first.gyre("ring", key).stdout)) for key in keys}
    key = next(key for key in keys if owners[key] & {"n1", "n2"} == {"n1"})
    for node in nodes[2:]:
        node.stop()
    path = f"/buckets/default/keys/{key}"
    until(lambda: first.http("DELETE", path).status == 404, "the other owners are declared down")
    assert first.http("PUT", path, "a", {"If-None-Match": "*"}).status == 503
    assert "unavailable" in first.gyre("put", key, "a", "--if-absent", code=2).stderr
    assert first.http("PUT", path, "a").status == 204
    assert first.http("PUT", path, "b", {"If-Match": first.http("GET", path).headers["ETag"]}).status == 503
    assert first.http("DELETE", path).status == 204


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
    (eu,) = cluster(1, prefix="eu", region="eu", partitions=8)
    (us,) = cluster(1, prefix="us", region="us", partitions=8, strict_redis="off")
    eu.gyre("region", "add", "us", us.address)
    eu.gyre("bucket", "set", "carts", "ttl=1h")
    eu.gyre("region", "wait")
    until(lambda: us.json("bucket", "show", "carts")["ttl_s"] == 3600, "the regions have exchanged their tables")
    assert [node.json("strict-redis")["strict_redis"] for node in (eu, us)] == [True, False]


def test_small_quorums_weaken_a_database_as_properties_but_not_as_options(cluster):
    nodes = cluster(3, partitions=16)
    first = nodes[0]
    wait_until_in_force(nodes)
    first.gyre("bucket", "set", "redis:1", "r=1")
    (note,) = first.json("status", "--check")["notes"]
    assert "bucket properties override it for 1 Redis database." in note

    nodes[2].restart(r=1, w=1)
    nodes.wait_until_healthy()
    database, other = (nodes[2].json("bucket", "show", name) for name in ("redis", "carts"))
    assert (database["strict"], database["r"], database["w"], other["w"]) == ("in_force", 2, 2, 1)


def test_a_bucket_is_made_strict_with_one_property(cluster):
    (node,) = cluster(1, partitions=8)
    node.gyre("bucket", "set", "carts", "strict=on", "ttl=1h")
    until(lambda: "strict     in force" in node.gyre("bucket", "show", "carts").stdout, "the guarantee is in force")
    assert "sloppy=on" in node.gyre("bucket", "set", "carts", "strict=off", code=64).stderr
    node.gyre("put", "--bucket=carts", "cart", "apples", "--owners-only")
    assert node.gyre("get", "--bucket=carts", "cart", "--owners-only").stdout == "apples\n"
