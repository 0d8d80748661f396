"""A node that is cut off from the other nodes sends its clients away, and takes them back when it has recovered."""

import pytest
from harness import is_error, until


def test_isolated_node_sheds_its_clients_once(cluster):
    node, *others = nodes = cluster(3, partitions=16)
    idle, blocked = node.client(), node.client()
    assert idle("SET", "k", "v") == "OK"
    assert node.gyre("put", "--w=all", "plain", "v").code == 0
    blocked.send([["PING"], ["BLPOP", "queue", 0]])
    until(lambda: "blpop" in idle("CLIENT", "LIST").lower(), "the node has received BLPOP")
    # BLPOP fails if the peers stop during its first read. A node runs the pops of a key in order, so this waits for that read.
    assert idle("LPOP", "queue") is None
    assert node.http("GET", "/readyz").status == 200

    with others[0].paused(), others[1].paused():
        until(lambda: node.http("GET", "/readyz").status == 503, "the node is not ready")
        assert node.http("GET", "/readyz").text.startswith("degraded (isolated): ")
        assert node.http("GET", "/healthz").status == 200
        assert blocked.reply() == "PONG"
        for client in idle, blocked:
            with pytest.raises(ConnectionError):
                pytest.fail(f"the node replied {client.reply()!r} instead of closing the connection")

        later = node.client()
        assert later("SENTINEL", "MASTER", "gyre")[9].startswith("s_down")
        assert is_error(later("GET", "k"), "UNAVAILABLE")
        assert is_error(later("BLPOP", "queue", 0), "UNAVAILABLE")
        assert node.http("GET", "/buckets/default/keys/plain?r=1").text == "v"
        check = node.gyre("status", "--check", "--timeout=2s", code=1)
        assert check.stdout.startswith("not healthy: n1 is degraded (isolated): ")
        until(lambda: any(text.startswith("too few nodes") for text in node.http("GET", "/v1/status").json()["problems"]), "status says so")
        until(lambda: node.metrics("gyre_health_fault")['{fault="isolated"}'] == 1, "the metric shows the fault")
        assert node.metric("gyre_sheds_clients") == 1

    nodes.wait_until_healthy()
    assert node.http("GET", "/readyz").status == 200
    assert later("GET", "k") == "v"
    log = node.log()
    assert "node n1 is degraded (isolated)" in log and "node n1 is healthy again" in log
    assert log.count("closing the Redis connections of node n1") == 1
