"""`ACL` commands have the effect that they have in Redis, also when a cluster client sends them to every node."""

import functools
import hashlib
import os
import random

import pytest
from harness import SECRET, Error, is_error, together, until

LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"


def accepted(node, user, passwords):
    return [password for password in passwords if node.client()("AUTH", user, password) == "OK"]


def test_a_repeated_password_does_not_replace_another(cluster):
    (node,) = cluster(1, partitions=8)
    client = node.client()
    # `gyre user` chooses another salt than `ACL SETUSER`.
    node.add_user("app", secret="old")
    for password in [">new", ">new", ">old"]:
        assert client("ACL", "SETUSER", "app", password) == "OK"
        assert accepted(node, "app", ["old", "new"]) == ["old", "new"]
    assert "replaced the oldest password" not in node.log()
    assert client("ACL", "SETUSER", "app", ">third") == "OK"
    assert accepted(node, "app", ["old", "new", "third"]) == ["new", "third"]
    until(lambda: "replaced the oldest password" in node.log(), "the node warns")
    assert client("ACL", "SETUSER", "app", ">new", ">fourth") == "OK"
    assert accepted(node, "app", ["new", "third", "fourth"]) == ["new", "fourth"]
    assert "oldest secret of app was replaced" in node.gyre("user", "secret", "app").output


@pytest.mark.parametrize("is_concurrent", [pytest.param(False, marks=pytest.mark.long), True])
def test_commands_can_be_sent_to_every_node(cluster, is_concurrent):
    nodes = cluster(3, partitions=8, resp_cluster="redirect")
    clients = [node.client() for node in nodes]

    def broadcast(*words):
        calls = [functools.partial(client, *words) for client in clients]
        return together(*calls) if is_concurrent else [call() for call in calls]

    def set_user(line, passwords):
        assert broadcast("ACL", "SETUSER", "app", *line.split()) == ["OK"] * 3, line
        for client in clients:
            until(lambda client=client: len(client("ACL", "GETUSER", "app")[3]) == len(passwords), f"{line} has spread")
        until(lambda: accepted(nodes[2], "app", passwords) == passwords, f"{passwords} are accepted after {line}", seconds=20)

    digest = hashlib.sha256(b"hashed").hexdigest()
    set_user("on >old ~app:* +@all", ["old"])
    set_user(">new -@dangerous", ["old", "new"])
    set_user(">third", ["new", "third"])
    set_user(f"#{digest} <new", ["third", "hashed"])
    set_user(f"!{digest}", ["third"])
    set_user("reset on >last ~* +get", ["last"])
    assert all(is_error(reply, "ERR") for reply in broadcast("ACL", "SETUSER", "app", "<mistyped"))
    assert broadcast("ACL", "DELUSER", "app", "app", "nobody") == [1] * 3
    assert broadcast("ACL", "DELUSER", "app") == [0] * 3

    assert broadcast("FUNCTION", "LOAD", LIBRARY) == ["lib"] * 3
    dump = clients[0].raw("FUNCTION", "DUMP").split(b"\r\n", 1)[1][:-2]
    assert len(set(broadcast("SCRIPT", "LOAD", "return 1"))) == 1
    for words in [
        ["FUNCTION", "DELETE", "lib"],
        ["FUNCTION", "RESTORE", dump],
        ["FUNCTION", "FLUSH"],
        ["SCRIPT", "FLUSH"],
        ["CONFIG", "SET", "notify-keyspace-events", "gxKE"],
        ["CONFIG", "SET", "slowlog-max-len", 10],
        ["CONFIG", "RESETSTAT"],
        ["SLOWLOG", "RESET"],
        ["FLUSHDB"],
        ["FLUSHALL"],
    ]:
        assert broadcast(*words) == ["OK"] * 3, words


def test_the_default_user_is_refused_while_it_would_protect_nothing(cluster):
    (node,) = cluster(1, partitions=8)
    for modifier in [f">{SECRET}", "off", "-@all"]:
        assert "gyre auth on" in node.client()("ACL", "SETUSER", "default", modifier)
    assert node.client()("ACL", "USERS") == []
    node.require_login()
    assert node.client("ops")("ACL", "SETUSER", "default", "on", f">{SECRET}", "~*", "+@all") == "OK"
    assert node.client()("AUTH", SECRET) == "OK"
    assert node.is_healthy(1)
    node.gyre("auth", "off", admin=True)
    status = node.gyre("status", "--check", code=None)
    assert status.code != 0 and "the user 'default' protects nothing" in status.output
    assert node.client()("ACL", "DELUSER", "default") == 1
    assert node.is_healthy(1)


def test_adding_a_user_needs_a_majority(cluster):
    first, second = nodes = cluster(2, partitions=8)
    first.add_user("known", "read:carts")
    second.stop()
    until(lambda: not first.is_healthy(2) and "down" in first.gyre("status", code=None, admin=True).output, "the stop is noticed")
    assert "more than half of the nodes" in first.gyre("user", "add", "new", admin=True, code=2).stderr
    first.gyre("user", "revoke", "known", "read:carts", admin=True)
    nodes.start()
    first.gyre("user", "add", "new")


MODIFIERS = """
    reset ~* ~a %R~a %W~a resetkeys &* &a resetchannels +@all -@all +@read -@read +@write -@write +get -get +set -set +publish
    +config|get -config|set +client -client +client|id +eval +keys +ping
"""
CATEGORIES = "admin blocking connection dangerous fast hash keyspace pubsub scripting slow stream string transaction"
# The categories or keys of these commands differ among the versions of Redis.
VARYING = {"cluster|myshardid", "client|setinfo", "client|no-touch", "waitaof"}


def sample_commands(gyre, redis):
    """One call of each command that both servers know. Every argument is `a`, or 1 where it counts keys."""
    commands = []
    for name in sorted(set(gyre("COMMAND", "LIST")) & set(redis("COMMAND", "LIST")) - VARYING):
        description = redis("COMMAND", "INFO", name)[0]
        if description[9] or name.endswith("|help"):
            continue
        words = name.split("|")
        words += ["a"] * (abs(description[1]) - len(words))
        for specification in description[8]:
            if specification[-1][1] == "keynum":
                words[specification[-3][3][1]] = "1"
        commands.append(words)
    return commands


@pytest.mark.parametrize("count", [30, pytest.param(1000, marks=pytest.mark.long)])
def test_rules_allow_no_more_than_in_redis(cluster, count):
    """REDIS_SERVER names the Redis or Valkey program, if it is not redis-server."""
    (node,) = cluster(1, partitions=8)
    gyre = node.client()
    redis = cluster.redis(binary=os.environ.get("REDIS_SERVER", "redis-server")).client()
    commands = sample_commands(gyre, redis)
    assert len(commands) > 250
    modifiers = MODIFIERS.split() * 2 + [sign + "@" + category for category in CATEGORIES.split() for sign in "+-"]
    generator = random.Random(count)
    histories = [["~* -@all +@read"], ["~* +@all -@dangerous -@blocking"], ["~* +@keyspace"], [""], ["~* +@all", "reset", "+@pubsub"]]
    histories += [[" ".join(generator.choices(modifiers, k=4)) for _ in range(generator.randint(1, 3))] for _ in range(count)]
    excess = {}
    for history in histories:
        for line in history:
            words = ["ACL", "SETUSER", "user", "on", *line.split()]
            if not isinstance(redis(*words), Error):
                assert gyre(*words) == "OK", history
        checks = [["ACL", "DRYRUN", "user", *command] for command in commands]
        for command, ours, theirs in zip(commands, gyre.pipeline(checks), redis.pipeline(checks), strict=True):
            if ours == "OK" != theirs:
                excess.setdefault(" ".join(command), history)
        assert gyre("ACL", "DELUSER", "user") == redis("ACL", "DELUSER", "user")
    assert excess == {}
