"""Counters and collections merge by the same rules in the default bucket, whose plain values stay siblings."""

from concurrent.futures import ThreadPoolExecutor
from threading import Event

from harness import until
from harness.regions import Network, wait_for_regions


def values(node, key):
    """The values of the key's siblings."""
    return sorted(value for value, _, _ in node.client()("GYRE.GET", "default", key)[1])


def members(node, key):
    response = node.http("GET", f"/types/sets/buckets/default/datatypes/{key}")
    return response.status == 200 and response.json()["value"]


def test_a_counter_or_collection_replaces_no_siblings(cluster):
    (node,) = cluster(1, replicas=1)
    for value in "hello", "2":
        node.gyre("put", "key", value, "--blind")
    assert "has siblings" in node.gyre("incr", "key", code=64).stderr
    assert node.http("POST", "/types/counters/buckets/default/datatypes/key", "1").status == 400
    assert values(node, "key") == ["2", "hello"]
    node.gyre("put", "key", "2")
    assert node.gyre("incr", "key").stdout.strip() == "3"


def test_a_busy_counter_is_deleted(cluster):
    (node,) = cluster(1, replicas=1)
    path = "/types/counters/buckets/default/datatypes/busy"
    is_done = Event()

    def increment():
        while not is_done.is_set():
            assert node.http("POST", path, "1").status == 204

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(increment) for _ in range(4)]
        try:
            for _ in range(20):
                node.gyre("incr", "busy", "--by=1000000000")
                node.gyre("delete", "busy")
                assert all(int(value) < 1_000_000_000 for value in values(node, "busy"))
        finally:
            is_done.set()
    for writer in writers:
        writer.result()


def test_a_delete_removes_only_what_it_has_seen(cluster):
    network = Network(cluster)
    (eu,) = network.region("eu", 1, replicas=1)
    (us,) = network.region("us", 1, replicas=1)
    eu.gyre("region", "add", "us", us.settings["advertise_region"])
    wait_for_regions(eu)
    for key in "counter", "replaced":
        eu.gyre("incr", key, "--by=40")
    eu.gyre("put", "number", "40")
    eu.gyre("collection", "set", "--add=old")
    until(lambda: all(values(us, key) for key in ("counter", "replaced", "number", "set")), "the keys have arrived")

    with network.cut():
        eu.gyre("delete", "counter")
        eu.gyre("delete", "number")
        assert eu.http("DELETE", "/buckets/default/keys/set").status == 204
        eu.gyre("put", "replaced", "text")
        for key in "counter", "number", "replaced":
            us.gyre("incr", key, "--by=5")
        us.gyre("collection", "set", "--add=new")

    for node in eu, us:
        until(lambda node=node: values(node, "counter") == values(node, "number") == ["5"], "only the increments remain")
        until(lambda node=node: members(node, "set") == ["new"], "only the new member remains")
        until(lambda node=node: values(node, "replaced") == ["5", "text"], "the plain value stays a sibling")
