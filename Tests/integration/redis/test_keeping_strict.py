"""A collection above 32 MiB must stay writable."""

import json

from harness import is_error, until

REFUSAL = '"big" in redis has exceeded 32 MiB'


def fill(node):
    client = node.client()
    for first in range(0, 1100, 100):
        assert client("HSET", "big", *(word for n in range(first, first + 100) for word in (n, "v" * 32_000))) == 100


def put_properties(node, properties, headers=None):
    headers = {"Content-Type": "application/json"} | (headers or {})
    return node.http("PUT", "/buckets/redis/props", json.dumps({"props": properties}), headers)


def test_large_collection_stays_writable_after_a_join_and_every_protocol_refuses_to_end_that(cluster):
    nodes = cluster(3, region="eu", partitions=64)
    fill(nodes[0])
    until(lambda: "note: strict-redis is on and cannot be turned off" in nodes[1].gyre("status").stdout, "status has the note")
    assert REFUSAL in nodes[0].gyre("strict-redis", "off", code=64).stderr
    nodes.add()
    assert nodes[3].client()("HDEL", "big", 0) == 1

    # One of the four nodes has no copy of the key.
    traced = {"traceparent": f"00-{'1' * 32}-{'2' * 16}-01"}
    for node in nodes:
        assert REFUSAL in node.gyre("bucket", "set", "redis", "sloppy=on", code=64).stderr
        for response in put_properties(node, {"w": 1}), put_properties(node, {"sloppy": True}, traced):
            assert response.status == 400 and "must remain strict" in response.text, response.text
    assert put_properties(nodes[0], {"w": "all"}).status == 204
    assert put_properties(nodes[0], {"w": 2}).status == 204
    refusal = nodes[0].gyre("replicas", 4, "--force", "--yes", code=64).stderr
    assert REFUSAL in refusal and "r=quorum w=quorum" in refusal
    assert nodes[0].http("DELETE", "/buckets/redis/props").status == 204

    (other,) = cluster(1, prefix="us", region="us", partitions=64)
    assert REFUSAL in nodes[0].gyre("region", "add", "us", other.address, code=64).stderr
    assert REFUSAL in other.gyre("region", "add", "eu", nodes[1].address, code=64).stderr

    nodes[0].add_user("owner", "admin:redis")
    nodes[0].require_login()
    assert REFUSAL in nodes[0].gyre("bucket", "set", "redis", "r=1", user="owner", code=64).stderr
    nodes[0].gyre("auth", "off", admin=True)

    nodes[3].kill()
    assert REFUSAL in nodes[0].gyre("bucket", "set", "redis", "w=1", code=64).stderr
    nodes[0].gyre("bucket", "set", "redis:1", "w=1")
    until(lambda: not is_error(nodes[0].client()("DEL", "big")), "the key is deleted")
    remaining = ["strict-redis is on, but bucket properties override it for 1 Redis database. To see them, run 'gyre bucket list'."]
    until(lambda: nodes[0].json("status", code=None)["notes"] == remaining, "no owner has the collection")
    nodes[0].gyre("strict-redis", "off")
