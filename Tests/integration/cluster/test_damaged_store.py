"""A flipped bit in one node's store must not change the data of the other nodes."""

import signal

from harness import until


def test_a_flipped_bit_is_reported_and_revives_no_deleted_keys(cluster):
    nodes = cluster(3, partitions=16)
    damaged, intact, _ = nodes
    keys = [f"gone:{number:03}" for number in range(300)]
    client = intact.client()
    assert set(client.pipeline([("SET", key, "old") for key in [*keys, "kept"]])) == {"OK"}

    def stored():
        return {(row["keys"], row["counters"]["storage_tombstones"]) for row in intact.json("status")["nodes"]}

    # Each start moves the log into a new table, so the values and their deletions end up in different tables.
    until(lambda: stored() == {(len(keys) + 1, 0)}, "all nodes have the keys")
    damaged.restart(signal.SIGKILL)
    nodes.wait_until_healthy()
    assert client("DEL", *keys) == len(keys)
    until(lambda: stored() == {(1, 0)}, "the tombstones are collected")
    damaged.restart(signal.SIGKILL)
    damaged.kill()

    table = max((damaged.data / "store").glob("*.ldb"))
    content = bytearray(table.read_bytes())
    offsets = sorted(content.index(key.encode()) for key in keys)
    content[offsets[len(offsets) // 2]] ^= 1
    table.write_bytes(content)
    damaged.start()
    until(lambda: "a file in the store is corrupt" in damaged.log(), "n1 logs the damage")

    repair = intact.gyre("repair", "--wait", code=None)
    assert [node.client()("KEYS", "*") for node in nodes] == [["kept"]] * 3
    assert stored() == {(1, 0)}
    assert repair.code != 0
    status = intact.gyre("status", "--check", code=None)
    assert status.code != 0
    assert "a file in the store of n1 is corrupt" in status.stdout

    damaged.stop()
    (damaged.data / "store").rename(cluster.directory / "damaged-store")
    nodes.start()
    assert damaged.client()("KEYS", "*") == ["kept"]
