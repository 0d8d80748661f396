"""Helpers for the tests of old data directories and for Tests/upgrade/record_stores.py."""

import hashlib
import subprocess

from harness import until
from harness.cli import ROOT
from harness.formats import identity

RECORDINGS = ROOT / "Tests/upgrade"

# The values that the recordings hold.
TEXT = "0123456789" * 10
YEAR_2100 = 4_102_444_800
BITMAP_BYTES = 100_000
TABLE_FIELDS = 200
BOARD_MEMBERS = 500
ORDERED_BUCKET = "events@ordered"
# The siblings of each key in the recording `ordered`, and the later changes that n4 has missed.
ORDERED_VALUES = {f"g{number % 9}/{number}": [f"value {number}"] for number in range(300)}
ORDERED_VALUES |= {"large": [TEXT * 1000], "siblings": ["first", "second"], "deleted": []}
ORDERED_HINTED = {f"g{number % 9}/{number}": ["changed"] if number % 2 else [] for number in range(20)}
LEDGER_TRANSACTION = [["MULTI"], ["INCR", "debit"], ["INCR", "credit"], ["RPUSH", "ledger", TEXT], ["EXEC"]]


def extract(recording, directory):
    """Unpacks a recorded data directory and returns its path."""
    subprocess.run(["tar", "--extract", "--file", RECORDINGS / f"{recording}.tar.xz", "--directory", directory], check=True)
    return directory / "n1"


def serve(cluster, data, **options):
    """Starts the node n1 on a data directory. Requests are sent as soon as it listens."""
    return cluster(1, data=data, partitions=8, wait=False, **options)[0]


def cluster_id(data):
    """The cluster ID that the directory records, or None."""
    return identity(data).get("cluster_id")


def member_status(node, name):
    """What the status of `node` says about a member."""
    return next(row for row in node.json("status", code=None)["nodes"] if row["name"] == name)


def job(number):
    """An element of the long lists."""
    return "x" * 4000 + str(number)


def push_jobs(client, first, last):
    """Appends `job(first)` to `job(last)` to the list `long`, and returns its length."""
    script = "for n = ARGV[1], ARGV[2] do redis.call('RPUSH', KEYS[1], string.rep('x', 4000) .. n) end return redis.call('LLEN', KEYS[1])"
    return client("EVAL", script, 1, "long", first, last)


def grow_values(client, numbers):
    """Changes a value of each type once for each number."""
    for name in (1000 + number for number in numbers):
        changes = f"APPEND text {TEXT}|INCR count|RPUSH list {name}|SADD set {name}|ZADD sorted -{name} {name}|HINCRBY hash {name} {name}"
        for change in changes.split("|"):
            reply = client(*change.split())
            assert isinstance(reply, int), f"{change}: {reply}"


def ballots(node, key, **options):
    """The ballots that each owner stores for a key of the first Redis database."""
    return [owner["ballots"] for owner in node.json("explain", "--bucket=redis", key, **options)["owners"]]


def wait_for_ballots(node):
    """Waits until the node gives ballots to its writes. This leaves a tombstone."""
    with node.client() as client:
        until(lambda: client("INCR", "probe") and any(ballots(node, "probe")), "writes have ballots")
        assert client("DEL", "probe") == 1


def write_every_type(client):
    """Writes values that are stored in different ways: in the store, in a value file, as a journal with runs, and as a tombstone."""
    grow_values(client, range(200))
    assert client("SET", "plain", "value") == "OK"
    assert client("SET", "lasting", "v", "EXAT", YEAR_2100) == "OK"
    assert client("MSET", "a", 1, "b", 2) == "OK"
    assert client("SET", "gone", "value", "NX") == "OK"
    assert client("DEL", "gone") == 1


def check_every_type(client, count=200):
    """Checks what `write_every_type` wrote, after `grow_values` has continued up to `count`."""
    names = [str(1000 + number) for number in range(count)]
    assert client("MGET", "text", "count", "plain", "a", "b", "gone") == [TEXT * count, str(count), "value", "1", "2", None]
    assert client("EXPIRETIME", "lasting") == YEAR_2100
    assert client("LRANGE", "list", 0, -1) == names
    assert sorted(client("SMEMBERS", "set")) == names
    assert client("ZRANGE", "sorted", 0, -1) == names[::-1]
    assert sorted(client("HVALS", "hash")) == names


def change_large_values(client, numbers):
    """For each number, sets a bit of the string `bitmap`, appends to it, and replaces a field of the hash `table`."""
    for number in numbers:
        assert client("SETBIT", "bitmap", 8 * (BITMAP_BYTES - number) - 1, 1) == 0
        assert client("APPEND", "bitmap", "+") == BITMAP_BYTES + number + 1
        assert client("HSET", "table", number % TABLE_FIELDS, f"{number}{TEXT * 5}") == int(number < TABLE_FIELDS)


def check_large_values(client, count):
    """Checks what `change_large_values` wrote for the numbers below `count`."""
    assert client("GET", "bitmap") == "\0" * (BITMAP_BYTES - count) + "\1" * count + "+" * count
    fields = client("HGETALL", "table")
    expected = {str(number % TABLE_FIELDS): f"{number}{TEXT * 5}" for number in range(count)}
    assert dict(zip(fields[::2], fields[1::2], strict=True)) == expected


def add_to_ledger(client):
    """Changes two counters and a journal in one transaction, and returns the three results."""
    return client.pipeline(LEDGER_TRANSACTION)[-1]


def add_to_member(client, member, amount):
    """Increments a member of the sorted set `board`, and the same field of the hash `totals`."""
    score = client("ZINCRBY", "board", amount, member)
    assert score == str(client("HINCRBY", "totals", member, amount))


def serve_without_peers(cluster, data):
    """Starts the one recorded member of a cluster of three."""
    return serve(cluster, data, replicas=None, reads=1, writes=1)


def read_databases_alone(node):
    """Lets a node without peers read Redis database 0, which ignores --reads=1."""
    until(lambda: node.gyre("bucket", "set", "redis", "r=1", admin=True, code=None).code == 0, "the node accepts the property")


def describe(node, names):
    """What the command line reports about these (bucket, key) pairs, their buckets and the hints."""

    def report(*words, **options):
        return node.json(*words, "--timeout=10s", **options)

    found = {}
    for bucket, key in names:
        result = node.gyre("get", "--json", "--bucket", bucket, key, "--timeout=10s", code=None)
        assert result.code in (0, 1), result
        found[f"{bucket}/{key}"] = document = result.json()
        for sibling in document.get("siblings", []):
            # The remaining time changes, so only its presence is compared.
            sibling["ttl_s"] = sibling["ttl_s"] is not None
            if len(sibling["value_base64"]) > 1_000:
                sibling["value_base64"] = hashlib.sha256(sibling["value_base64"].encode()).hexdigest()
    found["hints"] = {member["name"]: [member["hints_pending"], member["hint_bytes"]] for member in report("status")["nodes"]}
    found["buckets"] = report("bucket", "list")
    for bucket in sorted({bucket for bucket, _ in names}):
        found[f"keys of {bucket}"] = sorted(key["key"] for key in report("keys", "--bucket", bucket)["keys"])
    return found
