"""Redis Cluster clients work with `--resp-cluster on`, count each key once, and continue when a node is killed."""

import contextlib
import threading

import pytest
from cluster_clients import KEYS, agreed_map, assert_each_key_once, check_commands, glide_scan, import_glide, redis_py, tool, valkey_glide
from harness import SECRET, is_error, until


def listing_node(nodes):
    port = agreed_map(nodes)[0][2]
    return next(node for node in nodes if node.ports["resp"] == port)


def glide_scan_across_crash(client, crash):
    """Calls `crash` after the first page of a scan, and returns the distinct keys of the whole scan.

    valkey-glide raises ConnectionError if it requests the second page before it has noticed that the connection is closed, as it
    does with Valkey. Only that request may fail, and the scan must then continue with the same cursor.
    """
    glide = import_glide()
    cursor = glide.ClusterScanCursor()
    found = []
    while not found and not cursor.is_finished():
        cursor, found = client.scan(cursor, count=50)
    assert 0 < len(found) < len(KEYS)
    crash()
    with contextlib.suppress(glide.ConnectionError):
        cursor, keys = client.scan(cursor, count=50)
        found += keys
    return sorted({key.decode() for key in found} | set(glide_scan(client, cursor=cursor)))


def test_cluster_clients_count_each_key_once_and_survive_a_killed_node(cluster):
    nodes = cluster(5, partitions=16, resp_cluster="on")
    victim = listing_node(nodes)
    survivor = next(node for node in nodes if node is not victim)
    with redis_py(victim) as python, valkey_glide(victim) as valkey:
        check_commands(python, valkey)
        assert valkey.mset(dict.fromkeys(KEYS, "1")) == "OK"
        assert_each_key_once(python)
        assert valkey.dbsize() == len(KEYS)
        assert glide_scan(valkey) == KEYS
        assert survivor.client()("EVAL", "return redis.call('DBSIZE')", 0) == len(KEYS)

        assert glide_scan_across_crash(valkey, victim.kill) == KEYS
        agreed_map(nodes)
        assert [python.incr(key) for key in KEYS] == [2] * len(KEYS)
        assert valkey.mget(KEYS) == [b"2"] * len(KEYS)
        assert_each_key_once(python)
        assert tool("redis-cli", survivor, "-c", "GET", KEYS[0]) == "2\n"
        assert "requests per second" in tool("redis-benchmark", survivor, "--cluster", "-t", "get", "-n", "500", "-c", "4", "-q")

        # This client is not told that the node has returned.
        with redis_py(survivor, protocol=2) as outdated:
            nodes.start()
            agreed_map(nodes)
            assert len(outdated.get_primaries()) == 4
            assert_each_key_once(outdated)
        until(lambda: python.mget_nonatomic(KEYS) and len(python.get_primaries()) == 5, "redis-py uses the node again")
        assert_each_key_once(python)

        # The connections of valkey-glide are older than the map, so each node that has lost one of these tags refuses a scan.
        tags = [key for key in KEYS if python.get_node_from_key(key).port == victim.ports["resp"]]
        for key in [f"{{{tag}}}" for tag in tags[:8]]:
            python.set(key, 1)
            assert glide_scan(valkey, match=f"{key}*") == [key]
            python.delete(key)

    report = tool("redis-cli", survivor, "--cluster", "check", f"{survivor.host}:{survivor.ports['resp']}")
    assert f"{len(KEYS)} keys in 5 " in report
    assert "All nodes agree about slots configuration" in report
    assert "All 16384 slots covered" in report


@pytest.mark.long
def test_valkey_glide_continues_a_scan_whose_node_is_killed_before_it_replies(cluster):
    nodes = cluster(5, partitions=16, resp_cluster="on")
    victim = listing_node(nodes)
    peers = [node for node in nodes if node is not victim]

    def kill_and_resume_peers():
        victim.kill()
        for peer in peers:
            peer.resume()

    def crash_during_next_request():
        # The node reads the request, but cannot reply without its peers.
        for peer in peers:
            peer.pause()
        timer.start()

    timer = threading.Timer(0.2, kill_and_resume_peers)
    with valkey_glide(victim) as valkey:
        assert valkey.mset(dict.fromkeys(KEYS, "1")) == "OK"
        assert glide_scan_across_crash(valkey, crash_during_next_request) == KEYS
    timer.join()


@pytest.mark.long
@pytest.mark.parametrize("protocol", [2, 3])
def test_redis_py_lists_a_hash_tag_although_it_never_reloads_from_the_refusing_node(cluster, protocol):
    nodes = cluster(5, partitions=16, resp_cluster="on")
    seed = listing_node(nodes)
    victim = next(node for node in nodes if node is not seed)
    with redis_py(seed) as client:
        tags = [key for key in KEYS if client.get_node_from_key(key).port == victim.ports["resp"]]
    victim.kill()
    agreed_map(nodes)
    with redis_py(seed, protocol=protocol, dynamic_startup_nodes=False) as client:
        tag = next(tag for tag in tags if client.get_node_from_key(tag).port != seed.ports["resp"])
        key = f"{{{tag}}}:a"
        client.set(key, 1)
        nodes.start()
        agreed_map(nodes)
        assert list(client.scan_iter(match=f"{{{tag}}}:*")) == [key]


def test_cluster_clients_use_tls_and_log_in(cluster):
    nodes = cluster(2, partitions=16, resp_cluster="on", certificates=True)
    nodes[0].add_user("shop", "read,write,list:redis")
    nodes[0].require_login()
    agreed_map(nodes, user="shop")
    assert is_error(nodes[0].client()("CLUSTER", "SLOTS"), "NOAUTH")
    authority = nodes[0].certificates.ca
    with redis_py(nodes[0], ssl=True, ssl_ca_certs=str(authority), username="shop", password=SECRET) as python:
        python.mset_nonatomic(dict.fromkeys(KEYS, "1"))
        assert_each_key_once(python)
    glide = import_glide()
    tls = glide.TlsAdvancedConfiguration(root_pem_cacerts=authority.read_bytes())
    advanced = glide.AdvancedGlideClusterClientConfiguration(connection_timeout=20_000, tls_config=tls)
    with valkey_glide(nodes[1], use_tls=True, credentials=glide.ServerCredentials(SECRET, "shop"), advanced_config=advanced) as valkey:
        assert glide_scan(valkey) == KEYS


def test_import_reads_all_keys_from_any_node_in_cluster_mode(cluster):
    nodes = cluster(2, partitions=16, resp_cluster="on")
    (target,) = cluster(1, partitions=16, prefix="target")
    lister = listing_node(nodes)
    source = next(node for node in nodes if node is not lister)
    assert source.client().pipeline([["SET", key, 1] for key in KEYS]) == ["OK"] * len(KEYS)
    assert target.client().pipeline([["SET", key, 1] for key in [*KEYS[:100], "extra"]]) == ["OK"] * 101
    target.gyre("import", f"redis://{source.host}:{source.ports['resp']}", "--prune")
    assert sorted(target.client()("KEYS", "*")) == KEYS
