"""Counters and collections merge by the same rules in the default bucket, whose plain values stay siblings."""

from harness import until
from harness.regions import Network, wait_for_regions


def values(node, key):
    """The values of the key's siblings."""
    return sorted(value for value, _, _ in node.client()("GYRE.GET", "default", key)[1])


def members(node, key):
    response = node.http("GET", f"/types/sets/buckets/default/datatypes/{key}")
    return response.status == 200 and response.json()["value"]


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
