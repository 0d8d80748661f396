"""A corrupt block of a sorted index never makes a query miss a row."""

import json

import pytest
from harness import until
from store_damage import OPTIONS, blocks, flip_bit

INDEX_TABLE = 0x0A
KEYS = [f"g/{number:05}" for number in range(3000)]


def queried(node, *flags):
    """The keys of the bucket, or None if the query fails."""
    result = node.gyre("query", "--bucket=b@ordered", "--keys-only", *flags, code=None)
    return [line.split()[-1] for line in result.stdout.splitlines()] if result.code == 0 else None


@pytest.mark.parametrize("index", ["$key", "t_bin"])
def test_a_query_fails_or_is_complete_until_the_scrub_has_restored_the_index(cluster, index):
    nodes = cluster(3, **OPTIONS)
    operations = "\n".join(json.dumps({"op": "put", "key": key, "value": "v", "indexes": {"t_bin": "term"}}) for key in KEYS)
    nodes[0].gyre("batch", "-", "--bucket=b@ordered", "--w=3", input=operations)
    nodes.stop()
    # Every owner loses the same entries, so no intact index can hide a wrong answer.
    for node in nodes:
        table, offset = next(
            (table, offset)
            for table, offset, keys in blocks(node.data)
            if any(key[0] == INDEX_TABLE and index.encode() in key and key.endswith(KEYS[1500].encode()) for key in keys)
        )
        flip_bit(table, offset + 20)
    nodes.start(wait=False)

    def is_answered(node, *flags):
        found = queried(node, *flags, *([] if index == "$key" else ["--index", index]))
        assert found in (None, KEYS), f"{node.name} returned {len(found)} keys"
        return found

    until(lambda: all(is_answered(node, "--r=1") for node in nodes) and is_answered(nodes[0], "--r=3"), "all indexes are whole", 120)
    nodes.wait_until_healthy()
