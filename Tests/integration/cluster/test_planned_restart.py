"""A node that is stopped gracefully fails no request that other nodes have forwarded to it."""

from harness.faults import Faults

KEYS = [f"key:{number}" for number in range(128)]


def test_writes_that_are_on_their_way_to_a_stopping_node_succeed(cluster):
    faults = Faults(cluster)
    nodes = cluster(4, partitions=64, durability="none", strict_redis="off", env=faults.env)
    with nodes[0].client() as client:
        assert set(client.pipeline([["SET", key, "old"] for key in KEYS])) == {"OK"}
        # Each forwarded write is sent twice, because the round trip is longer than the delay before a resend.
        with faults.slow_link(nodes[0]):
            client.send([["SET", key, key] for key in KEYS])
            assert nodes[3].stop() == 0
            assert {client.reply() for _ in KEYS} == {"OK"}
    assert nodes[1].client().pipeline([["GET", key] for key in KEYS]) == KEYS
