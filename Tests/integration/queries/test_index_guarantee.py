"""A secondary index has every acknowledged write, and no replaced one, whatever happens to the cluster."""

import itertools
import threading

from harness import together, until
from harness.regions import wait_for_regions
from rows import found, query, results, run_all

KEYS = [f"k{number:03}" for number in range(300)]


def write(node, term, keys=KEYS):
    """Replaces the values of the keys."""
    contexts = [result["context"] for result in results(node, [{"op": "get", "key": key} for key in keys], "b")]
    puts = [
        {"op": "put", "key": key, "value": "v", "context": context, "indexes": {"t_bin": term}}
        for key, context in zip(keys, contexts, strict=True)
    ]
    run_all(node, puts, "b")


def pairs(term, keys=KEYS):
    return [(term, key) for key in keys]


def test_a_stale_replica_neither_hides_nor_revives_a_term(cluster):
    nodes = cluster(3, hints=0, anti_entropy="off")
    write(nodes[0], "old")
    until(lambda: {row["keys"] for row in nodes[0].json("status")["nodes"]} == {len(KEYS)}, "all owners have the keys")
    nodes[2].stop()
    write(nodes[0], "new", KEYS[:200])
    run_all(nodes[0], [{"op": "delete", "key": key} for key in KEYS[200:250]], "b")
    nodes[0].stop()
    nodes[2].start()
    until(lambda: query(nodes[2], "b", index="t_bin", term="none").status == 200, "the two nodes are connected")
    assert found([nodes[2]], "b", "t_bin", term="old", limit=7) == pairs("old", KEYS[250:])
    assert found([nodes[2]], "b", "t_bin", term="new", limit=7) == pairs("new", KEYS[:200])


def test_every_write_is_found_at_once_while_nodes_join_and_leave(cluster):
    nodes = cluster(4)
    write(nodes[0], "lasting")
    is_over = threading.Event()

    def check():
        for number in itertools.count():
            if is_over.is_set():
                return number
            changing = [f"c{place}" for place in range(20)]
            write(nodes[0], f"round {number}", changing)
            assert found(nodes[:2], "b", "t_bin", limit=200) == pairs("lasting") + pairs(f"round {number}", sorted(changing))

    def change_ring():
        try:
            nodes.add()
            nodes[0].gyre("leave", "n3")
            assert nodes[2].wait_for_exit() == 0
        finally:
            is_over.set()

    assert together(check, change_ring)[0] > 3


def test_terms_reach_a_restored_cluster_a_linked_region_and_the_change_feed(cluster, tmp_path):
    eu = cluster(3, prefix="eu", region="eu")
    write(eu[0], "old")
    eu[0].gyre("backup", tmp_path / "backup")
    restored = cluster(3, prefix="restored")
    restored[0].gyre("restore", tmp_path / "backup", admin=True)
    assert found(restored, "b", "t_bin") == pairs("old")
    restored.stop()

    us = cluster(3, prefix="us", region="us")
    eu[0].gyre("region", "add", "us", us[0].address)
    watcher = cluster.spawn(cluster.binary, "watch", "--bucket=b", "--json", f"--node={eu[0].address}", "--timeout=20s")
    write(eu[0], "new", KEYS[:100])
    wait_for_regions(eu[0])
    assert found(us, "b", "t_bin") == pairs("new", KEYS[:100]) + pairs("old", KEYS[100:])
    until(lambda: write(eu[0], "fed", KEYS[:1]) or '"indexes":{"t_bin":["fed"]}' in watcher.log(), "the feed shows the term", interval=0.3)


def test_a_user_sees_terms_only_with_the_permission_to_read_and_list_the_bucket(cluster):
    (node,) = cluster(1)
    write(node, "secret", KEYS[:1])
    grants = {"reader": "read:b", "lister": "list:b", "other": "read,list:c", "both": "read,list:b"}
    for user, grant in grants.items():
        node.add_user(user, grant)
    node.require_login()
    for user in grants:
        answers = [
            query(node, "b", user=user, index="t_bin", keys_only="true").text,
            node.http("GET", "/buckets/b/index/t_bin/a/z?return_terms=true", user=user).text,
            repr(node.client(user)("GYRE.QUERY", "b", "INDEX", "t_bin")),
            node.gyre("query", "--bucket=b", "--index=t_bin", "--keys-only", user=user, code=None).output,
        ]
        assert [KEYS[0] in answer and "secret" in answer for answer in answers] == [user == "both"] * 4, answers
