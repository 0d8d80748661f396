"""Nodes find damage before a restart depends on the damaged bytes, heal what they can, and keep the operator's requests."""

import re
import shutil

import pytest
from harness import until
from store_damage import (
    PAGE_BYTES,
    assert_served,
    corrupt_large_values,
    files_of,
    flip_bit,
    index_block,
    large_values,
    members,
    object_blocks,
    problem,
    small_values,
    store,
    wait_until_connected,
    wrong_replies,
)


def start_with_all_kinds_of_files(cluster, count=3, **options):
    """Returns nodes that have keys in a table, in a value file and in the log, and the values of these keys."""
    nodes = cluster(count, **options)
    values = store(nodes, small_values(300) | large_values(5))
    nodes.stop()
    nodes.start()
    return nodes, values | store(nodes, small_values(200, "logged"))


def place_in(node, kind):
    """A file of this kind, and the offset of a byte in it that the next start or a read needs."""
    if kind == "identity":
        return node.data / "identity.json", 0
    file = max(files_of(node, kind), key=lambda file: file.stat().st_size)
    if kind == "table":
        return file, index_block(file.read_bytes())[0] + 5
    return file, PAGE_BYTES + 20 if kind in ("log", "values") else 10


def long(*kinds):
    return [pytest.param(kind, marks=pytest.mark.long) for kind in kinds]


@pytest.mark.parametrize("kind", ["manifest", "log", *long("table", "current", "identity")])
def test_the_scrub_finds_damage_on_two_nodes_that_only_a_start_would_read(cluster, kind):
    nodes, values = start_with_all_kinds_of_files(cluster, partitions=16, scrub="1s")
    for node in nodes[:2]:
        flip_bit(*place_in(node, kind))
    until(lambda: all("damaged" in node.log(since_start=True) for node in nodes[:2]), "both nodes have found the damage", 30)
    for node in nodes[:2]:
        until(lambda node=node: has_healed(node), f"{node.name} has replaced the file")
    nodes.wait_until_healthy()
    nodes.kill()
    nodes.start()
    assert_served(nodes, values)


def count_starts(node):
    """A node that restarts by itself keeps its process and its log."""
    return len(re.findall(node.ready_pattern, node.log(since_start=True), re.MULTILINE))


def has_healed(node):
    return count_starts(node) > 1 or "nothing is lost" in node.log(since_start=True)


def test_two_nodes_with_damaged_manifests_start_without_an_operator(cluster):
    nodes = cluster(3)
    values = store(nodes, small_values(300))
    nodes.stop()
    for node in nodes[:2]:
        flip_bit(*place_in(node, "manifest"))
    for node in nodes:
        node.launch()
    for node in nodes:
        node.wait_until_ready(30)
    nodes.wait_until_healthy()
    assert_served(nodes, values)
    assert [path for node in nodes for path in node.data.glob("damaged-*/store")] == []


@pytest.mark.parametrize("damage", ["block", "values"])
def test_damage_heals_from_one_node_while_the_third_is_down(cluster, damage):
    nodes, values = start_with_all_kinds_of_files(cluster)
    first, _, third = nodes
    third.stop()
    if damage == "block":
        table, offset, _ = list(object_blocks(first))[2]
        flip_bit(table, offset + 20)
    else:
        corrupt_large_values(first, large_values(5))

    # R is 2, so a key is served only if the damaged node has it again. Its restart closes the connections of its clients.
    until(lambda: not wrong_replies(nodes[1].client(), values), "all keys are served", 30, interval=0.2)
    wait_until_connected(nodes)
    assert_served(nodes.running, values)
    assert "damaged" in first.log(since_start=True) or "corrupt" in first.log(since_start=True)


def test_a_corrupt_record_in_a_gap_heals_from_the_only_intact_copy(cluster):
    nodes, values = start_with_all_kinds_of_files(cluster)
    # These values are newer than the table, and some of them lie in the range of its damaged block.
    newer = store(nodes, {key: value for key, value in large_values(60).items() if key not in values})
    values |= newer
    nodes.stop()
    for node in nodes[:2]:
        corrupt_large_values(node, newer)
        table, offset, _ = list(object_blocks(node))[2]
        flip_bit(table, offset + 20)
    nodes.start()
    until(lambda: not wrong_replies(nodes[2].client(), values), "all keys are served", 30, interval=0.2)
    nodes.wait_until_healthy()


def make_unreadable(cluster, node, file, offset):
    link = cluster.directory / "unreadable"
    link.hardlink_to(file)
    node.configure(env=cluster.preload("unreadable_page") | {"TEST_BAD_FILE": link, "TEST_BAD_OFFSET": offset})


@pytest.mark.parametrize("kind", ["log", *long("manifest", "current", "table", "values")])
def test_an_unreadable_sector_heals_like_a_corrupt_one(cluster, kind):
    nodes, values = start_with_all_kinds_of_files(cluster)
    first = nodes[0]
    first.kill()
    make_unreadable(cluster, first, *place_in(first, kind))
    nodes.start()
    assert_served([first], values)
    nodes.wait_until_healthy()
    # Without n2, every read needs the copy of n1.
    nodes[1].stop()
    assert_served(nodes.running, values)
    assert re.search("damaged|corrupt", first.log(since_start=True))


def test_a_single_node_with_an_unreadable_sector_in_its_log_keeps_the_other_writes(cluster):
    (node,) = nodes = cluster(1)
    values = {f"key:{number}": "x" * 1000 for number in range(100)}
    client = node.client()
    assert {client("SET", *pair) for pair in values.items()} == {"OK"}
    node.kill()
    content = files_of(node, "log")[-1].read_bytes()
    offset = content.index(b"key:10")
    make_unreadable(cluster, node, files_of(node, "log")[-1], offset)
    node.launch()
    until(lambda: not node.is_running or "cannot be opened" in node.log(since_start=True), "the node has read its log")
    assert node.is_running
    problem(node, "the log is corrupt.*gyre repair --accept-loss")
    node.gyre("repair", "--accept-loss")
    nodes.wait_until_healthy()
    # LevelDB gives up the rest of a block of 32 KiB.
    assert_served(nodes, dict(list(values.items())[60:]))


def test_a_node_that_is_rebuilt_during_its_leave_still_leaves(cluster):
    first, _, third, leaver = nodes = cluster(4, partitions=64)
    values = store(nodes, small_values(100))
    # The leave cannot begin while n3 is down.
    third.stop()
    until(lambda: members(first)["n3"]["state"] == "down", "n3 is down")
    command = cluster.spawn(cluster.binary, "leave", "n4", "--wait", f"--node={first.address}", "--timeout=20s")
    until(lambda: members(first)["n4"]["state"] == "leaving", "n4 is leaving")
    leaver.kill()
    for log in files_of(leaver, "log"):
        log.unlink()
    leaver.launch()
    third.start()

    assert command.wait_for_exit() == 0
    assert (leaver.data / "damaged-1" / "store").is_dir()

    def owners():
        return [name for name, row in members(first).items() if row["share"] > 0]

    until(lambda: not leaver.is_running or "n4" in owners(), "n4 has stopped, or owns data again")
    assert owners() == ["n1", "n2", "n3"], command.log()
    assert leaver.wait_for_exit() == 0
    nodes.wait_until_healthy()
    assert_served(nodes.running, values)


def test_a_restart_during_a_rebuild_does_not_repeat_a_canceled_leave(cluster):
    first, _, third, leaver = nodes = cluster(4, partitions=64)
    values = store(nodes, small_values(100))
    # Neither the leave nor the rebuild can end while n3 is down.
    third.stop()
    until(lambda: members(first)["n3"]["state"] == "down", "n3 is down")
    first.gyre("leave", "n4")
    until(lambda: members(first)["n4"]["state"] == "leaving", "n4 is leaving")
    leaver.kill()
    shutil.rmtree(leaver.data / "store")
    leaver.start()

    def state():
        return next((row["state"] for row in first.json("status")["nodes"] if row["name"] == "n4" and row["counters"]), None)

    until(lambda: state() == "leaving", "the new identity is leaving")
    first.gyre("cancel")
    until(lambda: state() == "normal", "the leave is canceled")
    leaver.restart()
    third.start()
    nodes.wait_until_healthy()
    assert state() == "normal"
    assert_served(nodes, values)


def test_changed_settings_survive_only_a_restart_that_the_node_makes_by_itself(cluster):
    (node,) = nodes = cluster(1)

    def slow():
        (report,) = node.json("settings", "show")["nodes"]
        return next(setting["value"] for setting in report["settings"] if setting["name"] == "slow")

    node.gyre("settings", "set", "slow=123ms")
    for manifest in files_of(node, "manifest"):
        manifest.unlink()
    until(lambda: count_starts(node) == 2, "the node has restarted")
    assert slow() == "123ms"
    node.restart()
    nodes.wait_until_healthy()
    assert slow() == "500ms"
