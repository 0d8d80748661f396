"""Nodes on small disks of their own refuse what a full Redis refuses, run what it runs, and take writes again when data is gone.

usage: full_disk.py GYRE REDIS_SERVER [TEST...], in a mount namespace of its own
"""

import contextlib
import itertools
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path

from nodes import Client, Error, cluster, is_error, together, until
from servers import redis_server

GYRE, REDIS = sys.argv[1:3]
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


@contextlib.contextmanager
def small_cluster(count):
    """Nodes with a `disk` of 130 MiB each."""
    with tempfile.TemporaryDirectory() as home, contextlib.ExitStack() as stack:
        disks = [Path(home, f"n{number}") for number in range(1, count + 1)]
        for disk in disks:
            disk.mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=130m", "gyre-test", disk], check=True)
            stack.callback(subprocess.run, ["umount", "--lazy", disk], check=True)
        nodes = stack.enter_context(cluster(GYRE, home, count, f"--replicas={count}"))
        for node, disk in zip(nodes, disks, strict=True):
            node.disk = disk
        yield nodes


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
        with (node.disk / "other").open("wb") as other:
            os.posix_fallocate(other.fileno(), 0, shutil.disk_usage(node.disk).free - (mebibytes << 20))
    for node in nodes:
        until(lambda node=node: metric(node, "disk_free_bytes") < (mebibytes + 2) << 20, "the node knows that its disk is full")


def http(node, path, body=None):
    request = urllib.request.Request(f"http://127.0.0.1:{node.ports['http']}{path}", body, {"Content-Type": "application/json"})
    try:
        with urllib.request.urlopen(request, timeout=30) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def metric(node, name):
    found = re.search(rf"^gyre_{name} (\S+)", http(node, "/metrics")[1], re.MULTILINE)
    return float(found[1]) if found else float("nan")


def lines(text):
    return [line.split() for line in text.split("|")]


def refuses_what_redis_refuses():
    with small_cluster(3) as nodes, redis_server(REDIS) as server:
        ours, theirs = nodes[0].client(), Client(server.port)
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
        assert [http(nodes[1], members, body)[0] for body in (b'{"remove":"a"}', b'{"add":"d"}')] == [204, 507]
        change = [GYRE, "collection", f"--node=127.0.0.1:{nodes[2].ports['listen']}", "--bucket=redis", "members"]
        subprocess.run([*change, "--remove=b"], check=True, capture_output=True)
        assert "are full" in subprocess.run([*change, "--add=d"], check=False, capture_output=True, text=True).stderr
        assert ours("SMEMBERS", "members") == ["c"]

        until(lambda: all(metric(node, "disk_full_refusals_total") > 0 for node in nodes[:2]), "the refusals are counted")
        assert [metric(node, "unavailable_total") for node in nodes] == [0, 0, 0]


def takes_writes_after_deletes_and_flushall():
    with small_cluster(1) as [node]:
        client = node.client()
        count = fill(client, lambda number: ["SET", f"k{number}", VALUE])
        assert count * len(VALUE) > 50 << 20, count
        for first in range(0, count // 2, 100):
            assert client.pipeline([["DEL", f"k{number}"] for number in range(first, first + 100)]) == [1] * 100
        until(lambda: client("SET", "k", VALUE) == "OK", "deletes have made room")
        fill(client, lambda number: ["SET", f"again{number}", VALUE])
        assert client("FLUSHALL") == "OK"
        until(lambda: shutil.disk_usage(node.disk).free > 100 << 20, "the flush has made room")
        until(lambda: client("SET", "k", VALUE) == "OK", "the node takes writes")


def compactions_stay_within_the_reserve_while_transactions_refill_the_disk():
    """The second fill runs beside the compactions that free the space of the first."""
    with small_cluster(1) as [node]:
        client = node.client()
        for prefix in "ab":
            for first in itertools.count(0, 40):
                reply = client("MSET", *(word for number in range(first, first + 40) for word in (f"{prefix}{number}", os.urandom(8000))))
                if reply != "OK":
                    break
            assert is_error(reply, "OOM"), reply
            status = subprocess.run(
                [GYRE, "status", "--check", f"--node=127.0.0.1:{node.ports['listen']}"], capture_output=True, check=False
            )
            assert status.returncode != 0 or client("SET", "k", "v") == "OK", status
            assert client("FLUSHALL") == "OK"
            until(lambda: client("SET", "k", VALUE) == "OK", "the node takes writes")
        log = "".join(path.read_text(errors="replace") for path in (node.disk / "store").glob("LOG*"))
        largest = max(map(int, re.findall(r"Compacted .* => (\d+) bytes", log)))
        assert largest <= 32 << 20, f"a compaction has written {largest >> 20} MiB"


def takes_writes_after_a_long_queue_is_drained():
    with small_cluster(3) as nodes:
        producer, consumer = nodes[0].client(), nodes[1].client()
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
        until(lambda: all(shutil.disk_usage(node.disk).free > 80 << 20 for node in nodes), "the segments are deleted", 120)
        until(lambda: producer("RPUSH", "queue", job) == 2, "the nodes take writes")


def run(test):
    began = time.monotonic()
    test()
    print(f"ok: {test.__name__} ({time.monotonic() - began:.1f} s)")


TESTS = [
    refuses_what_redis_refuses,
    takes_writes_after_deletes_and_flushall,
    compactions_stay_within_the_reserve_while_transactions_refill_the_disk,
    takes_writes_after_a_long_queue_is_drained,
]

if __name__ == "__main__":
    together(*(lambda test=test: run(test) for test in TESTS if test.__name__ in sys.argv[3:] or len(sys.argv) == 3))
