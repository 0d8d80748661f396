"""A region is recognized by its addresses."""

import shutil

from harness import served, until
from harness.regions import wait_for_regions


def region(cluster, name, count=1, **options):
    return cluster(count, prefix=name, region=name, partitions=8, **options)


def link(node):
    return node.json("region", "list", admin=True)["regions"][0]


def move(cluster, node):
    node.stop()
    node.ports["listen"] = cluster.port()
    node.start()


def test_a_copy_of_a_stopped_region_is_not_admitted(cluster):
    (eu,) = region(cluster, "eu")
    (us,) = region(cluster, "us")
    us.gyre("put", "--bucket=carts", "ada", "apples")
    eu.gyre("region", "add", "us", us.address)
    wait_for_regions(eu)
    us.stop()
    (copy,) = region(cluster, "us", start=False)
    copy.start(data=shutil.copytree(us.data, cluster.directory / "staging"))
    copy.gyre("bucket", "clear", "carts", "--yes")

    def is_emptied():
        return eu.gyre("get", "--bucket=carts", "ada", code=None).code != 0

    until(lambda: "has not reached this node" in (link(copy)["fault"] or "") or is_emptied(), "the copy is refused or has sent its deletes")
    assert not is_emptied()
    assert link(eu)["connected"] == 0
    us.start()
    wait_for_regions(eu)
    assert not is_emptied()


def test_nodes_change_their_addresses_one_at_a_time(cluster):
    (eu,) = region(cluster, "eu")
    us = region(cluster, "us", 2)
    eu.gyre("region", "add", "us", us[0].address)
    wait_for_regions(eu)
    for node, other in us, reversed(us):
        node.configure(seed=other.address)
        move(cluster, node)
        assert served(lambda node=node: eu.client()("SET", "moved", node.name)) == "OK"
        wait_for_regions(eu)
        assert served(lambda node=node: node.client()("GET", "moved")) == node.name


def test_a_region_whose_addresses_have_all_changed_is_added_again(cluster):
    (eu,) = region(cluster, "eu")
    (us,) = region(cluster, "us")
    eu.gyre("region", "add", "us", us.address)
    wait_for_regions(eu)
    move(cluster, us)
    us.gyre("put", "cart", "apples")
    until(lambda: "run 'gyre region add us HOST:PORT' in region eu" in (link(us)["fault"] or ""), "us reports the remedy")
    eu.gyre("region", "add", "us", us.address)
    wait_for_regions(eu)
    assert eu.gyre("get", "--raw", "cart").stdout == "apples"
