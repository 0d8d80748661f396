"""With `--resp-cluster redirect`, nodes reply as Redis Cluster does, and clients follow a rolling restart without errors."""

import collections
import contextlib
import json
import os
import re
import signal
import subprocess
import threading
from pathlib import Path

import pytest
import redis
from cluster_clients import KEYS, agreed_map, assert_each_key_once, check_commands, glide_scan, import_glide, redis_py, tool, valkey_glide
from harness import gyre, is_error, until
from redis.crc import key_slot

# `{a}` and `{b}` have the slots 15495 and 3300, in different halves.
CONVERSATION = """
GET {a} | SET {a} 1 | SET {b} 1 | MGET {b} {b}2 | MSET {a} 1 {a}2 2 | MSET {b} 1 {b}2 2 | MGET {b} f | DEL {b} {a} | WATCH {a}
EVAL return(1) 1 {a} | EVAL return(1) 1 {b} | EVAL return(1) 2 {b} f | EVAL return(1) 0 | BLPOP {a} 0 | XREAD STREAMS {a} 0
MULTI | INCR {b} | INCR {a} | EXEC | GET {b} | MULTI | INCR {b} | INCR f | EXEC | GET {b} | MULTI | INCR {b} | INCR {b}2 | EXEC
KEYS {b}2 | KEYS {a}* | PUBLISH {a} hello | READONLY | GET {a} | PING
DBSIZE | CLUSTER COUNTKEYSINSLOT 3300 | CLUSTER COUNTKEYSINSLOT 15495 | CLUSTER COUNTKEYSINSLOT 16384 | DEL {b}2 | RANDOMKEY
CLUSTER GETKEYSINSLOT 3300 5 | CLUSTER GETKEYSINSLOT 3300 0 | CLUSTER GETKEYSINSLOT 15495 5 | CLUSTER GETKEYSINSLOT 3300 -1
"""


def node_of(nodes, key):
    port = next(port for first, last, port in agreed_map(nodes) if first <= key_slot(key.encode()) <= last)
    return next(node for node in nodes if node.ports["resp"] == port)


def converse(client, other_port):
    commands = [command.split() for command in re.split(r"[|\n]", CONVERSATION.strip())]
    return [(command, str(client(*command)).replace(f":{other_port}", ":other")) for command in commands]


def test_replies_are_those_of_redis_cluster(cluster):
    """REDIS_CLUSTER_SERVER selects another server, such as valkey-server."""
    binary = os.environ.get("REDIS_CLUSTER_SERVER", "redis-server")
    bus_ports = [cluster.port(), cluster.port()]
    first, second = (cluster.redis("--cluster-enabled", "yes", "--cluster-port", port, binary=binary) for port in bus_ports)
    assert first.client()("CLUSTER", "ADDSLOTSRANGE", 0, 8191) == "OK"
    assert second.client()("CLUSTER", "ADDSLOTSRANGE", 8192, 16383) == "OK"
    assert first.client()("CLUSTER", "MEET", "127.0.0.1", second.port, bus_ports[1]) == "OK"
    nodes = cluster(2, partitions=16, resp_cluster="redirect")
    assert [(first, last) for first, last, _ in agreed_map(nodes)] == [(0, 8191), (8192, 16383)]
    until(lambda: "cluster_state:ok" in first.client()("CLUSTER", "INFO"), "the Redis cluster has formed")
    assert node_of(nodes, "a").client()("SET", "{a}other", 1) == "OK"
    replies = converse(node_of(nodes, "b").client(), node_of(nodes, "a").ports["resp"])
    assert replies == converse(first.client(), second.port)


@contextlib.contextmanager
def phpredis(nodes):
    seeds = [f"{node.host}:{node.ports['resp']}" for node in nodes]
    command = ["php", Path(__file__).with_name("failover") / "cluster.php", *seeds]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

        def call(*words):
            print(*words, file=process.stdin, flush=True)
            return json.loads(process.stdout.readline())

        yield call


class Counters:
    """Increments the keys in turn on another thread, and checks each reply."""

    def __init__(self, increment, prefix):
        self.increment = increment
        self.keys = [f"{prefix}{key}" for key in KEYS[:40]]
        self.rounds = 0
        self.errors = []
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def run(self):
        while not self.stopped.wait(0.02):
            for key in self.keys:
                try:
                    reply = self.increment(key)
                except (redis.RedisError, redis.exceptions.RedisClusterException, import_glide().GlideError, ValueError) as error:
                    reply = error
                if reply != self.rounds + 1:
                    self.errors.append((key, reply))
                    return
            self.rounds += 1

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stopped.set()
        self.thread.join()

    def await_round(self):
        wanted = self.rounds + 2
        until(lambda: self.rounds >= wanted or self.errors, "the client has used every key")
        assert not self.errors


def increments_at(node):
    found = re.search(r"cmdstat_incr(?:by)?:calls=(\d+)", node.client()("INFO", "commandstats"))
    return int(found[1]) if found else 0


@pytest.mark.parametrize("restarts", [1, pytest.param(5, marks=pytest.mark.long)])
def test_clients_with_default_settings_follow_a_rolling_restart_and_a_leave(cluster, restarts):
    nodes = cluster(5, partitions=16, resp_cluster="redirect")
    assert len(agreed_map(nodes)) == 5
    with contextlib.ExitStack() as stack:
        python = stack.enter_context(redis.RedisCluster(nodes[0].host, nodes[0].ports["resp"], protocol=2))
        valkey = stack.enter_context(valkey_glide(nodes[0]))
        php = stack.enter_context(phpredis(nodes))
        clients = {"redis-py": python.incr, "glide": valkey.incr, "php": lambda key: php("incr", key)}
        counters = [stack.enter_context(Counters(increment, name)) for name, increment in clients.items()]
        for counter in counters:
            counter.await_round()
        for node in nodes[:restarts]:
            node.restart()
            nodes.wait_until_healthy()
            agreed_map(nodes)
            for counter in counters:
                counter.await_round()
            assert increments_at(node) > 0
        nodes[1].gyre("leave", nodes[0].name)
        assert nodes[0].wait_for_exit() == 0
        for counter in counters:
            counter.await_round()


def test_each_key_is_listed_counted_and_announced_once(cluster):
    nodes = cluster(3, partitions=16, resp_cluster="redirect")
    agreed_map(nodes)
    with redis_py(nodes[0]) as python, valkey_glide(nodes[0]) as valkey, phpredis(nodes) as php:
        check_commands(python, valkey)
        assert valkey.mset(dict.fromkeys(KEYS, "1")) == "OK"
        assert_each_key_once(python)
        assert glide_scan(valkey) == sorted(php("keys", "*")) == KEYS
        report = tool("redis-cli", nodes[0], "--cluster", "check", f"{nodes[0].host}:{nodes[0].ports['resp']}")
        assert f"{len(KEYS)} keys in 3 " in report
        assert "All 16384 slots covered" in report
        for node in nodes:
            client = node.client()
            assert client("EVAL", "return redis.call('DBSIZE')", 0) == client("DBSIZE") == len(client("KEYS", "*"))

        def keyspace_total():
            infos = python.info("keyspace", target_nodes=python.PRIMARIES).values()
            return sum(info["db0"]["keys"] for info in infos if info)

        until(lambda: keyspace_total() == len(KEYS), "INFO keyspace adds up")
        assert python.set("{tag}:1", 1)
        assert php("keys", "{tag}:*") == ["{tag}:1"]

        subscribers = {node: node.client() for node in nodes}
        standalone = nodes[0].client()
        assert standalone("GYRE.STANDALONE") == "OK"
        for subscriber in [*subscribers.values(), standalone]:
            assert subscriber("SUBSCRIBE", "__keyevent@0__:expired")[0] == "subscribe"
        expiring = KEYS[:10]
        for key in expiring:
            python.pexpire(key, 1000)
        assert sorted(standalone.reply()[2] for _ in expiring) == expiring
        expected = collections.defaultdict(list)
        for key in expiring:
            expected[node_of(nodes, key)].append(key)
        for node, subscriber in subscribers.items():
            assert sorted(subscriber.reply()[2] for _ in expected[node]) == expected[node]
            assert subscriber("PING") == ["pong", ""]


def test_flushes_and_subscriber_counts_are_those_of_one_node(cluster):
    nodes = cluster(4, partitions=16, resp_cluster="redirect")
    agreed_map(nodes)
    clients = [node.client() for node in nodes]
    with redis_py(nodes[0]) as python:
        for key in KEYS[:60]:
            python.sadd(key, "member")
        sizes = [client("DBSIZE") for client in clients]
        assert all(sizes) and clients[0]("FLUSHALL") == "OK"
        assert [client("DBSIZE") for client in clients] == [0, *sizes[1:]]
        assert python.flushall() and python.keys(target_nodes=python.PRIMARIES) == []

    subscriber = nodes[0].client()
    assert subscriber("SUBSCRIBE", "news")[0] == "subscribe"
    for words in ["PUBLISH", "news", "hello"], ["EVAL", "return redis.call('PUBLISH', 'news', 'hello')", 0]:
        assert [client(*words) for client in clients] == [1, 0, 0, 0]


def test_the_mode_without_redirections_is_refused(tmp_path):
    result = gyre("serve", "--check", "--name", "n1", "--data", tmp_path, "--resp", "127.0.0.1:0", "--resp-cluster", "on", code=64)
    assert "--resp-cluster must be redirect (with hash tags" in result.stderr


def test_a_stopping_node_redirects_blocked_and_new_clients(cluster):
    nodes = cluster(3, partitions=16, resp_cluster="redirect")
    node = node_of(nodes, "jobs")
    worker = node.client()
    worker.send([["BLPOP", "jobs", 0]])
    until(lambda: "blocked_clients:1" in node.client()("INFO", "clients"), "the client waits")
    node.send_signal(signal.SIGTERM)
    assert is_error(worker.reply(), "MOVED")
    assert is_error(node.client()("GET", "jobs"), "MOVED")
    assert node.http("GET", "/readyz").status == 503
    assert node.wait_for_exit() == 0
