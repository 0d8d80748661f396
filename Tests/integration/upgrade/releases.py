"""What the recording of each release holds. `release` in Tests/upgrade/record_stores.py writes it, and the tests check it."""

import json

from harness import is_error, served, until

# Oldest first. The first two both report the version 0.1.0.
RELEASES = ["8569ea5", "fe27888", "0.10.0", "0.22.0", "0.26.0", "0.27.0"]
# The only release with which the program under test can share a cluster.
PREVIOUS_RELEASE = "0.26.0"
OLDER_RELEASES = RELEASES[: RELEASES.index(PREVIOUS_RELEASE)]
YEAR_2100 = 4_102_444_800
CENTURY_SECONDS = 36_500 * 86_400
LARGE = "0123456789abcdef" * 8_000
MEMBERS = [f"{number:04}{'.' * 100}" for number in range(200)]
LIBRARY = "#!lua name=recorded\nredis.register_function('answer', function() return 42 end)"
# The number of transactions that were acknowledged before the one that the kill interrupted.
LEDGER_ENTRIES = 3

# The first release that has the value, the commands that write it, a command that reads it, and its reply.
REDIS_VALUES = [
    ("8569ea5", [["SET", "plain", "value"]], ["GET", "plain"], "value"),
    ("8569ea5", [["SET", "large", LARGE]], ["GET", "large"], LARGE),
    ("8569ea5", [["MSET", "a", 1, "b", 2]], ["MGET", "a", "b"], ["1", "2"]),
    ("8569ea5", [["SET", "lasting", "v", "EXAT", YEAR_2100]], ["EXPIRETIME", "lasting"], YEAR_2100),
    ("8569ea5", [["SET", "brief", "v", "PX", 1]], ["EXISTS", "brief"], 0),
    ("8569ea5", [["SET", "gone", "v"], ["DEL", "gone"]], ["EXISTS", "gone"], 0),
    ("fe27888", [["INCRBY", "count", 10], ["DECR", "count"]], ["GET", "count"], "9"),
    ("fe27888", [["SET", "text", LARGE], ["APPEND", "text", "+"], ["SETRANGE", "text", 0, "-"]], ["GET", "text"], f"-{LARGE[1:]}+"),
    ("fe27888", [["SADD", "set", "a", "b"], ["SREM", "set", "a"]], ["SMEMBERS", "set"], ["b"]),
    ("fe27888", [["HSET", "hash", "a", 5, "b", "x"], ["HINCRBY", "hash", "a", 2]], ["HMGET", "hash", "a", "b"], ["7", "x"]),
    (
        "fe27888",
        [["HSET", "fields", "a", 1, "b", 2], ["HEXPIREAT", "fields", YEAR_2100, "FIELDS", 1, "a"]],
        ["HEXPIRETIME", "fields", "FIELDS", 2, "a", "b"],
        [YEAR_2100, -1],
    ),
    ("fe27888", [["ZADD", "sorted", 5, "a", 6, "b"], ["ZINCRBY", "sorted", 2, "a"]], ["ZMSCORE", "sorted", "a", "b"], ["7", "6"]),
    ("fe27888", [["RPUSH", "list", "a", "b", "c"], ["LPOP", "list"]], ["LRANGE", "list", 0, -1], ["b", "c"]),
    ("fe27888", [["RPUSH", "journal", member] for member in MEMBERS], ["LRANGE", "journal", 0, -1], MEMBERS),
    ("fe27888", [["ZADD", "board", -int(member[:4]), member] for member in MEMBERS], ["ZRANGE", "board", 0, -1], MEMBERS[::-1]),
    ("fe27888", [["XADD", "stream", "1-0", "f", "v"]], ["XRANGE", "stream", "-", "+"], [["1-0", ["f", "v"]]]),
    (
        "0.10.0",
        [
            ["XADD", "jobs", "1-0", "f", "v"],
            ["XGROUP", "CREATE", "jobs", "g", 0],
            ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "jobs", ">"],
        ],
        ["XPENDING", "jobs", "g"],
        [1, "1-0", "1-0", [["c", "1"]]],
    ),
    ("0.10.0", [["PFADD", "visitors", "a", "b", "c"]], ["PFCOUNT", "visitors"], 3),
    ("0.10.0", [["GEOADD", "places", 13.361389, 38.115556, "Palermo"]], ["GEOHASH", "places", "Palermo"], ["sqc8b49rny0"]),
    ("0.22.0", [["FUNCTION", "LOAD", LIBRARY]], ["FCALL", "answer", 0], 42),
]

# The siblings of further keys, by bucket and key.
OBJECTS = {
    ("default", "clé ☃"): ["a key beyond ASCII"],
    ("default", "empty"): [""],
    ("default", "large"): [LARGE],
    ("default", "siblings"): ["first", "second", "third"],
    ("default", "lasting"): ["value"],
    ("default", "deleted"): [],
    ("latest", "key"): ["second"],
    ("redis:1", "apart"): ["value"],
    ("carts", "fields"): ["{}"],
}
# The keys whose last write has not reached n3, which still has the value "outdated".
HINTED_OBJECTS = {
    ("default", "changed"): ["current"],
    ("default", "deleted later"): [],
    ("redis", "changed"): ["current"],
    ("redis", "deleted later"): [],
}

ORDERED_BUCKET = "readings@ordered"
# The index entry of a small record has a copy of it, and that of a large one has none.
ORDERED_ROWS = {"s7/1": "small", "s7/2": LARGE, "s8/1": "another group"}
# The terms of keys in the bucket "people", by index.
TERMS = {"alan": {"born_int": 1912, "city_bin": "London"}, "plato": {"born_int": -428, "city_bin": "Athens"}}


def is_at_least(release, first):
    return RELEASES.index(release) >= RELEASES.index(first)


def write_sample(node, release):
    """Writes values of every type that the release has, bucket properties and users."""
    client = node.client()
    for first, writes, _, _ in REDIS_VALUES:
        if is_at_least(release, first):
            for command in writes:
                reply = client(*command)
                assert not is_error(reply), f"{command[:2]}: {reply}"
    assert client.pipeline([["SELECT", 1], ["SET", "apart", "value"], ["SELECT", 0]]) == ["OK"] * 3
    node.gyre("bucket", "set", "latest", "conflicts=lww", "ttl=36500d", "r=2", "w=2")
    for key in "clé ☃", "empty", "large":
        assert not is_error(client("GYRE.PUT", "default", key, *OBJECTS["default", key]))
    for value in OBJECTS["default", "siblings"]:
        node.gyre("put", "--blind", "siblings", value)
    for value in "first", "second":
        node.gyre("put", "--blind", "--bucket=latest", "key", value)
    node.gyre("put", "lasting", "value", "--ttl=36500d")
    node.gyre("put", "deleted", "value")
    node.gyre("delete", "deleted")
    headers = {"Content-Type": "application/json", "X-Riak-Meta-Shop": "north"}
    assert node.http("PUT", "/buckets/carts/keys/fields", "{}", headers).status == 204
    if is_at_least(release, "fe27888"):
        update = json.dumps({"update": {"name_register": "Ada", "visits_counter": 2}})
        assert node.http("POST", "/types/maps/buckets/people/datatypes/ada", update, {"Content-Type": "application/json"}).status == 204
        node.add_user("reader", "read:redis", secret="a recorded password")
    if is_at_least(release, "0.10.0"):
        assert client("ACL", "SETUSER", "limited", "on", ">another password", "~plain", "+get") == "OK"
    if is_at_least(release, "0.27.0"):
        write_indexed_values(node)


def write_indexed_values(node):
    for key, value in (ORDERED_ROWS | {"s7/0": "deleted"}).items():
        assert node.http("PUT", f"/buckets/{ORDERED_BUCKET}/keys/{key}", value).status == 204
    node.gyre("delete", "--bucket", ORDERED_BUCKET, "s7/0")
    for key, terms in TERMS.items():
        node.gyre("put", "--bucket=people", key, "replaced", "--index=born_int=0")
        node.gyre("put", "--bucket=people", key, "value", *(f"--index={index}={term}" for index, term in terms.items()))


def query(node, bucket, bounds):
    """Returns the rows. A node that has just started refuses the query until it has reached the owners."""

    def page():
        response = node.http("GET", f"/buckets/{bucket}/query?{bounds}")
        return response.status != 503 and response.json()

    return until(page, "the query is answered")["rows"]


def check_indexed_values(node):
    rows = query(node, ORDERED_BUCKET, "limit=10")
    assert [(row["key"], row["siblings"][0]["value"]) for row in rows] == list(ORDERED_ROWS.items())
    assert [row["key"] for row in query(node, ORDERED_BUCKET, "prefix=s7/")] == ["s7/1", "s7/2"]
    born = query(node, "people", "index=born_int&from=-1000&to=2000")
    assert [(row["key"], int(row["term"])) for row in born] == [("plato", -428), ("alan", 1912)]
    assert [row["key"] for row in query(node, "people", "index=city_bin&term=London")] == ["alan"]


def siblings(client, bucket, key):
    """The sorted values of a key."""
    reply = served(lambda: client("GYRE.GET", bucket, key))
    assert not is_error(reply), f"{bucket}/{key}: {reply}"
    return sorted(value for value, _, _ in reply[1])


def check_objects(node, objects):
    with node.client() as client:
        assert {name: siblings(client, *name) for name in objects} == objects


def check_values(node, release):
    """Checks the values and bucket properties that `write_sample` wrote."""
    with node.client() as client:
        for first, _, read, expected in REDIS_VALUES:
            if is_at_least(release, first):
                assert served(lambda read=read: client(*read)) == expected, read
    check_objects(node, OBJECTS)
    (lasting,) = node.json("get", "lasting")["siblings"]
    assert CENTURY_SECONDS / 2 < lasting["ttl_s"] <= CENTURY_SECONDS
    properties = node.json("bucket", "show", "latest")
    assert (properties["conflicts"], properties["ttl_s"]) == ("lww", CENTURY_SECONDS)
    headers = node.http("GET", "/buckets/carts/keys/fields").headers
    assert (headers["Content-Type"], headers["X-Riak-Meta-Shop"]) == ("application/json", "north")
    if is_at_least(release, "fe27888"):
        assert node.http("GET", "/types/maps/buckets/people/datatypes/ada").json()["value"] == {"name_register": "Ada", "visits_counter": 2}
    if is_at_least(release, "0.27.0"):
        check_indexed_values(node)


def check_users(node, release):
    """Checks the passwords and permissions of the users that `write_sample` added."""
    if is_at_least(release, "fe27888"):
        with node.client("reader", "a recorded password") as reader:
            assert reader("GET", "plain") == "value"
            assert is_error(reader("DEL", "plain"), "NOPERM")
    if is_at_least(release, "0.10.0"):
        with node.client("limited", "another password") as limited:
            assert limited("GET", "plain") == "value"
            assert is_error(limited("GET", "large"), "NOPERM")
