"""A log line names the node that it is about, and explains a likely mistake once."""

import contextlib
import json
import os
import re
import socket

from harness import until
from harness.formats import PREVIOUS_FORMAT, identity


def lines(node, pattern):
    return [line for line in node.log().splitlines() if re.search(pattern, line)]


def test_a_line_about_a_member_names_that_member(cluster):
    n1, n2 = cluster(2)
    n2.stop()
    (line,) = until(lambda: lines(n1, "liveness=dead"), "n1 logs that n2 is down")
    assert line.endswith("node n2 is down")
    assert {"member_name=n2", f"address={n2.address}", "name=n1"} <= set(line.split())
    assert all("name=n1" in line.split() for line in lines(n1, r"\[Gyre"))


def test_only_an_older_directory_is_reported_as_migrated(cluster):
    (node,) = cluster(1)
    node.restart()
    node.stop()
    assert not lines(node, "can no longer open it")

    (node.data / "identity.json").write_text(json.dumps(identity(node.data) | {"format_version": 1}))
    node.start()
    node.restart()
    node.stop()
    (line,) = lines(node, "migrated the data directory")
    assert {"from_format=1", f"format={PREVIOUS_FORMAT}"} <= set(line.split())


def test_a_seed_that_is_a_redis_or_http_port_is_named_as_such(cluster):
    nodes = cluster(1)
    # A real Redis port replies only if the handshake happens to contain a newline. Otherwise it is reported after the handshake timeout.
    with socket.create_server(("127.0.0.1", 0)) as redis:
        redis.settimeout(60)
        seeds = {"a Redis": f"127.0.0.1:{redis.getsockname()[1]}", "an HTTP": f"{nodes[0].host}:{nodes[0].ports['http']}"}
        stray = nodes.add(wait=False, seed=list(seeds.values()))

        def is_reported(kind):
            return f"cannot connect to a peer at {seeds[kind]}: the address appears to be {kind} port; --seed must be" in stray.log()

        def answer_one_dial():
            with redis.accept()[0] as connection:
                connection.settimeout(60)
                # The node may already have given up on this connection.
                with contextlib.suppress(ConnectionError):
                    connection.recv(4096)
                    connection.sendall(b"-ERR unknown command\r\n")
                    connection.recv(4096)
            return is_reported("a Redis")

        until(answer_one_dial, "the log names the Redis port", 10)
        until(lambda: is_reported("an HTTP"), "the log names the HTTP port")
    assert len(lines(stray, "appears to be")) == 2
    assert not lines(stray, "unsupportedFrameVersion")


def test_a_blocked_log_blocks_neither_requests_nor_a_stop(cluster):
    os.mkfifo(path := cluster.directory / "log")
    pipe = os.open(path, os.O_RDWR | os.O_NONBLOCK)
    cluster.cleanup.callback(os.close, pipe)

    def block():
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(pipe, b"\n")

    output = bytearray()

    def has_logged(text):
        with contextlib.suppress(BlockingIOError):
            output.extend(os.read(pipe, 1 << 20))
        return text in output

    (node,) = cluster(1, partitions=16, wrapper=["sh", "-c", f'exec "$@" 2>{path}', "sh"])
    block()
    node.gyre("settings", "set", "slow=123ms")
    assert node.client()("SET", "cart", "apples") == "OK"
    until(lambda: has_logged(b"123ms"), "the delayed line is written")
    block()
    assert node.stop(seconds=60) == 0


def test_an_unprivileged_node_does_not_log_about_thread_priorities(cluster):
    unprivileged = ["setpriv", "--bounding-set=-sys_nice"] if os.geteuid() == 0 else []
    # libdispatch writes to the system log by default.
    (node,) = cluster(1, wrapper=["nice", *unprivileged], env={"LIBDISPATCH_LOG": "stderr"})
    node.stop()
    assert not lines(node, "thread priority")
