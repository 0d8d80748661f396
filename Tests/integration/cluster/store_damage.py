"""Fills a cluster with known data, damages the files of its stores, and checks that every copy is whole again."""

import os
import re
import shutil
import struct

from harness import until

SECTOR_BYTES = 512
PAGE_BYTES = 4096
LOG_BLOCK_BYTES = 32768
LOG_HEADER_BYTES = 7
FILE_PATTERNS = {"table": "*.ldb", "log": "*.log", "manifest": "MANIFEST-*", "current": "CURRENT", "values": "values-*"}
DAMAGES = ["bit", "page", "truncate", "delete"]
# A short scrub finds damage that no client reads.
OPTIONS = {"partitions": 16, "scrub": "1s"}


def varint(data, offset):
    value = shift = 0
    while data[offset] & 0x80:
        value |= (data[offset] & 0x7F) << shift
        offset, shift = offset + 1, shift + 7
    return value | data[offset] << shift, offset + 1


def entries(data, start, size):
    """The keys and values of a block of a LevelDB table."""
    (restarts,) = struct.unpack_from("<I", data, start + size - 4)
    offset, key = start, b""
    while offset < start + size - 4 - 4 * restarts:
        shared, offset = varint(data, offset)
        unshared, offset = varint(data, offset)
        length, offset = varint(data, offset)
        key = key[:shared] + data[offset : offset + unshared]
        offset += unshared + length
        yield key, data[offset - length : offset]


def handle(data, offset=0):
    start, offset = varint(data, offset)
    size, offset = varint(data, offset)
    return start, size, offset


def index_block(data):
    """The offset and size of the index of a LevelDB table."""
    return handle(data, handle(data, len(data) - 48)[2])[:2]


def blocks(directory):
    """The table, offset and storage keys of each block in a data directory, starting with the oldest table."""
    for table in sorted((directory / "store").glob("*.ldb")):
        data = table.read_bytes()
        for _, value in entries(data, *index_block(data)):
            offset, length, _ = handle(value)
            yield table, offset, [key[:-8] for key, _ in entries(data, offset, length)]


def object_names(storage_keys):
    return {key[10 + key[9] :].decode() for key in storage_keys if key[0] == 1}


def object_blocks(node, directory=None):
    """The table, offset and keys of each block that contains only objects, starting with the oldest table."""
    for table, offset, keys in blocks(directory or node.data):
        if keys and all(key[0] == 1 for key in keys):
            yield table, offset, object_names(keys)


def log_records(data):
    """The start and end of each record of a LevelDB log."""
    start = 0
    while start + LOG_HEADER_BYTES <= len(data) and data[start + 6]:
        end = start + LOG_HEADER_BYTES + int.from_bytes(data[start + 4 : start + 6], "little")
        yield start, end
        padding = -end % LOG_BLOCK_BYTES
        start = end + (padding if padding < LOG_HEADER_BYTES else 0)


def overwrite(path, offset, content):
    """Changes the file in place, so that a running node sees the change through its descriptor."""
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


def flip_bit(path, offset, bit=0):
    overwrite(path, offset, bytes([path.read_bytes()[offset] ^ 1 << bit]))


def damage_file(path, damage, generator):
    """Damages a random place in the used part of the file, and returns a description."""
    content = path.read_bytes()
    offset = generator.randrange(max(1, len(content.rstrip(b"\0"))))
    if damage == "delete" or not content:
        path.unlink()
    elif damage == "bit":
        flip_bit(path, offset, generator.randrange(8))
    elif damage == "page":
        offset -= offset % PAGE_BYTES
        overwrite(path, offset, bytes(min(PAGE_BYTES, len(content) - offset)))
    else:
        with path.open("r+b") as file:
            file.truncate(offset)
    return f"{damage} at {offset} of {path.name} ({len(content)} bytes)"


def files_of(node, kind):
    return sorted((node.data / "store").glob(FILE_PATTERNS[kind]))


def total(nodes, counter):
    return sum(row["counters"].get(counter, 0) for row in nodes[0].json("status")["nodes"] if row["counters"])


def fill_disk(directory, free_bytes):
    """Creates a file that leaves only this much space, and returns its path."""
    filler = directory / "filler"
    with filler.open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(directory).free - free_bytes)
    return filler


def small_values(count, prefix="key"):
    return {f"{prefix}:{number}": f"value-{number}" for number in range(count)}


def large_values(count):
    """Values that are stored in value files. Each begins with its key in angle brackets."""
    return {f"large:{number}": f"<large:{number}>".ljust(20_000, "x") for number in range(count)}


def corrupt_large_values(node, keys):
    """Flips a bit in each of these `large_values` that the node has, and returns their keys."""
    corrupt = []
    for file in files_of(node, "values"):
        content = file.read_bytes()
        for key in keys:
            if (offset := content.find(f"<{key}>".encode())) >= 0:
                flip_bit(file, offset + 1000)
                corrupt.append(key)
    assert corrupt, f"{node.name} has none of the values"
    return corrupt


def members(node):
    """The rows of `gyre status`, by name."""
    return {row["name"]: row for row in node.json("status")["nodes"]}


def in_batches(client, commands):
    return [reply for first in range(0, len(commands), 100) for reply in client.pipeline(commands[first : first + 100])]


def store(nodes, values, replicas=3):
    """Writes new keys, and waits until all their owners have them. Returns `values`."""

    def copies():
        return sum(row["keys"] or 0 for row in members(nodes[0]).values())

    expected = copies() + len(values) * min(replicas, len(nodes))
    assert set(in_batches(nodes[0].client(), [("SET", *pair) for pair in values.items()])) == {"OK"}
    until(lambda: copies() == expected, "all owners have the keys")
    return values


def wrong_replies(client, values):
    """The beginning of each reply to GET that differs from the expected value, by key."""
    replies = in_batches(client, [("GET", key) for key in values])
    return {key: repr(reply)[:100] for key, reply in zip(values, replies, strict=True) if reply != values[key]}


def assert_served(nodes, values):
    for node in nodes:
        wrong = wrong_replies(node.client(), values)
        assert not wrong, f"{node.name} does not serve {len(wrong)} of {len(values)} keys, such as {min(wrong.items())}"


def wait_until_connected(nodes):
    """Waits until the running nodes get status reports from each other."""

    def is_connected(node):
        status = node.gyre("status", "--json", code=None)
        answering = (
            {row["name"] for row in status.json()["nodes"] if row["counters"] and row["state"] != "down"} if status.code == 0 else set()
        )
        return answering >= {other.name for other in nodes.running}

    until(lambda: all(map(is_connected, nodes.running)), "the running nodes are connected")


class KnownData:
    """Three nodes whose older tables contain values that newer tables have overwritten or deleted."""

    def __init__(self, nodes, count=1500):
        self.nodes = nodes
        self.values = {f"key:{number}": f"old-{number}" for number in range(count)}
        self.values |= {f"large:{number}": chr(97 + number) * 20_000 for number in range(20)}
        self.fields = {f"field:{number}": "x" * 200 for number in range(400)}
        client = nodes[0].client()
        assert set(client.pipeline([("SET", *pair) for pair in self.values.items()])) == {"OK"}
        assert set(client.pipeline([("HSET", "hash", *pair) for pair in self.fields.items()])) == {1}
        self.wait_until_stored()
        # A clean stop moves the log into a new table.
        nodes.stop()
        nodes.start()
        client = nodes[0].client()
        changed = {f"key:{number}": f"new-{number}" for number in range(0, count, 3)}
        self.deleted = [f"key:{number}" for number in range(1, count, 3)]
        assert set(client.pipeline([("SET", *pair) for pair in changed.items()])) == {"OK"}
        assert set(client.pipeline([("DEL", key) for key in self.deleted])) == {1}
        self.values |= changed
        for key in self.deleted:
            del self.values[key]
        self.wait_until_stored()
        nodes.stop()
        for node in nodes:
            shutil.copytree(node.data, f"{node.data}.copy")

    def wait_until_stored(self):
        def stored():
            return {(row["keys"], row["tombstones"]) for row in self.nodes[0].json("status")["nodes"]}

        until(lambda: stored() == {(len(self.values) + 1, 0)}, "all nodes have the keys, and no tombstones")

    def reset(self):
        """Stops the nodes, and returns their directories to the state after the clean stop."""
        self.nodes.kill()
        for node in self.nodes:
            shutil.rmtree(node.data)
            shutil.copytree(f"{node.data}.copy", node.data)

    def wait_until_healed(self):
        """Waits until every node has scrubbed its whole store without finding anything, and all replicas agree."""
        clean_since = {}

        def is_healed():
            status = self.nodes[0].gyre("status", "--check", "--json", code=None)
            if status.code != 0:
                clean_since.clear()
                return False
            rows = [row for row in status.json()["nodes"] if row["counters"]]
            for row in rows:
                scanned = row["counters"]["objects_scanned"]
                if scanned < clean_since.setdefault(row["name"], scanned):
                    clean_since[row["name"]] = scanned
            return all(row["counters"]["objects_scanned"] - clean_since[row["name"]] > row["keys"] for row in rows)

        until(is_healed, "the cluster has healed", seconds=40, interval=0.2)

    def assert_whole(self, *, besides=()):
        """Asserts that the replicas agree, and that every node returns the current values and no deleted key."""
        until(lambda: self.differing_keys() == 0, "the replicas agree", seconds=20)
        keys = [key for key in self.values if key not in besides]
        for node in self.nodes:
            client = node.client()
            assert client.pipeline([("GET", key) for key in keys]) == [self.values[key] for key in keys]
            assert set(client.pipeline([("GET", key) for key in self.deleted])) == {None}
        if "hash" not in besides:
            assert client("HLEN", "hash") == len(self.fields)
        assert {key for key in client("KEYS", "key:*") if key not in besides} == {key for key in keys if key.startswith("key:")}

    def differing_keys(self):
        repair = self.nodes[0].gyre("repair", "--dry-run", "--wait", "--json", code=None)
        return repair.json()["keys_differing"] if repair.code == 0 else None

    def damage_different_keys(self, generator):
        """Flips a bit in one block of each stopped node. No key is in two of the blocks. Returns the keys."""
        lost = set()
        for node in self.nodes:
            table, offset, keys = generator.choice([block for block in object_blocks(node) if not block[2] & lost])
            flip_bit(table, offset + generator.randrange(100), generator.randrange(8))
            lost |= keys
        return lost

    def damage_everywhere(self, key):
        """Flips a bit in the block with the latest value of `key` on each stopped node. Returns the keys of the blocks."""
        lost = set()
        for node in self.nodes:
            table, offset, keys = [block for block in object_blocks(node) if key in block[2]][-1]
            flip_bit(table, offset + 20)
            lost |= keys
        return lost


def problem(node, pattern):
    """Waits until `gyre status --check` fails with a text that matches, and returns the match."""

    def match():
        status = node.gyre("status", "--check", code=None)
        return status.code != 0 and re.search(pattern, status.stdout + status.stderr)

    return until(match, f"status reports {pattern}", seconds=40, interval=0.2)
