"""The guarantees of counters, transactions and scripts, on four nodes, so that the node that is asked is not always an owner."""

import hashlib
import socket
import struct
import time

import pytest
from harness import Error, is_error, together, until

SET_ALL = "for i=1,tonumber(ARGV[2]) do redis.call('set',ARGV[1]..i,i) end"


@pytest.fixture(scope="module")
def shared_nodes(module_cluster):
    return module_cluster(4)


def test_watch_protects_a_transaction_with_any_command(nodes):
    others = [
        ["PUBLISH", "c", "x"], ["MSET", "w:a", 1, "w:b", 2], ["MGET", "w:a", "w:b"], ["TIME"], ["DEL", "w:a", "w:b"], ["INFO", "server"],
        ["EVAL", "return redis.call('INCR', KEYS[1])", 1, "w:c"], ["RENAME", "w:a", "w:b"], ["EXISTS", "w:a", "w:b"], ["SELECT", 0],
    ]  # fmt: skip
    for other in others:
        key = f"watched:{other[0]}"

        def add(node, key=key, other=other):
            client, done = node.client(), 0
            for _ in range(25):
                assert client("WATCH", key) == "OK"
                reply = client.multi(["SET", key, int(client("GET", key) or 0) + 1], other)
                assert reply is None or reply[0] == "OK" and len(reply) == 2, reply
                done += reply is not None
            return done

        done = sum(together(*(lambda node=node: add(node) for node in nodes)))
        assert done > 0 and nodes[0].client()("GET", key) == str(done), (other, done, nodes[0].client()("GET", key))


def test_commands_that_cannot_be_isolated_are_refused(nodes):
    client = nodes[0].client()
    for other in (["FLUSHDB"], ["GYRE.PUT", "redis", "iso", 2]):
        assert is_error(client.multi(["SET", "iso", 1], other), "EXECABORT"), other
        client("WATCH", "iso")
        assert is_error(client.multi(other), "EXECABORT"), other
    assert is_error(client("WATCH", "k" * 5_000), "ERR a key must be")
    assert client.multi(["SET", "iso", 1]) is None, "a refused WATCH protects nothing"
    assert client.pipeline([["WATCH", "iso"], ["SET", "iso", 0]]) == ["OK", "OK"]
    assert client.multi(["SELECT", 1], ["SET", "iso", 1]) is None
    assert client("GET", "iso") == "0", "an aborted EXEC selects no database"


def test_push_is_visible_only_after_earlier_writes(nodes):
    script = "redis.call('HSET', KEYS[1], 'data', ARGV[1]) redis.call('LPUSH', KEYS[2], KEYS[1])"
    data = "x" * 20_000

    def watched(client, job):
        client("WATCH", job)
        return client.multi(["HSET", job, "data", data], ["LPUSH", "queue", job])

    ways = [
        lambda client, job: client.multi(["HSET", job, "data", data], ["LPUSH", "queue", job]),
        lambda client, job: client("EVAL", script, 2, job, "queue", data),
        watched,
    ]

    def produce():
        client = nodes[0].client()
        for number in range(150):
            assert not isinstance(ways[number % 3](client, f"job:{number}"), Error)

    def work():
        client = nodes[1].client()
        return [job for _, job in (client("BRPOP", "queue", 30) for _ in range(150)) if not client("EXISTS", job)]

    missing = together(produce, work)[1]
    assert not missing, f"{len(missing)} jobs were in the queue before their hashes"


def test_message_is_delivered_only_after_earlier_writes(nodes):
    listener, reader, client = nodes[1].client(), nodes[1].client(), nodes[0].client()
    listener("SUBSCRIBE", "results")
    for number in range(100):
        commands = [["SET", f"result:{number}", "v"], ["PUBLISH", "results", f"result:{number}"]]
        commands = [commands, [["MULTI"], *commands, ["EXEC"]], [["MULTI"], ["INCR", "n"], *commands, ["EXEC"]]][number % 3]
        client.send(commands)
        assert reader("GET", listener.reply()[2]) == "v", commands
        for _ in commands:
            client.reply()


def test_exec_completes_after_its_client_disconnects(nodes):
    client = nodes[0].client()
    client.send([["MULTI"], *(["RPUSH", f"chain:{number}", "x"] for number in range(200)), ["EXEC"]])
    reader = nodes[1].client()
    until(lambda: reader("EXISTS", "chain:0"), "the EXEC has begun")
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.close()
    until(lambda: reader("EXISTS", "chain:199"), "the EXEC has ended", 20)


def test_script_can_use_thousands_of_keys(nodes):
    client = nodes[0].client()
    keys = [f"many:{number}" for number in range(1, 4097)]
    assert client("EVAL", SET_ALL, 0, "many:", 4096) is None
    assert client("EVAL", "for _,k in ipairs(KEYS) do redis.call('incr',k) end", 4096, *keys) is None
    assert nodes[1].client()("MGET", *keys) == [str(number + 1) for number in range(1, 4097)]
    assert client("WATCH", *keys) == "OK"
    assert client.multi(["DEL", *keys]) == [4096]
    assert client("SADD", keys[-1], "m") == 1 and client("SUNIONSTORE", "union", *keys) == 1


def test_script_that_exceeds_a_limit_has_no_effect(nodes):
    client = nodes[0].client()
    for rest in [
        "pcall(redis.call, 'set', string.rep('k', 5000), 1)", "redis.pcall('get', '')", "redis.pcall('setrange', 'long', 40000000, 'x')",
        "redis.call('setbit', 'long', 2^28, 1)", "redis.call('swapdb', 0, 1)",
        "coroutine.resume(coroutine.create(function() redis.call('get', '') end))",
    ]:  # fmt: skip
        reply = client("EVAL", f"redis.call('set', 'before', 1) {rest} redis.call('set', 'behind', 1)", 0)
        assert isinstance(reply, Error) and client("EXISTS", "before", "behind") == 0, (rest, reply)
    assert client("EVAL", "redis.call('set', 'before', 1) return redis.pcall('nope')['err'] ~= nil", 0) == 1, "a probe is no limit"
    assert is_error(client("EVAL", "redis.call('set', 'kept', 'x') redis.call('incr', 'kept')", 0), "ERR value is not")
    assert client("GET", "kept") == "x", "after an error that Redis has too, earlier writes stay"


def test_script_is_known_on_all_nodes_once_sent(nodes):
    clients = [node.client() for node in nodes]
    for number in range(40):
        script = f"return {number}"
        digest = hashlib.sha1(script.encode()).hexdigest()
        first = ["EVAL", script, 1, "s:a"] if number % 2 else ["SCRIPT", "LOAD", script]
        assert clients[0].pipeline([["GET", "s:a"], first, ["EVALSHA", digest, 1, "s:b"]])[2] == number
        assert [client("EVALSHA", digest, 0) for client in clients] == [number] * 4
    loaded = hashlib.sha1(b"return 77").hexdigest()
    assert clients[0].multi(["SCRIPT", "LOAD", "return 77"], ["EVALSHA", loaded, 0]) == [loaded, 77]
    assert clients[1]("SCRIPT", "FLUSH") == "OK"
    assert [client("SCRIPT", "EXISTS", digest) for client in clients] == [[0]] * 4
    assert all(is_error(client("EVALSHA", digest, 0), "NOSCRIPT") for client in clients)
    assert clients[2]("EVAL", script, 0) == number
    assert [client("EVALSHA", digest, 0) for client in clients] == [number] * 4


def test_script_keeps_its_place_in_a_pipeline(nodes):
    client = nodes[0].client()
    for key in (f"place:{number}" for number in range(10)):
        commands = [["EVAL", "redis.call('set', ARGV[1], 'old')", 1, "named", key], ["GET", key], ["SET", key, "new"]]
        assert client.pipeline(commands)[1] == "old" and client("GET", key) == "new"
    digest = hashlib.sha1(b"return 80").hexdigest()
    assert client.pipeline([["SCRIPT", "FLUSH"], ["EVAL", "return 80", 0]]) == ["OK", 80]
    assert nodes[1].client()("EVALSHA", digest, 0) == 80


def test_stale_node_loses_no_increment(nodes):
    keys = [f"counter:{number}" for number in range(200)]
    deleted = keys[::2]
    client = nodes[0].client()
    assert client.pipeline([["INCRBY", key, 100] for key in keys]) == [100] * 200
    nodes[2].stop()
    assert client.pipeline([["INCRBY", key, 50] for key in keys]) == [150] * 200
    assert client.pipeline([["DEL", key] for key in deleted]) == [1] * 100
    nodes[2].start()
    behind = nodes[2].client()
    until(lambda: behind("SET", "ready", 1) == "OK", "the node serves")
    wanted = [1 if key in deleted else 151 for key in keys]
    assert behind.pipeline([["INCR", key] for key in keys]) == wanted
    wrong = [(key, value) for key, value, right in zip(keys, client("MGET", *keys), wanted, strict=True) if value != str(right)]
    assert not wrong, (len(wrong), wrong[:3])
    nodes.wait_until_healthy()


def test_http_and_cli_follow_the_rules_of_redis_commands(nodes):
    client, listener, most = nodes[0].client(), nodes[1].client(), 2**63 - 1

    def gyre(*words):
        return nodes[2].gyre(*words, "--bucket=redis", "--timeout=10s", code=None).code

    def http(method, path, body=None):
        return nodes[3].http(method, f"{path}?timeout=10000", body, {"Content-Type": "application/json"}).status

    client.pipeline([["SET", "o:ttl", 5, "EX", 1000], ["SET", "o:top", most], ["MSET", "o:a", 1, "o:b", 1]])
    counter = "/types/counters/buckets/redis/datatypes/"
    assert (gyre("incr", "o:ttl"), http("POST", counter + "o:ttl", "1")) == (0, 204)
    assert client("GET", "o:ttl") == "7" and 900 < client("TTL", "o:ttl") <= 1001
    assert (gyre("incr", "o:top"), http("POST", counter + "o:top", "1")) == (64, 400)
    assert client("GET", "o:top") == str(most)
    listener("SUBSCRIBE", "__keyevent@0__:del")
    until(lambda: all(node.client()("PUBSUB", "NUMSUB", "__keyevent@0__:del")[1] == 1 for node in nodes), "all count the subscriber")
    assert (gyre("delete", "o:a"), http("DELETE", "/buckets/redis/keys/o:b")) == (0, 204)
    assert sorted(listener.reply()[2] for _ in range(2)) == ["o:a", "o:b"]
    assert client("EVAL", "return redis.call('PUBLISH', ARGV[1], 'end')", 0, "__keyevent@0__:del") == 1
    assert listener.reply()[2] == "end"
    listener.close()


def test_isolated_node_does_not_answer_from_its_own_copy(nodes):
    keys = [f"absent:{number}" for number in range(12)]
    with nodes[0].paused(), nodes[1].paused(), nodes[3].paused():
        # An isolated node closes the connections that it has at that moment.
        until(lambda: nodes[2].http("GET", "/readyz").status == 503, "the node is isolated")
        client = nodes[2].client()

        # Once the node considers its peers dead, it refuses requests without waiting for a timeout. That is what the bound detects.
        def is_alone():
            began = time.monotonic()
            replies = client.pipeline([["SET", f"alone:{key}", 1, "NX"] for key in keys])
            return all(is_error(reply, "UNAVAILABLE") for reply in replies) and time.monotonic() - began < 0.5

        until(is_alone, "the others are dead")
        for words in (["GET"], ["DEL"], ["SREM", "m"], ["EXPIRE", 5], ["RPOP"], ["GETDEL"], ["SET", "v", "XX"]):
            for reply in client.pipeline([[words[0], key, *words[1:]] for key in keys]):
                assert is_error(reply, "UNAVAILABLE"), (words, reply)
        for key in keys:
            assert is_error(client("EVAL", "return redis.call('get', KEYS[1])", 1, key), "UNAVAILABLE")
    nodes.wait_until_healthy()
