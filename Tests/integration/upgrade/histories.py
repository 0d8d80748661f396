"""Keys that a release changes through several nodes, and that the current program changes further by its own merge rules."""

import itertools
import time

from harness import is_error, served

# The release's writes, a read and its reply, the current program's writes and the reply then. The key follows each first word.
HISTORIES = [
    ("SET 7", "GET", "7", "INCR", "8"),
    ("SET a EXAT 4102444800", "GET", "a", "APPEND b", "ab"),
    ("SET 7 PX 1", "GET", None, "INCR", "1"),
    ("SET 7|DEL", "GET", None, "INCR", "1"),
    ("INCRBY 100|INCRBY 10|DECR", "GET", "109", "INCR|INCR|INCR", "112"),
    ("SET 100|INCR|INCR", "GET", "102", "GETDEL|INCR|INCR|INCR", "3"),
    ("INCRBY 100|INCR|INCR|DEL", "GET", None, "INCR|INCR|INCR", "3"),
    ("INCRBY 100|INCR|DEL|INCR", "GET", "1", "INCR|INCR|INCR", "4"),
    ("INCRBY 100|EXPIREAT 4102444800|INCR", "GET", "101", "INCR|EXPIREAT 4102444800|INCR", "103"),
    ("INCRBY 100|PEXPIRE 1", "GET", None, "INCR|INCR|INCR", "3"),
    ("HSET a 5|HINCRBY a 2|HINCRBY b 3", "HMGET a b", ["7", "3"], "HINCRBY a 1|HDEL b|HINCRBY b 1", ["8", "1"]),
    ("HINCRBY a 5|HINCRBY b 3|HDEL a", "HMGET a b", [None, "3"], "HINCRBY a 1|HINCRBY a 1|HINCRBY a 1", ["3", "3"]),
    (f"HSET long {'x' * 3000}|HINCRBY a 5|HINCRBY a 1", "HGET a", "6", "HDEL a|HINCRBY a 1", "1"),
    ("SADD a b|SREM a|EXPIREAT 4102444800", "SMEMBERS", ["b"], "SADD c|SREM b", ["c"]),
    ("SADD a|DEL", "SMEMBERS", [], "SADD b", ["b"]),
    ("ZADD 5 a|ZINCRBY 2 a", "ZSCORE a", "7", "ZINCRBY 1 a", "8"),
    ("RPUSH a b c|LPOP", "LRANGE 0 -1", ["b", "c"], "RPUSH d|LPOP", ["c", "d"]),
]


def histories(release):
    """The histories that the release can write, by key. 8569ea5 has neither counters nor collections."""
    return {f"history{number}": history for number, history in enumerate(HISTORIES[:4] if release == "8569ea5" else HISTORIES)}


def run(client, key, command):
    name, *arguments = command.split()
    reply = served(lambda: client(name, key, *arguments))
    assert not is_error(reply), f"{command} of {key}: {reply}"
    return reply


def write_histories(nodes, release):
    clients = itertools.cycle([node.client() for node in nodes])
    for key, (writes, *_) in histories(release).items():
        for command in writes.split("|"):
            run(next(clients), key, command)
            # Early releases rely on the copy of the coordinator, which can receive a write after it was acknowledged.
            time.sleep(0.1)


def check_histories(node, release):
    with node.client() as client:
        for key, (writes, read, reply, _, _) in histories(release).items():
            assert run(client, key, read) == reply, writes
            assert (run(client, key, "TTL") > 0) == ("4102444800" in writes), writes


def continue_histories(nodes, release):
    clients = [node.client() for node in nodes]
    writers = itertools.cycle(clients)
    for key, (writes, read, _, later_writes, reply) in histories(release).items():
        for command in later_writes.split("|"):
            run(next(writers), key, command)
        for client in clients:
            assert run(client, key, read) == reply, writes
            assert (run(client, key, "TTL") > 0) == ("4102444800" in writes), writes
