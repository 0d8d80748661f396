"""Pages of large collections in the key browser: what they contain, and how much the node reads for them."""

import random

import pytest
from harness import is_error, until

COUNT = 5000
# For each type: the words that add members, and what identifies a member in a page.
TYPES = {
    "set": (lambda names: [["SADD", "set", *names]], "member"),
    "hash": (lambda names: [["HSET", "hash", *[word for name in names for word in (name, "v")]]], "field"),
    "zset": (lambda names: [["ZADD", "zset", *[word for name in names for word in (name[:-2], name)]]], "member"),
    "list": (lambda names: [["RPUSH", "list", *names]], "value"),
    "stream": (lambda names: [["MULTI"], *[["XADD", "stream", name, "f", "v"] for name in names], ["EXEC"]], "id"),
}


def run(client, commands):
    replies = client.pipeline(commands)
    assert not any(is_error(reply) for reply in replies), replies


def read_page(node, key, start, query=""):
    response = node.http("GET", f"/v1/key?bucket=redis&key={key}&from={start}{query}")
    assert response.status == 200, response.text
    (value,) = response.json()["siblings"]
    return value


def bytes_read(node, reads):
    """The size of all records that gets have returned, once the metrics include that many gets."""
    label = '{operation="get"}'
    until(lambda: node.metrics("gyre_object_bytes_count").get(label, 0) >= reads, f"the metrics count {reads} gets")
    return node.metrics("gyre_object_bytes_sum")[label]


@pytest.fixture(scope="module")
def nodes(module_cluster):
    return module_cluster(3)


def test_a_page_reads_only_the_changes_since_the_last_page(cluster):
    nodes = cluster(3)
    writer = nodes[1].client()
    chance = random.Random(8)
    # These names have the same order as bytes, as scores and as stream IDs.
    names = [f"{10_000 + number}-0" for number in range(COUNT + 5)]
    for key, (add, _) in TYPES.items():
        run(writer, add(names[:COUNT]))
        assert read_page(nodes[0], key, 0)["bytes"] > 10 * COUNT
    before = bytes_read(nodes[0], len(TYPES))
    for key, (add, field) in TYPES.items():
        for count in range(COUNT + 1, COUNT + 6):
            run(writer, add([names[count - 1]]))
            start = count - 30 if count == COUNT + 5 else chance.randrange(COUNT)
            value = read_page(nodes[0], key, start)
            assert [member[field] for member in value["members"]] == names[:count][start : start + 100], (key, start)
            assert (value["type"], value["count"], value["next"]) == (key, count, start + 100 if start + 100 < count else None)
    pages = 5 * len(TYPES)
    assert bytes_read(nodes[0], len(TYPES) + pages) - before < pages * 1000


def test_pages_follow_a_key_that_is_replaced(nodes):
    writer = nodes[1].client()
    run(writer, [["SADD", "changing", *range(1000, 3000)]])
    assert read_page(nodes[0], "changing", 1999, "&r=all")["members"] == [{"member": "2999"}]
    run(writer, [["DEL", "changing"], ["RPUSH", "changing", *range(3000)]])
    assert read_page(nodes[0], "changing", 2999)["members"] == [{"value": "2999"}]
    run(writer, [["SET", "changing", "text"]])
    assert read_page(nodes[0], "changing", 0)["value"] == "text"
    run(writer, [["DEL", "changing"]])
    assert nodes[0].http("GET", "/v1/key?bucket=redis&key=changing").json()["siblings"] == []


def test_positions_skip_expired_fields(nodes):
    writer = nodes[1].client()
    fields = [f"f{number:04}" for number in range(1000)]
    run(writer, [["HSET", "fields", *[word for field in fields for word in (field, "v")]]])
    run(writer, [["HPEXPIRE", "fields", 100, "FIELDS", 500, *fields[::2]]])
    until(lambda: read_page(nodes[0], "fields", 0)["count"] == 500, "half of the fields have expired")
    assert [member["field"] for member in read_page(nodes[0], "fields", 250)["members"]] == fields[1::2][250:350]
    run(writer, [["HPEXPIRE", "fields", 100, "FIELDS", 500, *fields[1::2]]])
    until(lambda: nodes[0].http("GET", "/v1/key?bucket=redis&key=fields").json()["siblings"] == [], "all fields have expired")


def test_pages_of_a_long_list_match_lrange(nodes):
    client = nodes[1].client()
    for first in range(0, 36_000, 4000):
        run(client, [["RPUSH", "long", *[f"{number:01000}" for number in range(first, first + 4000)]]])
    run(client, [["LPOP", "long", 7], ["LSET", "long", 50, "changed"], ["LPUSH", "long", "first"]])
    run(client, [["RPUSH", "long", *[str(number) * (3 << 20) for number in range(4)]], ["RPUSH", "long", "last"]])
    assert nodes[0].gyre("keys", "--bucket=gyre:list-segments").output.split(), "the list has no segments"
    length = client("LLEN", "long")
    for start in [0, *random.Random(8).sample(range(35_000), 30), length]:
        value = read_page(nodes[0], "long", start)
        assert [member["value"] for member in value["members"]] == client("LRANGE", "long", start, start + 99), start
        assert value["count"] == length and value["bytes"] > 36_000_000
    # A page ends early rather than read all of the large elements.
    value = read_page(nodes[0], "long", length - 5)
    assert [member["value"][0] for member in value["members"]] == ["0", "1"] and value["next"] == length - 3
    assert read_page(nodes[0], "long", length - 1)["members"] == [{"value": "last"}]
