"""Commands that need only the metadata of a large value do not read the value, and never return damaged metadata."""

from pathlib import Path

from harness import served, until
from store_damage import files_of, flip_bit

EXPIRY = 4_000_000_000_000


def stored(cluster, count, size):
    """Three stopped nodes, each of which has all the values."""
    nodes = cluster(3, partitions=8)
    client = nodes[0].client()
    for number in range(count):
        assert served(lambda number=number: client("SET", number, f"<{number}>".ljust(size, "x"), "PXAT", EXPIRY)) == "OK"
    until(lambda: all(row["keys"] == count for row in nodes[0].json("status")["nodes"]), "every node has all keys")
    nodes.stop()
    return nodes


def bytes_read(nodes):
    """From files and sockets, by all nodes."""
    return sum(int(Path(f"/proc/{node.pid}/io").read_text().split()[1]) for node in nodes)


def test_the_values_are_not_read(cluster):
    count, size = 30, 1_000_000
    nodes = stored(cluster, count, size)
    nodes.start()
    client = nodes[0].client()
    # A scrub may read some of the values at the same time.
    costs = []
    for number in range(count):
        before = bytes_read(nodes)
        assert client("PEXPIRETIME", number) == EXPIRY
        costs.append(bytes_read(nodes) - before)
    assert sorted(costs)[count // 2] < size / 10


def test_a_damaged_expiry_is_not_returned(cluster):
    count = 16
    nodes = stored(cluster, count, 50_000)
    damaged = 0
    for file in files_of(nodes[0], "values"):
        content = file.read_bytes()
        for number in range(count):
            # The expiry is within the last bytes before the value.
            if (offset := content.find(f"<{number}>".encode())) >= 0:
                flip_bit(file, offset - 1 - number)
                damaged += 1
    assert damaged == count
    nodes.start(wait=False)
    client = nodes[0].client()
    assert [served(lambda number=number: client("PEXPIRETIME", number)) for number in range(count)] == [EXPIRY] * count
