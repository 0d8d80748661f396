"""Transactions with quorums below a majority, as docs/guarantees.md describes them."""

from harness import is_error, until


def test_last_node_runs_a_transaction_key_by_key_unless_sloppy_is_off(cluster):
    nodes = cluster(3, partitions=64)
    nodes[0].gyre("bucket", "set", "redis", "r=1", "w=1", "sloppy=on", admin=True)
    for node in nodes[1:]:
        node.stop()
    client = nodes[0].client()
    until(lambda: client("MSET", "a", 1, "b", 1) == "OK", "the other owners are declared down")
    until(lambda: nodes[0].metric("gyre_transactions_not_atomic_total") > 0, "the metric counts the transaction")

    nodes[0].gyre("bucket", "set", "redis", "sloppy=off", admin=True)
    assert is_error(client("MSET", "a", 2, "b", 2), "UNAVAILABLE")
    assert [client("GET", key) for key in "ab"] == ["1", "1"]
