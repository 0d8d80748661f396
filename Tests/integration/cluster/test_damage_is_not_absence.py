"""A damaged record is never taken for one that does not exist, or for an older one."""

import contextlib
import http.client
import shutil
import socket

import pytest
from harness import is_error, until
from store_damage import (
    SECTOR_BYTES,
    assert_served,
    blocks,
    corrupt_large_values,
    files_of,
    flip_bit,
    in_batches,
    large_values,
    log_records,
    members,
    object_blocks,
    object_names,
    overwrite,
    problem,
    small_values,
    store,
    wait_until_connected,
)

# The storage keys of two node records (docs/internals/storage-format.md#node-records).
RING_RECORD = b"\x00\x15"
USERS_RECORD = b"\x00\x19"


@pytest.mark.parametrize("change", ["join", "leave"])
def test_a_ring_change_does_not_turn_corrupt_values_into_absent_keys(cluster, change):
    nodes = cluster(1 if change == "join" else 2, replicas=1)
    first = nodes[0]
    large = store(nodes, large_values(40), replicas=1)
    small = store(nodes, small_values(100), replicas=1)
    first.stop()
    lost = corrupt_large_values(first, large)
    intact = {key: value for key, value in (large | small).items() if key not in lost}
    nodes.start(wait=False)
    wait_until_connected(nodes)
    if change == "join":
        nodes.add(wait=False)
    else:
        first.gyre("leave", "n1")
    second = nodes[1]

    def has_ended_or_stalled():
        status = second.gyre("status", "--check", code=None).stdout
        return status.startswith("healthy: 2" if change == "join" else "healthy: 1") or "no node can provide a copy" in status

    until(has_ended_or_stalled, "the change has ended, or waits for an operator")
    replies = in_batches(second.client(), [("GET", key) for key in lost])
    assert [reply for reply in replies if not is_error(reply)] == []
    problem(second, rf'n1 has lost {len(lost)} keys \("redis/large:\d+"')
    assert_served(nodes, intact)

    second.gyre("repair", "--accept-loss")
    if change == "leave":
        assert first.wait_for_exit() == 0
    nodes.wait_until_healthy()
    assert_served([second], intact | dict.fromkeys(lost))


def test_a_node_without_a_successor_does_not_leave_with_the_only_intact_copy(cluster):
    nodes = cluster(3, partitions=16)
    values = store(nodes, large_values(10))
    for node in nodes[:2]:
        node.stop()
        corrupt_large_values(node, values)
    nodes.start(wait=False)
    wait_until_connected(nodes)
    nodes[2].gyre("leave", "n3", "--force")
    assert nodes[2].wait_for_exit() == 0
    assert_served(nodes[:2], values)


@pytest.mark.parametrize("is_copied_while_running", [True, pytest.param(False, marks=pytest.mark.long)], ids=["running", "stopped"])
def test_an_old_copy_that_is_copied_over_the_store_revives_no_deleted_keys(cluster, is_copied_while_running):
    nodes = cluster(3)
    first = nodes[0]
    deleted = store(nodes, small_values(200, "deleted"))
    kept = store(nodes, small_values(50))
    if not is_copied_while_running:
        first.stop()
    with first.paused() if is_copied_while_running else contextlib.nullcontext():
        copy = shutil.copytree(first.data / "store", cluster.directory / "copy")
    nodes.start()
    assert set(in_batches(first.client(), [("DEL", key) for key in deleted])) == {1}
    until(lambda: all(row["keys"] == len(kept) for row in members(first).values()), "all nodes have deleted the keys")
    until(lambda: not any(row["tombstones"] for row in nodes[0].json("status")["nodes"]), "the tombstones are gone")
    first.stop()
    nodes.start()
    kept |= store(nodes, small_values(10, "later"))

    first.kill()
    shutil.copytree(copy, first.data / "store", dirs_exist_ok=True)
    nodes.start()
    first.gyre("repair", "--wait")
    assert_served(nodes, kept | dict.fromkeys(deleted))
    assert (first.data / "damaged-1" / "store").is_dir()


def test_a_flipped_bit_in_the_last_write_of_the_log_does_not_bring_back_the_old_value(cluster):
    first, second, third = nodes = cluster(3)
    store(nodes, {"key": "old"})
    third.kill()
    assert first.client()("SET", "key", "acknowledged") == "OK"
    first.kill()
    second.kill()
    # The node has crashed before it wrote anything else, such as the hint for n3.
    log = files_of(first, "log")[-1]
    content = log.read_bytes()
    offset = content.index(b"acknowledged")
    end = next(end for _, end in log_records(content) if end > offset)
    overwrite(log, end, bytes(len(content) - end))
    flip_bit(log, offset)

    first.start()
    third.start()
    wait_until_connected(nodes)
    for node in first, third:
        reply = node.client()("GET", "key")
        assert is_error(reply), f"{node.name} serves {reply!r}"
    assert is_error(first.client()("APPEND", "key", "!"), "UNAVAILABLE")
    nodes.start()
    assert_served(nodes, {"key": "acknowledged"})


def test_writes_that_a_power_failure_has_torn_on_all_nodes_need_no_operator(cluster):
    nodes = cluster(3, start=False)
    disks = {}
    for node in nodes:
        disks[node], theirs = map(cluster.cleanup.enter_context, socket.socketpair())
        disks[node].settimeout(60)
        node.configure(env=cluster.preload("held_sync") | {"TEST_DISK": theirs.fileno()}, pass_fds=[theirs.fileno()])
    nodes.start()
    values = store(nodes, small_values(100))
    for node in nodes:
        connection = cluster.cleanup.enter_context(contextlib.closing(http.client.HTTPConnection(node.host, node.ports["http"])))
        connection.request("PUT", f"/buckets/default/keys/{node.name}", "held" + "x" * 8 * SECTOR_BYTES)
        assert disks[node].recv(1) == b"?"
    nodes.kill()

    # The unsynced write lacks its first sector on n1, one in the middle on n2, and its last one on n3.
    for place, node in enumerate(nodes):
        log = files_of(node, "log")[-1]
        content = log.read_bytes()
        start, end = next(record for record in log_records(content) if b"x" * 2 * SECTOR_BYTES in content[slice(*record)])
        sector = [start, (start + end) // 2, end - 1][place] // SECTOR_BYTES * SECTOR_BYTES
        overwrite(log, max(sector, start), bytes(sector + SECTOR_BYTES - max(sector, start)))
        node.configure(env={}, pass_fds=())
    nodes.start()
    assert_served(nodes, values)
    assert [node.http("GET", f"/buckets/default/keys/{node.name}?r=all").status for node in nodes] == [404] * 3
    assert [path for node in nodes for path in node.data.glob("damaged-*")] == []


@pytest.mark.parametrize("count", [3, 5])
@pytest.mark.parametrize("is_killed", [False, True], ids=["stopped", "killed"])
def test_two_nodes_that_have_lost_their_own_records_heal_without_an_operator(cluster, count, is_killed):
    nodes = cluster(count, partitions=16)
    values = store(nodes, small_values(1000))
    nodes[0].gyre("bucket", "set", "notes", "ttl=7d")
    nodes.stop()
    if is_killed:
        nodes.start()
        until(lambda: all(copied_table(node) >= int(files_of(node, "table")[-1].stem) for node in nodes[:2]), "the copies are new")
        nodes.kill()
    for node in nodes[:2]:
        damaged = [block for block in blocks(node.data) if any(key[0] == 0 for key in block[2])]
        assert any(object_names(keys) for _, _, keys in damaged)
        for table, offset, _ in damaged:
            flip_bit(table, offset + 20)
    nodes.start()
    assert_served(nodes, values)
    for node in nodes[:2]:
        assert (node.data / "damaged-1" / "plan").exists()
        assert not (node.data / "damaged-1" / "store").exists()
        assert "notes" in node.gyre("bucket", "list").stdout
        assert node.client()("SET", node.name, "written") == "OK"


def copied_table(node):
    """The newest table that the copies of the node's records cover."""
    return int.from_bytes((node.data / "store" / "RECORDS").read_bytes()[8:16])


def accept_loss_of(record, node, values, copies, advice="--accept-loss"):
    """Damages a node record, and accepts the loss. Returns the values of other blocks."""
    path = node.data / "store" / "RECORDS"
    if copies == "outdated":
        until(lambda: path.exists() and (record != USERS_RECORD or b"ops" in path.read_bytes()), "the record is copied")
        outdated = path.read_bytes()
    node.stop()
    table, offset, keys = [block for block in blocks(node.data) if record in block[2]][-1]
    flip_bit(table, offset + 20)
    if copies == "outdated":
        path.write_bytes(outdated)
    elif copies == "damaged":
        flip_bit(path, path.stat().st_size - 1)
    node.launch()
    # With current copies, the node needs no operator.
    if copies != "current":
        problem(node, f"n1 is waiting because its store is damaged.*{advice}")
        node.gyre("repair", "--accept-loss", admin=True)
    node.wait_until_ready()
    return {key: value for key, value in values.items() if key not in object_names(keys)}


@pytest.mark.parametrize("copies", ["current", "outdated", "damaged"])
def test_accepting_the_loss_of_the_users_leaves_the_node_locked(cluster, copies):
    (node,) = nodes = cluster(1)
    values = store(nodes, small_values(100))
    node.require_login()
    advice = r"on its machine: gyre repair --accept-loss --node \S+/admin\.sock"
    values = accept_loss_of(USERS_RECORD, node, values, copies, advice)
    nodes.wait_until_healthy()
    assert is_error(node.client()("GET", min(values)), "NOAUTH")

    node.restart()
    nodes.wait_until_healthy()
    assert is_error(node.client()("GET", min(values)), "NOAUTH")
    if copies == "damaged":
        node.add_user("ops", "read:*")
    assert node.client("ops")("MGET", *values) == list(values.values())


@pytest.mark.parametrize("copies", ["current", "outdated", "damaged"])
def test_a_node_serves_its_keys_after_the_loss_of_its_ring_is_accepted(cluster, copies):
    (node,) = nodes = cluster(1)
    values = accept_loss_of(RING_RECORD, node, store(nodes, small_values(100)), copies)
    nodes.wait_until_healthy(30)
    assert_served(nodes, values)
    assert node.client()("SET", "new", "value") == "OK"


def test_a_query_shows_no_row_whose_record_is_lost_although_its_entry_has_a_copy(cluster):
    (node,) = nodes = cluster(1, scrub="1s")
    bucket = "readings@ordered"
    keys = [f"s/{number:04}" for number in range(500)]
    assert all(not is_error(reply) for reply in in_batches(node.client(), [("GYRE.PUT", bucket, key, key) for key in keys]))
    node.stop()
    table, offset, lost = list(object_blocks(node))[1]
    flip_bit(table, offset + 20)
    nodes.start(wait=False)
    problem(node, "n1 has lost .*--accept-loss")
    node.gyre("repair", "--accept-loss")
    nodes.wait_until_healthy()

    def query():
        result = node.gyre("query", "--bucket", bucket, "--keys-only", code=None)
        return result.code == 0 and result.stdout.splitlines()

    assert until(query, "the index is complete again") == [key for key in keys if key not in lost]
