"""A wrong clock deletes no data, and a node whose hints were refused catches up before the cluster reports that it is healthy."""

from harness import is_error, served


def fill(node):
    commands = [["SET", "lock", "ann", "NX", "EX", 600], ["HSET", "cart", "a", 1, "b", 2], ["EXPIRE", "cart", 3600], ["SET", "plain", "v"]]
    client = node.client()
    assert [served(lambda command=command: client(*command)) for command in commands] == ["OK", 2, 1, "OK"]


def expect_intact(node):
    client = node.client()
    assert served(lambda: client("SET", "lock", "bob", "NX")) is None
    assert served(lambda: client("HSET", "cart", "c", 3)) == 1
    assert client("HMGET", "cart", "a", "b", "c") == ["1", "2", "3"]


def test_a_starting_node_learns_the_cluster_time(cluster):
    n1, n2, n3 = cluster(3, partitions=64)
    fill(n1)
    n2.stop()
    n3.restart(env=cluster.clock_offset(7200))
    expect_intact(n3)
    assert any("the clock of n3 is 7" in problem and "ahead" in problem for problem in n1.json("status")["problems"])


def test_requests_that_depend_on_time_are_refused_without_a_majority_of_clocks(cluster):
    n1, n2, n3 = nodes = cluster(3, partitions=64)
    fill(n1)
    nodes.stop()
    n1.start()
    n3.start(env=cluster.clock_offset(7200))
    client = n3.client()
    assert served(lambda: client("GET", "plain")) == "v"
    assert served(lambda: client("INCR", "count")) == 1
    script = ["EVAL", "return redis.call('HSET', KEYS[1], 'c', 3)", 1, "cart"]
    for command in (["SET", "lock", "bob", "NX"], ["HSET", "cart", "c", 3], script):
        reply = client(*command)
        assert is_error(reply, "UNAVAILABLE") and "nodes' clocks disagree" in reply, (command, reply)
    result = n3.gyre("get", "--bucket=redis", "lock", code=None)
    assert result.code != 0 and "clocks of the nodes disagree" in result.stderr
    assert n3.http("GET", "/buckets/redis/keys/lock").status == 503
    problems = n1.json("status")["problems"]
    assert any(problem.startswith("n3 refuses requests that depend on the time") for problem in problems), problems
    assert not any(problem.startswith("the clock of n1") for problem in problems), problems
    n2.start()
    expect_intact(n3)


def expect_complete_when_healthy(nodes, keys):
    """Starts the last node again. As soon as the cluster is healthy, every key must have three replicas."""
    nodes[-1].start()
    nodes.wait_until_healthy()
    assert sum(row["keys"] for row in nodes[-1].json("status")["nodes"]) == 3 * keys


def test_refused_hints_lead_to_a_comparison(cluster):
    nodes = cluster(3, hints="1MiB", partitions=64)
    nodes[2].kill()
    client = nodes[0].client()
    for number in range(400):
        assert served(lambda number=number: client("SET", f"key:{number}", "x" * 15_000)) == "OK"
    nodes[0].restart()
    expect_complete_when_healthy(nodes, 400)


def test_refused_hints_of_transactions_on_five_nodes(cluster):
    """The coordinator of a transaction need not own its keys, and then has no copy to compare."""
    nodes = cluster(5, hints=0, partitions=64)
    client = nodes[0].client()
    nodes[4].kill()
    for number in range(100):
        assert served(lambda number=number: client("MSET", f"a:{number}", "v", f"b:{number}", "v")) == "OK"
    expect_complete_when_healthy(nodes, 200)
