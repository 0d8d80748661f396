"""Bucket properties, refused writes and the audit log of linked regions."""

import json

from harness import is_error, served, until


def region(cluster, name, **options):
    """The only node of a new region."""
    return cluster(1, prefix=name, region=name, partitions=8, **options)[0]


def admin(node, *words, code=0):
    return node.gyre(*words, admin=True, code=code).output


def link(node, other):
    admin(node, "region", "add", other.settings["region"], other.address)
    admin(node, "region", "wait")


def show(node):
    return node.json("bucket", "show", "redis", admin=True)


def test_a_forced_home_survives_another_change_in_the_old_home(cluster):
    eu = region(cluster, "eu")
    us = region(cluster, "us")
    link(eu, us)
    until(lambda: show(us)["home"] == "eu", "us knows the home")

    # The regions never run at the same time, so neither learns of the other's change.
    eu.kill()
    admin(us, "bucket", "set", "redis", "home=us", "--force")
    us.kill()
    eu.start()
    admin(eu, "bucket", "set", "redis", "ttl=1h")
    admin(eu, "bucket", "set", "redis", "w=all")
    us.start()

    until(lambda: show(eu) == show(us), "the regions agree")
    assert show(eu)["home"] == "us"
    assert served(lambda: us.client()("SET", "lock", "us")) == "OK"
    assert 0 < us.client()("TTL", "lock") <= 3600

    refusal = "bucket 'redis' is read-only in this region: its home region is us; connect to a node in region us"
    reply = eu.client()("SET", "lock", "eu")
    assert is_error(reply, "READONLY") and refusal in str(reply)
    assert refusal in admin(eu, "put", "--bucket=redis", "lock", "eu", code=64)
    response = eu.http("PUT", "/buckets/redis/keys/lock", "eu")
    assert response.status == 400 and refusal in response.text


def test_both_regions_audit_each_step_of_a_link_once(cluster, tmp_path):
    logs = {name: tmp_path / f"{name}.audit" for name in ("eu", "us")}
    eu = region(cluster, "eu", audit=logs["eu"])
    us = region(cluster, "us", audit=logs["us"])

    def lines(name):
        complete = logs[name].read_text().split("\n")[:-1]
        return [line for line in map(json.loads, complete) if line.get("listener") == "region"]

    def steps(name):
        return [(line["operation"], line["subject"], line["result"]) for line in lines(name)]

    # us refuses the wrong name, and eu gives up because of the common key.
    admin(eu, "region", "add", "ap", us.address, code=64)
    for node in eu, us:
        assert served(lambda node=node: node.client()("SET", "secret-key", 1)) == "OK"
    assert "secret-key" in admin(eu, "region", "add", "us", us.address, code=64)
    admin(eu, "region", "add", "us", us.address, "--merge", "--home=eu")
    admin(eu, "region", "wait")
    us.restart()
    link(eu, us)
    admin(eu, "region", "remove", "us", "--force")

    for name, path in logs.items():
        until(lambda name=name: ("region unlink", "us", "ok") in steps(name), f"{name} has recorded the removal")
        assert "secret-key" not in path.read_text()
    assert steps("eu") == [
        ("region link", "ap", "failed"),
        ("region link", "us", "failed"),
        ("region link", "us", "ok"),
        ("region unlink", "us", "ok"),
    ]
    assert steps("us") == [
        ("region request", "eu", "refused"),
        ("region request", "eu", "abandoned"),
        ("region request", "eu", "ok"),
        ("region link", "eu", "ok"),
        ("region unlink", "us", "ok"),
    ]
    assert all(line["address"].startswith("127.0.0.1:") for line in lines("us")[:3])
