"""Redis commands in a cluster that has nodes of both releases."""

import pytest
import redis
from harness import until


@pytest.mark.long
def test_default_ttls_and_field_expiry_in_a_mixed_cluster(cluster, previous):
    nodes = cluster(4, partitions=16, binary=previous)
    nodes[0].gyre("bucket", "set", "redis", "ttl=1h")
    nodes[0].restart(binary=cluster.binary)
    nodes.wait_until_healthy()
    new, old = nodes[0].client(), nodes[1].client()
    # Some of these keys have no replica on the node that receives the command.
    for key in range(20):
        assert (old("INCR", f"old{key}"), new("INCR", f"new{key}")) == (1, 1)
        assert new("TTL", f"old{key}") > 0 and old("TTL", f"new{key}") > 0
        assert (new("PERSIST", f"old{key}"), new("INCR", f"old{key}"), old("TTL", f"old{key}")) == (1, 2, -1)
    assert (new("HSET", "hash", "f", "v"), new("HEXPIRE", "hash", 600, "FIELDS", 1, "f")) == (1, [1])
    assert (old("HSET", "hash", "g", "w"), new("HLEN", "hash")) == (1, 2)


@pytest.mark.long
@pytest.mark.parametrize("mode", ["redirect", "on"])
def test_cluster_clients_find_every_key_during_the_upgrade(cluster, previous, mode):
    nodes = cluster(3, partitions=16, binary=previous, resp_cluster=mode)
    keys = {f"key{number}" for number in range(60)}
    nodes[0].client().pipeline([["GYRE.STANDALONE"], *(["SET", key, "v"] for key in keys)])
    for upgraded in nodes:
        upgraded.restart(binary=cluster.binary, resp_cluster="redirect")
        nodes.wait_until_healthy()
        until(lambda node=upgraded: "cluster_my_epoch:0" not in node.client()("CLUSTER", "INFO"), "the node has slots")
        for seed in nodes:
            with redis.RedisCluster(seed.host, seed.ports["resp"], decode_responses=True) as client:
                assert set(client.keys(target_nodes=client.PRIMARIES)) == keys
                assert client.mget_nonatomic(sorted(keys)) == ["v"] * len(keys)
