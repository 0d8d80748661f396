"""Redis Cluster clients, and the checks that several tests share."""

import contextlib
import importlib
import subprocess
import sys
from pathlib import Path

import pytest
import redis
from harness import is_error, until
from redis.backoff import ConstantBackoff
from redis.retry import Retry

KEYS = sorted(f"key{number}" for number in range(200))
LIBRARY = "#!lua name=shop\nredis.register_function('echo', function(keys, args) return args[1] end)"


def import_glide():
    """valkey-glide has its own directory, because it needs a protobuf package that conflicts with that of Riak's client."""
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(Path(sys.prefix, "glide"))
        return importlib.import_module("glide_sync")


def slot_ports(node, **options):
    """The port of each range of slots in the map of a node, or an empty list if it has no map."""
    with node.client(**options) as client:
        reply = client("CLUSTER", "SLOTS")
    return [] if is_error(reply) else [(first, last, owner[1]) for first, last, owner in reply]


def agreed_map(nodes, **options):
    """Waits until the running nodes give the same map, in which exactly they have slots."""

    def agreed():
        first, *others = (slot_ports(node, **options) for node in nodes.running)
        ports = {node.ports["resp"] for node in nodes.running}
        return {port for _, _, port in first} == ports and all(other == first for other in others) and first

    return until(agreed, "all nodes give the same slot map")


def redis_py(node, **options):
    retry = Retry(ConstantBackoff(0.1), 50)
    return redis.RedisCluster(node.host, node.ports["resp"], decode_responses=True, socket_timeout=20, retry=retry, **options)


def valkey_glide(node, **options):
    glide = import_glide()
    addresses = [glide.NodeAddress(node.host, node.ports["resp"])]
    options.setdefault("advanced_config", glide.AdvancedGlideClusterClientConfiguration(connection_timeout=20_000))
    configuration = glide.GlideClusterClientConfiguration(addresses, request_timeout=20_000, **options)
    return contextlib.closing(glide.GlideClusterClient.create(configuration))


def glide_scan(client, match=None, cursor=None):
    cursor = cursor or import_glide().ClusterScanCursor()
    found = []
    while not cursor.is_finished():
        cursor, keys = client.scan(cursor, match=match, count=50)
        found += [key.decode() for key in keys]
    return sorted(found)


def assert_each_key_once(python):
    assert python.dbsize(target_nodes=python.PRIMARIES) == len(KEYS)
    assert sorted(python.keys(target_nodes=python.PRIMARIES)) == KEYS
    assert sorted(python.scan_iter(count=50)) == KEYS


def tool(name, node, *words):
    command = [name, "-h", node.host, "-p", str(node.ports["resp"]), *words]
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout


def check_commands(python, valkey):
    """Commands that a cluster client splits, sends to every node, or routes by the reply of COMMAND."""
    assert python.evalsha(python.script_load("return redis.call('INCR', KEYS[1])"), 1, "count") == 1
    assert set(python.function_load(LIBRARY).values()) == {"shop"}
    assert valkey.fcall("echo", ["key"], ["hello"]) == b"hello"
    with pytest.raises(redis.ResponseError, match="already exists"):
        python.function_load(LIBRARY + " -- changed")
    assert valkey.function_restore(valkey.function_dump()) == "OK"
    assert valkey.function_delete("shop") == "OK"
    assert python.xgroup_create("stream", "group", mkstream=True)
    entry = python.xadd("stream", {"a": "1"})
    assert entry in str(python.xreadgroup("group", "reader", {"stream": ">"}))
    with python.pipeline(transaction=True) as transaction:
        assert transaction.incr("{a}1").incr("{a}2").execute() == [1, 1]
    assert sorted(python.scan_iter(match="{a}*")) == ["{a}1", "{a}2"]
    assert sorted(python.keys("{a}*", target_nodes=python.get_node_from_key("a"))) == ["{a}1", "{a}2"]
    assert valkey.wait(1, 0) == 1
    assert valkey.random_key()
    with contextlib.closing(python.pubsub()) as subscriber:
        subscriber.ssubscribe("news")
        until(subscriber.get_sharded_message, "the subscription is confirmed")
        assert valkey.pubsub_shardnumsub(["news"]) == {b"news": 1}
        assert valkey.publish("hello", "news", sharded=True) == 1
        assert until(subscriber.get_sharded_message, "the message arrives")["data"] == "hello"
    assert valkey.flushall() == "OK"
    assert valkey.dbsize() == 0
