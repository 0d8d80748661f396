"""What INFO, LATENCY and CLIENT report about a node."""

import re

import pytest
from harness import is_error, until


@pytest.fixture(scope="module")
def shared_nodes(module_cluster):
    """A single node answers GET by a shortcut, which must be counted too."""
    return module_cluster(1, partitions=8)


def counts(client):
    """The lines of the statistics, without the durations."""
    text = client("INFO", "commandstats", "errorstats")
    return sorted(re.sub(r"usec=\d+,usec_per_call=\d+\.\d\d,", "", line) for line in text.split() if ":" in line)


def test_command_statistics_match_redis(nodes, redis_server):
    clients = [nodes[0].client(), redis_server.client()]
    commands = """CONFIG RESETSTAT|SET a 1|GET a|GET a|GET|NOPE|LPUSH a x|SELECT 99|CLIENT ID|PUBLISH c m|BLPOP q 0.01|DBSIZE|ACL WHOAMI|\
MULTI|INCR a|LPUSH a x|SELECT 0|EXEC|MULTI|GET a|NOPE|EXEC|WATCH a|SET a 2|MULTI|DEL a|EXEC|OBJECT ENCODING a|MSET a 1 b 2"""
    for client in clients:
        for command in commands.split("|"):
            client(*command.split())
        client("EVAL", "redis.call('incr', KEYS[1]) return redis.call('get', KEYS[1])", 1, "a")
        client("EVAL", "return redis.call('lpush', KEYS[1], 1)", 1, "a")
        client("EVAL", "return redis.error_reply('OWN error')", 0)
    ours, theirs = map(counts, clients)
    assert ours == theirs
    assert len(ours) > 20


def test_statistics_are_shown_on_request_and_can_be_reset(nodes):
    client = nodes[0].client()
    assert client("SET", "k", "v") == "OK"
    assert re.search(r"latency_percentiles_usec_set:p50=[1-9]\d*\.000,p99=", client("INFO", "all"))
    assert "cmdstat_" not in client("INFO") and "# Errorstats" in client("INFO")
    assert client("LATENCY", "HISTOGRAM", "set")[0] == "set"
    assert client("CONFIG", "RESETSTAT") == "OK"
    assert client("LATENCY", "HISTOGRAM", "set") == []
    assert "total_connections_received:0\r\n" in client("INFO", "stats")


def test_the_version_is_the_same_everywhere(nodes):
    client = nodes[0].client()
    assert "redis_version:7.4.0\r\n" in client("INFO", "server")
    assert client("HELLO", 3)["version"] == "7.4.0"
    assert client("EVAL", "return {redis.REDIS_VERSION, redis.REDIS_VERSION_NUM}", 0) == ["7.4.0", 0x070400]


def test_client_kill_filters(nodes):
    client = nodes[0].client()
    other = nodes[0].client()
    assert other("WATCH", "a", "b") == "OK"
    assert " watch=2 " in other("CLIENT", "INFO")
    assert "watching_clients:1\r\ntotal_watched_keys:2\r\n" in client("INFO", "clients")
    target = ["CLIENT", "KILL", "ID", other("CLIENT", "ID")]
    for excluded in ["MAXAGE", 1_000], ["TYPE", "pubsub"], ["LADDR", "127.0.0.1:1"]:
        assert client(*target, *excluded) == 0
    for invalid in ["MAXAGE", 0], ["USER", "unknown"], ["SKIPME", "maybe"]:
        assert is_error(client(*target, *invalid), "ERR")
    assert client("CLIENT", "KILL", "ID", client("CLIENT", "ID")) == 0
    until(lambda: client(*target, "MAXAGE", 1, "USER", "default", "TYPE", "normal") == 1, "the connection is one second old")
