"""Linking regions does not end strict mode."""

import pytest
from harness import is_error, served, until
from harness.regions import Network, wait_for_regions


def region(cluster, name):
    return cluster(1, prefix=name, region=name, partitions=8)[0]


def home(node, bucket):
    return node.json("bucket", "show", bucket).get("home")


def test_a_lock_has_one_holder_while_the_link_is_cut(cluster):
    network = Network(cluster)
    (eu,) = network.region("eu", 1, replicas=1)
    (us,) = network.region("us", 1, replicas=1)
    output = eu.gyre("region", "add", "us", us.settings["advertise_region"]).stdout
    with network.cut():
        assert served(lambda: eu.client()("SET", "lock", "eu", "NX")) == "OK"
        assert is_error(us.client()("SET", "lock", "us", "NX"), "READONLY")
    assert "only region eu accepts writes to 16 buckets" in output

    us.gyre("bucket", "set", "jobs", "strict=on")
    assert us.http("DELETE", "/buckets/redis/props").status == 204
    assert (home(us, "jobs"), home(us, "redis")) == ("us", "eu")


def test_clusters_that_both_have_keys_need_a_choice_and_none_is_remembered(cluster):
    eu, us = region(cluster, "eu"), region(cluster, "us")
    for node in eu, us:
        assert served(lambda node=node: node.client()("SET", node.name, 1)) == "OK"
    assert "--home eu or --home us" in eu.gyre("region", "add", "us", us.address, code=64).stderr
    eu.gyre("region", "add", "us", us.address, "--home=none")
    wait_for_regions(eu)
    us.restart()
    assert served(lambda: us.client()("SET", "lock", "us")) == "OK"
    us.gyre("bucket", "set", "jobs", "strict=on")
    assert home(us, "jobs") is None


def test_all_homes_move_with_one_command(cluster):
    eu, us = region(cluster, "eu"), region(cluster, "us")
    assert served(lambda: us.client()("SET", "lock", "us")) == "OK"
    eu.gyre("region", "add", "us", us.address)
    wait_for_regions(eu)
    assert home(eu, "redis:15") == "us"
    us.kill()
    eu.gyre("region", "remove", "us", "--force")
    assert "run 'gyre region move-homes us eu'" in eu.gyre("status", "--check", code=1).stdout
    assert len(eu.json("region", "move-homes", "us", "eu")["moved"]) == 16
    assert eu.client()("DEL", "lock") == 1
    until(lambda: eu.is_healthy(1), "no bucket has a removed home")


@pytest.mark.long
def test_a_move_from_a_home_that_is_down_names_the_way_out(cluster):
    eu, us = region(cluster, "eu"), region(cluster, "us")
    eu.gyre("region", "add", "us", us.address, "--home=us")
    us.stop()
    said = eu.gyre("region", "move-homes", "us", "eu", code=2, timeout=120).stderr
    assert "is still us" in said and "add --force" in said
    assert home(eu, "redis") == "us"
    eu.gyre("region", "move-homes", "us", "eu", "--force")
    assert served(lambda: eu.client()("SET", "lock", "eu", "NX")) == "OK"
