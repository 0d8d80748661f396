"""A region whose clock is ahead does not remove keys that have yet to expire in another region."""

from harness import served, until


def test_regions_remove_expired_keys_by_the_earliest_clock(cluster):
    options = {"partitions": 16, "expiry_delay": "10s", "anti_entropy": "1s"}
    (eu,) = cluster(1, region="eu", **options)
    (us,) = cluster(1, region="us", **options)
    us.restart(env=cluster.clock_offset(600))
    until(lambda: eu.gyre("region", "add", "us", us.address, "--home=none", code=None).code == 0, "the regions are linked")
    # A write in us advances the timestamps of eu to the time of us. After that, us regards the writes of eu as recent.
    assert served(lambda: us.client()("SET", "from us", "v")) == "OK"
    client = eu.client()
    until(lambda: client("GET", "from us") == "v", "the link carries writes")
    keys = [f"session:{number}" for number in range(100)]
    assert client.pipeline([["SET", key, "v", "EX", 601] for key in keys]) == ["OK"] * len(keys)
    assert client("SET", "brief", "v", "EX", 2) == "OK"

    def is_collected():
        return all(node.json("status")["nodes"][0]["keys"] <= len(keys) + 1 for node in (eu, us))

    eu.gyre("region", "wait", "--for=60s")
    until(is_collected, "a key that has expired in both regions is removed", interval=0.25)
    eu.gyre("region", "wait", "--for=60s")
    assert client("EXISTS", *keys) == len(keys)
