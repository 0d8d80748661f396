"""Real nodes with wrong clocks and full hint stores.

usage: safeguards.py GYRE OFFSET_LIBRARY [TEST…]     the library is built from Tests/clocks/offset.c
"""

import json
import signal
import subprocess
import sys
import tempfile
import time
import traceback
import urllib.error
import urllib.request

from nodes import cluster, is_error, served, settle, until

GYRE, OFFSET_LIBRARY = sys.argv[1:3]


def gyre(node, *words):
    line = [GYRE, *words, f"--node=127.0.0.1:{node.ports['listen']}", "--timeout=10s"]
    return subprocess.run(line, capture_output=True, text=True, check=False)


def status(node):
    return json.loads(gyre(node, "status", "--json").stdout)


def start_with_clock_ahead(node, seconds):
    node.command = ["env", f"LD_PRELOAD={OFFSET_LIBRARY}", f"TEST_CLOCK_OFFSET={seconds}", *node.command]
    node.start()


def fill(node):
    commands = [["SET", "lock", "ann", "NX", "EX", 600], ["HSET", "cart", "a", 1, "b", 2], ["EXPIRE", "cart", 3600], ["SET", "plain", "v"]]
    client = node.client()
    assert [served(lambda command=command: client(*command)) for command in commands] == ["OK", 2, 1, "OK"]


def expect_intact(node):
    client = node.client()
    assert served(lambda: client("SET", "lock", "bob", "NX"), 30) is None
    assert served(lambda: client("HSET", "cart", "c", 3)) == 1
    assert client("HMGET", "cart", "a", "b", "c") == ["1", "2", "3"]


def a_starting_node_learns_the_time(home):
    with cluster(GYRE, home, 3, "--partitions=64") as (n1, n2, n3):
        fill(n1)
        n2.stop()
        n3.stop()
        start_with_clock_ahead(n3, 7200)
        expect_intact(n3)
        assert any("the clock of n3 is 7" in problem and "ahead" in problem for problem in status(n1)["problems"])


def clocks_without_a_majority_refuse(home):
    with cluster(GYRE, home, 3, "--partitions=64") as (n1, n2, n3):
        fill(n1)
        for node in (n1, n2, n3):
            node.stop()
        n1.start()
        start_with_clock_ahead(n3, 7200)
        client = n3.client()
        assert served(lambda: client("GET", "plain"), 30) == "v"
        assert served(lambda: client("INCR", "count"), 30) == 1
        script = ["EVAL", "return redis.call('HSET', KEYS[1], 'c', 3)", 1, "cart"]
        for command in (["SET", "lock", "bob", "NX"], ["HSET", "cart", "c", 3], script):
            reply = client(*command)
            assert is_error(reply, "UNAVAILABLE") and "clocks of the nodes disagree" in reply, (command, reply)
        done = gyre(n3, "get", "--bucket=redis", "lock")
        assert done.returncode != 0 and "clocks of the nodes disagree" in done.stderr, done
        try:
            urllib.request.urlopen(f"http://127.0.0.1:{n3.ports['http']}/buckets/redis/keys/lock", timeout=30)
            raise AssertionError("HTTP has judged a TTL")
        except urllib.error.HTTPError as error:
            assert error.code == 503, error
        problems = status(n1)["problems"]
        assert any(problem.startswith("n3 refuses requests that depend on the time") for problem in problems), problems
        assert not any(problem.startswith("the clock of n1") for problem in problems), problems
        n2.start()
        expect_intact(n3)


def regions_remove_by_the_earliest_clock(home):
    flags = "--replicas=1", "--partitions=16", "--expiry-delay=10s", "--anti-entropy=1s"
    other = tempfile.mkdtemp(dir=home)
    with cluster(GYRE, home, 1, "--region=eu", *flags) as (eu,), cluster(GYRE, other, 1, "--region=us", *flags) as (us,):
        us.stop()
        start_with_clock_ahead(us, 600)
        until(lambda: gyre(eu, "region", "add", "us", f"127.0.0.1:{us.ports['listen']}").returncode == 0, "the regions are linked")
        # A write in us carries that region's time to the dates of eu, after which us takes the writes of eu for recent.
        assert served(lambda: us.client()("SET", "from us", "v")) == "OK"
        client = eu.client()
        until(lambda: client("GET", "from us") == "v", "the link carries writes")
        keys = [f"session:{number}" for number in range(100)]
        assert client.pipeline([["SET", key, "v", "EX", 601] for key in keys]) == ["OK"] * len(keys)
        assert client("SET", "brief", "v", "EX", 2) == "OK"

        def is_collected():
            return all(json.loads(gyre(node, "status", "--json").stdout)["nodes"][0]["keys"] <= len(keys) + 1 for node in (eu, us))

        assert gyre(eu, "region", "wait", "--for=60s").returncode == 0
        until(is_collected, "a key that has expired in both regions is removed")
        assert gyre(eu, "region", "wait", "--for=60s").returncode == 0
        assert client("EXISTS", *keys) == len(keys)


def expect_complete_when_healthy(nodes, keys):
    """Starts the last node again. By the time status says healthy, every key has its three replicas."""
    last = nodes[-1]
    last.start()
    settle(GYRE, nodes)
    held = sum(row["keys"] for row in status(last)["nodes"])
    assert held == 3 * keys, f"healthy with {held} of {3 * keys} replicas"


def refused_hints_lead_to_a_comparison(home):
    with cluster(GYRE, home, 3, "--hints=1MiB") as nodes:
        nodes[2].stop(signal.SIGKILL)
        client = nodes[0].client()
        for number in range(400):
            assert served(lambda number=number: client("SET", f"key:{number}", "x" * 15_000)) == "OK"
        nodes[0].stop()
        nodes[0].start()
        expect_complete_when_healthy(nodes, 400)


def refused_hints_of_transactions_on_five_nodes(home):
    """The coordinator of a transaction need not own its keys, and then has no copy to compare."""
    with cluster(GYRE, home, 5, "--hints=0", "--partitions=64") as nodes:
        client = nodes[0].client()
        until(lambda: status(nodes[0])["transactions"] is None, "transactions are atomic")
        nodes[4].stop(signal.SIGKILL)
        for number in range(100):
            assert served(lambda number=number: client("MSET", f"a:{number}", "v", f"b:{number}", "v"), 30) == "OK"
        expect_complete_when_healthy(nodes, 200)


TESTS = [
    a_starting_node_learns_the_time,
    clocks_without_a_majority_refuse,
    regions_remove_by_the_earliest_clock,
    refused_hints_lead_to_a_comparison,
    refused_hints_of_transactions_on_five_nodes,
]
chosen = [test for test in TESTS if test.__name__ in sys.argv[3:]] or TESTS
failed = 0
for test in chosen:
    with tempfile.TemporaryDirectory() as directory:
        began = time.monotonic()
        try:
            test(directory)
            print(f"ok: {test.__name__} ({time.monotonic() - began:.1f} s)")
        except (AssertionError, OSError, ValueError):
            failed += 1
            print(f"FAILED: {test.__name__}\n{traceback.format_exc()[-800:]}")
print(f"{len(chosen) - failed} passed, {failed} failed")
sys.exit(failed > 0)
