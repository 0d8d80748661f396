"""`gyre bucket list --all` uses the key counts of the nodes, and scans the keys only if it must."""

from harness import until


def buckets_with_keys(node):
    return [bucket["bucket"] for bucket in node.json("bucket", "list", "--all")["buckets"] if bucket["has_keys"]]


def test_only_buckets_with_live_keys_are_listed(cluster):
    nodes = cluster(3, partitions=16)
    first = nodes[0]
    for bucket in ("carts", "emptied"):
        first.gyre("put", "key", "value", f"--bucket={bucket}", "--w=all")
    first.gyre("delete", "key", "--bucket=emptied", "--w=all")
    assert first.client()("SET", "key", "value") == "OK"
    until(lambda: first.json("usage", code=None)["exact"], "the counts are exact")
    assert buckets_with_keys(first) == ["carts", "redis"]
    assert first.json("bucket", "list")["buckets"] == []

    # The counts of a node that is down are unknown.
    nodes[2].stop()
    first.gyre("put", "key", "value", "--bucket=later")
    assert buckets_with_keys(first) == ["carts", "later", "redis"]


def test_the_counts_are_used_instead_of_a_scan(cluster):
    # A scan needs two replicas, so it cannot succeed here.
    (node,) = cluster(1, partitions=16, replicas=3, wait=False)
    until(lambda: node.json("status")["cluster_id"], "the cluster has formed")
    node.gyre("put", "key", "value", "--bucket=carts", "--blind", "--w=one")
    until(lambda: node.json("usage", code=None)["exact"], "the counts are exact")
    node.gyre("keys", "--bucket=carts", code=2)
    assert buckets_with_keys(node) == ["carts"]
