"""Large pipelines, commands with very many arguments, and short commands with large results."""

import socket
from functools import partial

import pytest
import redis
from harness import encoded, is_error, served, together, until

MEMORY = 64 << 20
VALUE = b"x" * 100_000
TRANSPORTS = {
    "plain": {"io_threads": 0},
    "threads": {"io_threads": 1},
    "tls": {"io_threads": 0, "certificates": True},
    "tls-threads": {"io_threads": 1, "certificates": True},
}
LONG_TRANSPORTS = [pytest.param(name, marks=pytest.mark.long) for name in ("threads", "tls")]


@pytest.fixture(scope="module", params=["plain", "tls-threads", *LONG_TRANSPORTS])
def node(module_cluster, request):
    (node,) = module_cluster(1, prefix=request.param, durability="none", memory=MEMORY, **TRANSPORTS[request.param])
    assert node.client()("SET", "value", VALUE) == "OK"
    return node


def connect(node):
    """The small buffers keep the kernel from absorbing the pipeline."""
    client = node.client(decode=False)
    for option in socket.SO_SNDBUF, socket.SO_RCVBUF:
        client.socket.setsockopt(socket.SOL_SOCKET, option, 128 << 10)
    return client


def test_pipeline_is_received_before_any_reply_is_read(node):
    commands = [["GET", "value"], ["SET", "copy", VALUE], ["INCR", "rounds"]] * 180
    assert connect(node).pipeline(commands) == [reply for count in range(1, 181) for reply in (VALUE, "OK", count)]


def test_rest_of_an_oversized_pipeline_is_refused(node):
    client = connect(node)
    replies = client.pipeline([["ECHO", VALUE], ["INCR", "counter"]] * 800)
    done = next(place for place, reply in enumerate(replies) if is_error(reply))
    assert done > 2
    assert replies[:done] == [reply for count in range(1, 801) for reply in (VALUE, count)][:done]
    assert all(is_error(reply, "OVERLOADED the pipeline exceeds") for reply in replies[done:])
    assert client.file.read() == b""
    assert node.client()("GET", "counter") == str(done // 2)
    assert "exceeds its share of --memory" in node.log_path.read_text()


def test_redis_py_does_not_repeat_an_oversized_pipeline(cluster):
    (node,) = cluster(1, memory=MEMORY)
    pipeline = redis.Redis(node.host, node.ports["resp"], socket_timeout=60).pipeline(transaction=False).incr("once")
    for _ in range(1_000):
        pipeline.echo(VALUE)
    with pytest.raises(redis.ResponseError, match="OVERLOADED"):
        pipeline.execute()
    assert node.client()("GET", "once") == "1"


def test_backlog_leaves_memory_for_others_and_is_released(cluster):
    (node,) = cluster(1, memory=MEMORY)
    client = connect(node)
    client.send([["ECHO", VALUE]] * 200)
    until(lambda: node.metric("gyre_client_memory_bytes") > 10 << 20, "the backlog is counted")
    assert node.client(decode=False)("ECHO", VALUE * 80) == VALUE * 80
    client.close()
    until(lambda: node.metric("gyre_client_memory_bytes") == 0, "the backlog is released")


def test_client_that_reads_while_it_sends_has_no_limit(cluster):
    (node,) = cluster(1, memory=MEMORY)
    client = connect(node)
    send = partial(client.socket.sendall, encoded(["ECHO", VALUE]) * 1_500)
    assert together(send, lambda: sum(client.reply() == VALUE for _ in range(1_500)))[1] == 1_500


@pytest.mark.long
def test_many_small_reads(node):
    key = "k" * 100
    client = connect(node)
    assert client("SET", key, VALUE[:1_000]) == "OK"
    assert client.pipeline([["GET", key]] * 100_000) == [VALUE[:1_000]] * 100_000


@pytest.mark.parametrize("count", [100_000, pytest.param(1_000_000, marks=pytest.mark.long)])
def test_command_with_very_many_arguments(cluster, count):
    (node,) = cluster(1, memory="1GiB", certificates=True)
    client = node.client()
    assert client("HSET", "alone", *range(count)) == count // 2
    assert client.multi(["HSET", "queued", *range(count)], ["HLEN", "queued"]) == [count // 2] * 2
    assert client("HMGET", "alone", *range(count)) == [None if field % 2 else str(field + 1) for field in range(count)]
    assert client("HDEL", "alone", *range(1, count)) == count // 2 - 1
    assert client("HGETALL", "alone") == ["0", "1"]
    assert client("EVAL", "return #ARGV", 0, *["x"] * count) == count


ROUTES = {
    "alone": lambda command: [command],
    "pipeline": lambda command: [["INCR", f"{command[1]}:count"], command],
    "multi": lambda command: [["MULTI"], command, ["EXEC"]],
    "script": lambda command: [["EVAL", "return redis.call(unpack(ARGV))", 1, command[1], *command]],
}


def assert_memory_is_bounded(node, idle):
    # Three times the budget, as in docs/operating/install.md#memory, and room for the caches and the store's buffers.
    assert node.memory_bytes("VmHWM") - idle < 3 * MEMORY + (128 << 20)


@pytest.mark.parametrize("route", ROUTES)
def test_short_commands_that_store_large_values(cluster, route):
    (node,) = cluster(1, memory=MEMORY)
    idle = node.memory_bytes("VmHWM")
    requests = [(node.client(), ROUTES[route](["SETBIT", f"b{number}", 100_000_000, 1])) for number in range(60)]
    for client, commands in requests:
        client.send(commands)
    replies = [[client.reply() for _ in commands][-1] for client, commands in requests]
    assert_memory_is_bounded(node, idle)
    reader = node.client()
    assert not all(is_error(reply, "OVERLOADED") for reply in replies)
    for number, reply in enumerate(replies):
        # A write can time out on a busy machine.
        if not is_error(reply, ("UNKNOWN", "TIMEOUT")):
            assert reply in (0, [0]) or is_error(reply, ("OVERLOADED", "UNAVAILABLE")), reply
            assert served(partial(reader, "EXISTS", f"b{number}")) == (not is_error(reply))


def test_large_string_that_is_named_many_times_is_copied_once(cluster):
    (node,) = cluster(1, memory=MEMORY)
    idle = node.memory_bytes("VmHWM")
    client = node.client()
    assert client.pipeline([["SETBIT", "bits", 8_000_000, 1], ["RPUSH", "names", *["bits"] * 500]]) == [0, 500]
    assert is_error(client.multi(["MGET", *["bits"] * 500]), "OVERLOADED")
    assert is_error(client("SORT", "names", "ALPHA", "GET", "*"), "OVERLOADED")
    assert_memory_is_bounded(node, idle)
