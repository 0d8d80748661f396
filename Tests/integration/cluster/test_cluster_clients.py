"""Redis Cluster clients work with `--resp-cluster redirect`, count each key once, and continue when a node is killed."""

import contextlib
import threading

import pytest
from cluster_clients import KEYS, agreed_map, assert_each_key_once, glide_scan, import_glide, redis_py, tool, valkey_glide
from harness import SECRET, is_error, until


def first_scanned(nodes):
    """The node with slot 0, at which valkey-glide begins a scan."""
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
    nodes = cluster(5, partitions=16, resp_cluster="redirect")
    victim = first_scanned(nodes)
    survivor = next(node for node in nodes if node is not victim)
    with redis_py(victim) as python, valkey_glide(victim) as valkey:
        assert valkey.mset(dict.fromkeys(KEYS, "1")) == "OK"
        assert_each_key_once(python)
        assert valkey.dbsize() == len(KEYS)
        assert glide_scan(valkey) == KEYS

        assert glide_scan_across_crash(valkey, victim.kill) == KEYS
        agreed_map(nodes)
        assert [python.incr(key) for key in KEYS] == [2] * len(KEYS)
        assert valkey.mget(KEYS) == [b"2"] * len(KEYS)
        assert_each_key_once(python)
        assert tool("redis-cli", survivor, "-c", "GET", KEYS[0]) == "2\n"
        assert "requests per second" in tool("redis-benchmark", survivor, "--cluster", "-t", "get", "-n", "500", "-c", "4", "-q")

        nodes.start()
        agreed_map(nodes)
        until(lambda: python.mget_nonatomic(KEYS) and len(python.get_primaries()) == 5, "redis-py uses the node again")
        assert_each_key_once(python)

    report = tool("redis-cli", survivor, "--cluster", "check", f"{survivor.host}:{survivor.ports['resp']}")
    assert f"{len(KEYS)} keys in 5 " in report
    assert "All nodes agree about slots configuration" in report
    assert "All 16384 slots covered" in report


@pytest.mark.long
def test_valkey_glide_continues_a_scan_whose_node_is_killed_before_it_replies(cluster):
    nodes = cluster(5, partitions=16, resp_cluster="redirect")
    victim = first_scanned(nodes)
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


def test_cluster_clients_use_tls_and_log_in(cluster):
    nodes = cluster(2, partitions=16, resp_cluster="redirect", certificates=True)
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
    nodes = cluster(2, partitions=16, resp_cluster="redirect")
    (target,) = cluster(1, partitions=16, prefix="target")
    agreed_map(nodes)
    source = nodes[0]
    assert source.client().pipeline([["GYRE.STANDALONE"], *(["SET", key, 1] for key in KEYS)]) == ["OK"] * (1 + len(KEYS))
    assert target.client().pipeline([["SET", key, 1] for key in [*KEYS[:100], "extra"]]) == ["OK"] * 101
    target.gyre("import", f"redis://{source.host}:{source.ports['resp']}", "--prune")
    assert sorted(target.client()("KEYS", "*")) == KEYS
