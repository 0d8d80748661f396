"""A region that cannot store some records, and a region that has not yet received all keys."""

import pytest
from harness import until


def link(node):
    return node.json("region", "list", admin=True)["regions"][0]


def write(node, database, count):
    client = node.client()
    assert client("SELECT", database) == "OK"
    for first in range(0, count, 1_000):
        assert set(client.pipeline([["SET", f"k{n}", n] for n in range(first, first + 1_000)])) == {"OK"}


def count_keys(node, database, count):
    client = node.client()
    assert client("SELECT", database) == "OK"
    return sum(client("EXISTS", *(f"k{n}" for n in range(first, first + 500))) for first in range(0, count, 500))


@pytest.mark.parametrize(
    ("count", "default_writes"),
    [
        (2_000, 1),
        pytest.param(80_000, 1, marks=pytest.mark.long),
        pytest.param(80_000, 2, marks=pytest.mark.long),
    ],
)
def test_a_bucket_that_needs_all_replicas_does_not_stop_the_link(cluster, count, default_writes):
    """With a default W of 1, the receiver acknowledges the records. With 2, they fail and are left to a comparison."""
    (eu,) = cluster(1, prefix="eu", region="eu", partitions=16, memory="256MiB")
    us = cluster(2, prefix="us", region="us", partitions=16, memory="256MiB", writes=default_writes)
    eu.gyre("region", "add", "us", us[0].address, "--timeout=10s")
    eu.gyre("bucket", "set", "redis:1", "w=all", "r=one")
    eu.gyre("bucket", "set", "other", "w=one", "r=one")
    eu.gyre("region", "wait", "--for=60s")
    us[1].kill()

    write(eu, 1, count)
    for key in "a", "b", "c":
        eu.gyre("put", "--bucket=other", key, "crossed")
        until(lambda key=key: "crossed" in us[0].gyre("get", "--bucket=other", key, code=None).stdout, "another bucket's key has arrived")
    until(lambda: link(eu)["lag_s"] == 0, "no record is waiting", interval=0.5)
    assert eu.gyre("region", "wait", "--for=1s", code=None).code != 0
    assert max(node.memory_bytes("VmHWM") for node in (eu, us[0])) >> 20 < 256 + 128

    us[1].start()
    eu.gyre("region", "wait", "--for=150s", timeout=160)
    assert count_keys(us[1], 1, count) == count


def test_a_new_region_is_not_ready_until_its_first_fill_has_finished(cluster):
    eu = cluster(2, prefix="eu", region="eu", partitions=16)
    us = cluster(2, prefix="us", region="us", partitions=16)
    write(eu[0], 0, 2_000)
    eu[0].gyre("region", "add", "us", us[0].address, "--timeout=10s")
    # The fill cannot finish without this node, which begins its comparison no earlier than 1.2 s after the link.
    eu[1].kill()

    def is_waiting(node):
        response = node.http("GET", "/readyz")
        return (response.status, response.text) == (503, "waiting for the first fill from region eu\n")

    until(lambda: all(map(is_waiting, us)), "no node of the new region is ready")
    us[1].restart()
    until(lambda: is_waiting(us[1]), "the restarted node still waits")
    assert "the first fill from region eu has not finished" in us[1].gyre("status", "--check", code=1).output
    assert link(us[0])["filling"] is True
    until(lambda: 'gyre_region_filling{region="eu"} 1' in us[0].http("GET", "/metrics").text, "the metric shows the fill")

    eu[1].start()
    until(lambda: us[1].http("GET", "/readyz").status == 200, "the fill has finished")
    assert count_keys(us[1], 0, 2_000) == 2_000
    us.wait_until_healthy()
    until(lambda: link(us[0])["incoming_lag_s"] == 0, "nothing is on its way")
    assert "incoming lag" in us[0].gyre("status").stdout
    assert "INCOMING" in us[0].gyre("region", "list").stdout
