"""Nodes with full disks refuse and accept the same commands as a full Redis, and accept writes again after data is deleted."""

import itertools
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from harness import Error, is_error, until

VALUE = os.urandom(4000).hex()
LIBRARY = """#!lua name=drain
redis.register_function{function_name='note', callback=function() return redis.call('incr', 'n') end, flags={'allow-oom'}}
redis.register_function('count', function() return redis.call('incr', 'n') end)"""
BEFORE = """RPUSH l a b c d e f g h i j k l m n o p | HSET h a 1 b 2 c 3 | SADD s a b c d | ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h 9 i
    | MSET k v j v | XADD x 1-1 f v | XADD x 2-1 f v | XADD x 3-1 f v | XGROUP CREATE x g 0"""
COMMANDS = """LPOP l | RPOP l 2 | BLPOP l 1 | BRPOP none l 1 | LMPOP 1 l LEFT | LTRIM l 1 -1 | LREM l 1 h | HDEL h a | SREM s a | SMOVE s t b
    | ZPOPMIN z | BZPOPMAX z 1 | ZMPOP 1 z MIN | ZREM z c | ZREMRANGEBYSCORE z 4 4 | ZREMRANGEBYRANK z 0 0
    | XREADGROUP GROUP g ann COUNT 2 STREAMS x > | XCLAIM x g bob 0 1-1 | XAUTOCLAIM x g bob 0 0 | XACK x g 1-1 | XDEL x 1-1 | XTRIM x MAXLEN 1
    | XGROUP SETID x g 0 | XGROUP DELCONSUMER x g bob | XGROUP CREATECONSUMER x g eve | XGROUP CREATE x other 0 | XGROUP DESTROY x g
    | EXPIRE k 100 | PERSIST k | GETEX k EX 100 | RENAME k moved | MOVE moved 1 | GETDEL j | DEL t
    | SET k v | INCR n | RPUSH l a | LSET l 0 b | LMOVE l m LEFT LEFT | HSET h b 3 | SADD s e | ZADD z 1 a | XADD x * f v | COPY l m
    | FCALL note 0 | FCALL count 0 | FUNCTION DELETE drain | LRANGE l 0 -1"""
SCRIPTS = [
    "return redis.call('lpop', 'l')",
    "redis.call('lpop', 'l') return redis.call('incr', 'n')",
    "redis.call('incr', 'n') return redis.call('lpop', 'l')",
    "#!lua\nreturn redis.call('incr', 'n')",
    "#!lua flags=allow-oom\nreturn redis.call('incr', 'n')",
]


@pytest.fixture
def small_cluster(cluster):
    """Starts nodes whose data directories are file systems of 130 MiB, each in a mount namespace of its own."""
    if subprocess.run(["unshare", "--mount", "true"], check=False).returncode != 0:
        pytest.skip("mounting a file system is not permitted")
    mount = 'mkdir -p "$0" && mount -t tmpfs -o size=130m gyre-test "$0" && exec "$@"'

    def start(count):
        nodes = cluster(count, start=False)
        for node in nodes:
            node.configure(wrapper=["unshare", "--mount", "sh", "-c", mount, node.data])
        nodes.start()
        return nodes

    return start


def disk(node):
    """The data directory as the node sees it."""
    return Path(f"/proc/{node.pid}/root{node.data}")


def fill(client, command):
    """Sends `command(number)` until the disk is full, and returns how many were accepted."""
    accepted = 0
    for first in itertools.count(0, 20):
        replies = client.pipeline([command(number) for number in range(first, first + 20)])
        errors = [reply for reply in replies if isinstance(reply, Error)]
        accepted += len(replies) - len(errors)
        if errors:
            assert all(is_error(error, "OOM") for error in errors), errors
            return accepted


def leave_free(nodes, mebibytes):
    """Fills the disks with another file."""
    for node in nodes:
        with (disk(node) / "other").open("wb") as other:
            os.posix_fallocate(other.fileno(), 0, shutil.disk_usage(disk(node)).free - (mebibytes << 20))
    for node in nodes:
        until(lambda node=node: 0 < node.metric("gyre_disk_free_bytes") < (mebibytes + 2) << 20, "the node knows that its disk is full")


def lines(text):
    return [line.split() for line in text.split("|")]


def test_a_full_node_refuses_what_a_full_redis_refuses(cluster, small_cluster):
    nodes = small_cluster(3)
    ours = nodes[0].client()
    theirs = cluster.redis().client()
    for client in ours, theirs:
        replies = client.pipeline([*lines(BEFORE), ["FUNCTION", "LOAD", LIBRARY], ["SADD", "members", "a", "b", "c"]])
        assert not any(isinstance(reply, Error) for reply in replies), replies
    leave_free(nodes, 44)
    theirs("CONFIG", "SET", "maxmemory", 1)
    for command in [*lines(COMMANDS), *(["EVAL", script, 2, "l", "n"] for script in SCRIPTS), ["SCRIPT", "LOAD", "return 1"]]:
        got, wanted = ours(*command), theirs(*command)
        assert got == wanted or (is_error(got, "OOM") and is_error(wanted, "OOM")), (command, got, wanted)
    assert ours.multi(["HDEL", "h", "b"], ["SREM", "s", "c"]) == [1, 1]
    assert is_error(ours.multi(["HDEL", "h", "c"], ["INCR", "n"]), "OOM")
    assert ours("HKEYS", "h") == ["c"]

    members = "/types/sets/buckets/redis/datatypes/members"
    headers = {"Content-Type": "application/json"}
    assert [nodes[1].http("POST", members, body, headers).status for body in ('{"remove":"a"}', '{"add":"d"}')] == [204, 507]
    change = "collection", "--bucket=redis", "members"
    nodes[2].gyre(*change, "--remove=b")
    assert "are full" in nodes[2].gyre(*change, "--add=d", code=None).stderr
    assert ours("SMEMBERS", "members") == ["c"]

    until(lambda: all(node.metric("gyre_disk_full_refusals_total") > 0 for node in nodes[:2]), "the refusals are counted")
    assert [node.metrics("gyre_unavailable_total") for node in nodes] == [{"": 0}] * 3


def test_a_full_node_takes_writes_after_deletes_and_flushall(small_cluster):
    (node,) = small_cluster(1)
    client = node.client()
    count = fill(client, lambda number: ["SET", f"k{number}", VALUE])
    assert count * len(VALUE) > 50 << 20, count
    for first in range(0, count // 2, 100):
        assert client.pipeline([["DEL", f"k{number}"] for number in range(first, first + 100)]) == [1] * 100
    until(lambda: client("SET", "k", VALUE) == "OK", "deletes have made room")
    fill(client, lambda number: ["SET", f"again{number}", VALUE])
    assert client("FLUSHALL") == "OK"
    until(lambda: shutil.disk_usage(disk(node)).free > 100 << 20, "the flush has made room")
    until(lambda: client("SET", "k", VALUE) == "OK", "the node takes writes")


@pytest.mark.long
def test_compactions_stay_within_the_reserve_while_transactions_refill_the_disk(small_cluster):
    """The second fill runs beside the compactions that free the space of the first."""
    (node,) = small_cluster(1)
    client = node.client()
    for prefix in "ab":
        for first in itertools.count(0, 40):
            reply = client("MSET", *(word for number in range(first, first + 40) for word in (f"{prefix}{number}", os.urandom(8000))))
            if reply != "OK":
                break
        assert is_error(reply, "OOM"), reply
        status = node.gyre("status", "--check", code=None)
        assert status.code != 0 or client("SET", "k", "v") == "OK", status
        assert client("FLUSHALL") == "OK"
        until(lambda: client("SET", "k", VALUE) == "OK", "the node takes writes")
    log = "".join(path.read_text(errors="replace") for path in (disk(node) / "store").glob("LOG*"))
    largest = max(map(int, re.findall(r"Compacted .* => (\d+) bytes", log)))
    assert largest <= 32 << 20, f"a compaction has written {largest >> 20} MiB"


@pytest.mark.long
def test_a_full_node_takes_writes_after_a_long_queue_is_drained(small_cluster):
    nodes = small_cluster(3)
    producer = nodes[0].client()
    consumer = nodes[1].client()
    job = VALUE * 10
    count = producer("RPUSH", "queue", *(f"{number}:{job}" for number in range(430)))
    assert count == 430, count
    # A transaction is refused as soon as most disks are full, so each of these has a certain outcome.
    while not isinstance(reply := producer.multi(["RPUSH", "queue", f"{count}:{job}"], ["INCR", "pushed"]), Error):
        count += 1
    assert is_error(reply, "OOM") and count > 500, (count, reply)
    for number in range(count - 1):
        popped = consumer("BLPOP", "queue", 1)
        assert popped == ["queue", f"{number}:{job}"], (number, str(popped)[:200])
    until(lambda: all(shutil.disk_usage(disk(node)).free > 80 << 20 for node in nodes), "the segments are deleted", 120)
    until(lambda: producer("RPUSH", "queue", job) == 2, "the nodes take writes")
