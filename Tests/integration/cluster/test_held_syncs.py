"""While a sync is in progress, its writes are neither acknowledged nor visible, and reads continue. If it fails, they never are."""

import contextlib
import errno
import os
import select
import socket

import pytest

# Each case runs with a single write in the sync, and with a batch.
pytestmark = pytest.mark.parametrize("others", [0, 100])


@pytest.fixture
def disk():
    """A socket pair. The preloaded library announces each held sync on it, and waits for the errno to return, or zero."""
    ours, theirs = socket.socketpair()
    ours.settimeout(60)
    with ours, theirs:
        yield ours, theirs.fileno()


def hold_a_sync(cluster, disk, others):
    """Returns a node whose sync of `SET k held` and `others` more writes is held, the writing client, and another client."""
    control, descriptor = disk
    # In strict mode, the pipelined writes would be one transaction, and the reads would wait for its locks.
    mode = "off" if others else None
    (node,) = cluster(1, env=cluster.preload("held_sync") | {"TEST_DISK": descriptor}, pass_fds=[descriptor], strict_redis=mode)
    writer = node.client()
    reader = node.client()
    assert writer("SET", "k", "old") == "OK"
    # While this write is held, the following ones are collected into one commit.
    reader.send([["SET", "first", "held"]])
    assert control.recv(1)
    writer.send([["SET", "k", "held"], *(["SET", f"other{number}", "x"] for number in range(others))])
    assert not select.select([writer.socket, reader.socket], [], [], 1)[0], "a write was acknowledged before its sync"
    control.send(bytes([0]))
    assert reader.reply() == "OK"
    assert control.recv(1)
    assert not select.select([writer.socket], [], [], 0.3)[0], "a write was acknowledged before its sync"
    assert reader("GET", "k") == "old"
    assert reader("GET", "other0") is None
    return node, writer, reader


def test_writes_are_acknowledged_and_visible_only_after_their_sync(cluster, disk, others):
    _, writer, reader = hold_a_sync(cluster, disk, others)
    disk[0].send(bytes([0]))
    assert [writer.reply() for _ in range(1 + others)] == ["OK"] * (1 + others)
    assert writer("GET", "k") == "held"
    assert reader("DBSIZE") == 2 + others


def test_a_failed_sync_stops_the_node_and_acknowledges_nothing(cluster, disk, others):
    node, writer, _ = hold_a_sync(cluster, disk, others)
    disk[0].send(bytes([errno.EIO]))
    with contextlib.suppress(ConnectionResetError):
        assert b"+OK" not in writer.file.read()
    assert node.wait_for_exit() > 0
    assert os.strerror(errno.EIO) in node.log()


def test_a_transaction_is_acknowledged_only_after_the_sync_of_its_entry(cluster, disk, others):
    control, descriptor = disk
    (node,) = cluster(1, env=cluster.preload("held_sync") | {"TEST_DISK": descriptor}, pass_fds=[descriptor])
    client = node.client()
    assert client("MSET", "k", "old", "second", "old") == "OK"
    client.send([["MSET", "k", "held", "second", "new", *(word for number in range(others) for word in (f"other{number}", "x"))]])
    assert control.recv(1)
    assert not select.select([client.socket], [], [], 0.3)[0], "a transaction was acknowledged before its entry was synced"
    control.send(bytes([0]))
    assert client.reply() == "OK"
    # The merge has the word too, so the sync that covers it is held as well.
    assert control.recv(1)
    control.send(bytes([0]))
    assert client("MGET", "k", "second") == ["held", "new"]
    assert client("DBSIZE") == 2 + others
