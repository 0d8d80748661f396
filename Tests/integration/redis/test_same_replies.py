"""Sends the same commands to a node and to a real redis-server, in both protocol versions, and compares the bytes of every reply.

Also compares the keyspace notifications of each conversation, and what COMMAND reports about each command.
"""

import re
import time

import pytest
from collection_conversations import COLLECTIONS
from conversations import CONVERSATIONS, PAYLOAD, VALKEY_9, in_order, words_of
from data_conversations import DATA, REDIS_8


@pytest.fixture
def connect(nodes, redis_server):
    """Opens a connection to a node and one to redis-server, with the given protocol version."""

    def connect(version):
        clients = [nodes[0].client(), redis_server.client()]
        for client in clients:
            client.raw("HELLO", version)
        return clients

    return connect


def as_doubles(reply):
    """Coordinates have their shortest spelling, as from Redis 8; earlier versions give 17 decimals."""
    if isinstance(reply, list):
        return [as_doubles(part) for part in reply]
    found = re.fullmatch(rb"(?:\$\d+\r\n|,)(-?\d+\.\d{5,})\r\n", reply)
    return (reply[:1], float(found[1])) if found else reply


def alike(command, ours, theirs, seconds):
    """A TTL is rounded, and may differ only once the conversation has taken so long that the two can have rounded differently."""
    if command == "TTL" and seconds > 0.4 and ours[:1] == theirs[:1] == b":" and min(int(ours[1:]), int(theirs[1:])) > 0:
        return abs(int(ours[1:]) - int(theirs[1:])) <= seconds + 1
    if command.startswith("GEO"):
        return as_doubles(ours) == as_doubles(theirs)
    return in_order(command, ours) == in_order(command, theirs)


def events(server, listener):
    """By key, the notifications since the last call."""
    server.raw(b"PUBLISH", b"__keyevent@0__:over", b"")
    found = {}
    while not (message := listener.raw_reply())[3].endswith(b":over\r\n"):
        found.setdefault(message[4].split()[1].decode(), []).append(message[3].split(b":")[1].strip().decode())
    return found


def pop_first(events):
    events[3:] = ["lpop", "rpush", "rpop", "lpush"]


# Where Gyre differs, by a command of the conversation: the key, and what makes Redis's events of it into Gyre's. A
# list that is rotated is popped first.
OTHER_EVENTS = [
    ("RPOPLPUSH m m", "m", pop_first),
]


def compare_conversations(connect, version):
    """Yields each command, both replies, and whether they match. The RESP2 run has no subscriber for notifications."""
    node, redis = servers = connect(version)
    listeners = connect(2) if version == 3 else []
    for listener in listeners:
        listener.raw(b"CONFIG", b"SET", b"notify-keyspace-events", b"EA")
        listener.raw(b"PSUBSCRIBE", b"__keyevent@0__:*")
    later = REDIS_8.lstrip() if isinstance(redis.raw(b"COMMAND", b"INFO", b"hsetex")[1], list) else ""
    if isinstance(redis.raw(b"COMMAND", b"INFO", b"delifeq")[1], list):
        later += VALKEY_9.lstrip()
    for number, conversation in enumerate((CONVERSATIONS + COLLECTIONS.lstrip() + DATA.lstrip() + later).strip().split("\n"), 1):
        began = time.monotonic()
        for text in conversation.split(" | "):
            words = [PAYLOAD if word == "PAYLOAD" else word.encode() for word in words_of(text, f"same{version}.{number}.")]
            ours, theirs = node.raw(*words), redis.raw(*words)
            yield f"RESP{version}, line {number}, {text}", ours, theirs, alike(text.split()[0], ours, theirs, time.monotonic() - began)
        if listeners:
            ours, theirs = map(events, servers, listeners)
            for word, key, change in OTHER_EVENTS:
                if word in conversation:
                    change(theirs[f"same{version}.{number}.{key}"])
            yield f"the notifications of line {number}", ours, theirs, ours == theirs
    node.raw(b"CONFIG", b"SET", b"notify-keyspace-events", b"")


# Gyre hides no command from monitors, and has no slow log of commands or busy scripts.
# OBJECT, MEMORY, XGROUP and XINFO have their keys in their own rows, as in Redis 6;
# ZRANK and ZREVRANK take WITHSCORE, as in Redis 7.2.
OTHER_FLAGS = {b"+asking\r\n", b"+skip_monitor\r\n", b"+skip_slowlog\r\n", b"+allow_busy\r\n", b"+no_mandatory_keys\r\n"}
OTHER_ROWS = {b"object", b"memory", b"zrank", b"zrevrank", b"xgroup", b"xinfo"}
# Redis calls shard channels keys, by which its cluster clients find their node.
OTHER_ROWS |= {b"spublish", b"ssubscribe", b"sunsubscribe"}


def compare_command_tables(connect):
    """The number of fields, name, arity, flags and keys of each command that both have, and the fields of CLIENT LIST."""
    servers = connect(2)
    ours, theirs = (
        {row[1].split()[1]: [*row[:3], [flag for flag in row[3][1:] if flag not in OTHER_FLAGS], *row[4:7]] for row in rows[1:]}
        for rows in (server.raw(b"COMMAND") for server in servers)
    )
    for name in sorted(ours.keys() & theirs.keys() - OTHER_ROWS):
        yield f"COMMAND INFO {name.decode()}", ours[name], theirs[name], ours[name] == theirs[name]
    # Redis counts idle time by whole seconds of its clock, so 1 can be a moment.
    ours, theirs = (re.findall(rb"(cmd=\S+|idle=(?=[01] )|\b(?!idle)[a-z-]+=)", server.raw(b"CLIENT", b"INFO")) for server in servers)
    # The installed Redis may be older than these fields.
    absent = {b"watch=", b"lib-name=", b"lib-ver="} - set(theirs)
    yield "CLIENT INFO", ours, theirs, absent <= set(ours) and [field for field in ours if field not in absent] == theirs


def compare_restored_libraries(connect):
    """Each server restores the function library that the other has dumped."""
    servers = connect(2)
    for server in servers:
        server.raw(b"FUNCTION", b"LOAD", b"#!lua name=moved\nredis.register_function('moved', function() end) --" + b"long" * 50)
    payloads = [server.raw(b"FUNCTION", b"DUMP").split(b"\r\n", 1)[1][:-2] for server in reversed(servers)]
    for policy in b"APPEND", b"REPLACE", b"FLUSH":
        ours, theirs = (
            [server.raw(b"FUNCTION", b"RESTORE", payload, policy), server.raw(b"FUNCTION", b"LIST", b"WITHCODE")]
            for server, payload in zip(servers, payloads, strict=True)
        )
        yield f"FUNCTION RESTORE {policy.decode()}", ours, theirs, ours == theirs


def assert_no_differences(comparisons, at_least):
    comparisons = list(comparisons)
    differences = [f"{what}: {ours} instead of {theirs}" for what, ours, theirs, is_alike in comparisons if not is_alike]
    assert not differences, "\n".join(differences)
    assert len(comparisons) >= at_least


@pytest.mark.parametrize("version", [2, 3], ids=["resp2", "resp3"])
def test_replies_and_notifications_match_redis(connect, version):
    assert_no_differences(compare_conversations(connect, version), at_least=500)


def test_function_dumps_move_between_gyre_and_redis(connect):
    assert_no_differences(compare_restored_libraries(connect), at_least=3)


def test_command_table_matches_redis(connect):
    assert_no_differences(compare_command_tables(connect), at_least=150)
