"""Clients that request more data than `--memory` allows are made to wait, not refused."""

import time

import pytest
from harness import is_error

VALUE = b"x" * 100_000


@pytest.mark.parametrize("threads", [0, 1])
def test_slow_readers_are_not_refused(cluster, threads):
    (node,) = cluster(1, memory=100_000_000, io_threads=threads)
    clients = [node.client(decode=False) for _ in range(100)]
    assert clients[0]("SET", "k", VALUE) == "OK"
    for client in clients:
        client.socket.sendall(b"GET k\r\n" * 40)
    # The clients are slow: the replies, four times the memory limit, stay unread for a second.
    time.sleep(1)
    refused = 0
    for client in clients * 40:
        reply = client.reply()
        if is_error(reply, "OVERLOADED"):
            refused += 1
        else:
            assert reply == VALUE
    assert refused == 0
