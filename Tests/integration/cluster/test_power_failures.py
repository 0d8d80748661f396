"""Acknowledged transactions survive when all nodes lose the writes that they have not synced."""

import os
import re

import pytest
from harness import until
from store_damage import LOG_BLOCK_BYTES, SECTOR_BYTES


def lose_unsynced_writes(node):
    """Cuts the write-ahead logs of a killed node back to their last sync."""
    for log in (node.data / "store").glob("*.log"):
        note = log.with_name(log.name + ".synced")
        lengths = note.read_text().split() if note.exists() else []
        os.truncate(log, int(lengths[-1]) if lengths else 0)


@pytest.mark.parametrize("rounds", [2, pytest.param(20, marks=pytest.mark.long)])
def test_transactions_survive_a_power_failure_of_all_nodes(cluster, rounds):
    nodes = cluster(3, env=cluster.preload("synced_length"))
    element = "x" * 300
    commits = 0
    for number in range(rounds):
        client = nodes[number % 3].client()
        for _ in range(10):
            commits += 1
            assert client.multi(["INCR", "count"], ["RPUSH", "list", element], ["SET", "last", commits]) == [commits, commits, "OK"]
        # The read waits for the merges, so the power fails between them and the removal of the entries.
        assert client("GET", "last") == str(commits)
        nodes.kill()
        for node in nodes:
            lose_unsynced_writes(node)
        nodes.start()
        reader = nodes[(number + 1) % 3].client()
        replies = []

        def is_read(reader=reader, replies=replies):
            replies.append(reader.multi(["GET", "count"], ["LLEN", "list"], ["GET", "last"]))
            return isinstance(replies[-1], list)

        until(is_read, "the keys are unlocked", 20)
        assert replies[-1] == [str(commits), commits, str(commits)]


def test_a_torn_merge_is_repeated_from_the_prepared_entry(cluster):
    (node,) = cluster(1)
    client = node.client()
    # Each merge includes a whole sector.
    padding = "x" * 2 * SECTOR_BYTES
    for number in range(40):
        value = f"value-{number:02}{padding}"
        assert client("MSET", "a", value, "b", value) == "OK"
    node.kill()

    # A marker follows the 7 bytes of a log record's header and the 12 of a write's. Type 1 is a write in a single record.
    log = max((node.data / "store").glob("*.log"))
    data = bytearray(log.read_bytes())
    starts = [found.start() - 19 for found in re.finditer(b"\x01\x02\x00\x09\x11", data)]
    starts = [start for start in starts if data[start + 6] == 1 and start % LOG_BLOCK_BYTES > 0]
    assert starts, "every merge was synced"
    start = starts[-1]
    end = start + 7 + int.from_bytes(data[start + 4 : start + 6], "little")
    committed = max(re.findall(rb"value-\d\d", data[:start])).decode() + padding

    # The power fails during the sync of that write. It has reached the disk, and a sector of the merge before it has not.
    sector = data.rindex(padding.encode(), 0, start) // SECTOR_BYTES * SECTOR_BYTES + SECTOR_BYTES
    data[sector : sector + SECTOR_BYTES] = bytes(SECTOR_BYTES)
    log.write_bytes(data[:end])
    node.start()
    assert "discarded an incomplete write" in node.log()
    assert node.client()("MGET", "a", "b") == [committed, committed]
