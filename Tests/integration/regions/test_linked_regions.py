"""Two regions of three nodes, 100 ms apart, with several clients and faults at once.

The long variants use 300,000 keys, or as many as REGION_KEYS says.
"""

import base64
import contextlib
import itertools
import json
import os
import shutil
import signal
import subprocess
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import Error, is_error, served, until
from harness.cli import environment
from harness.process import DIE_WITH_PARENT
from harness.regions import Network

LARGE = pytest.param(int(os.environ.get("REGION_KEYS", "300000")), marks=[pytest.mark.long, pytest.mark.timeout(3600)])


class Linked:
    """The active-active regions `eu` and `us`, linked after eu has received `keys` keys and us the key `own`."""

    def __init__(self, launcher, keys):
        self.keys = keys
        self.network = Network(launcher)
        self.eu = self.network.region("eu")
        self.us = self.network.region("us")
        run_all(self.eu[0], (["SET", f"k{n}", f"{n:0100}"] for n in range(keys)))
        run_all(self.us[0], [["SET", "own", "us"]])
        admin(self.eu[1], "region", "add", "us", remote_address(self.us[2]), "--home=none")
        catch_up(self.eu)
        # Read at once, because tests change these keys.
        self.copied = run_all(self.us[1], (["GET", f"k{n}"] for n in range(keys)))


@pytest.fixture(scope="module", params=[5_000, LARGE])
def linked(module_cluster, request):
    """Linked regions that the tests share. Each test leaves them linked."""
    regions = Linked(module_cluster, request.param)
    yield regions
    regions.eu.kill()
    regions.us.kill()


def admin(node, *words, code=0):
    """Runs a command over the admin socket and returns its output."""
    return node.gyre(*words, admin=True, code=code, timeout=900).output


def remote_address(node):
    return node.settings["advertise_region"]


def link(node):
    return node.json("region", "list", admin=True)["regions"][0]


def catch_up(nodes):
    admin(nodes[0], "region", "wait", "--for=10m")


def restart(node, how=signal.SIGTERM):
    node.restart(how)
    assert not is_error(served(lambda: node.client()("GET", "none")))


def peak_memory(nodes):
    """The largest resident size that one of the nodes has had, in MiB."""
    return max(node.memory_bytes("VmHWM") for node in nodes) >> 20


def run_all(node, commands):
    client = node.client()
    commands = list(commands)
    replies = []
    for first in range(0, len(commands), 100):
        replies += client.pipeline(commands[first : first + 100])
    assert not (errors := [reply for reply in replies if isinstance(reply, Error)]), errors[:3]
    return replies


@contextlib.contextmanager
def writers(nodes, command):
    """Each node gets one command after the other. Yields the list of (number, reply), with None for no reply."""
    results = []
    over = threading.Event()
    numbers = itertools.count()

    def write(node):
        client = None
        while not over.wait(0.003):
            number = next(numbers)
            try:
                client = client or node.client()
                results.append((number, command(client, number)))
            except OSError:
                results.extend([(number, None)] if client else [])
                client = None

    with ThreadPoolExecutor(len(nodes)) as pool:
        futures = [pool.submit(write, node) for node in nodes]
        try:
            yield results
        finally:
            over.set()
        for future in futures:
            future.result()


def test_existing_data_is_copied_when_regions_are_linked(linked):
    eu = linked.eu
    us = linked.us
    assert linked.copied == [f"{n:0100}" for n in range(linked.keys)]
    assert eu[2].client()("GET", "own") == "us"
    until(lambda: "name=us,state=up,lag=0.0," in eu[0].client()("INFO", "replication"), "INFO has the lag")
    assert 'gyre_region_lag_seconds{region="eu"}' in us[0].http("GET", "/metrics").text
    assert link(eu[0])["round_trip_ms"] >= 100


def test_a_link_to_a_wrong_address_is_refused(cluster):
    (eu,) = cluster(1, region="eu", partitions=64)
    (us,) = cluster(1, region="us", partitions=64)
    assert "the remote node is in region us" in admin(eu, "region", "add", "ap", us.address, code=64)
    assert "connection refused" in admin(eu, "region", "add", "us", f"127.0.0.1:{cluster.port()}", code=64)


def test_a_seed_of_another_region_is_refused(cluster, linked):
    (stray,) = cluster(1, prefix="stray", region="us", partitions=64, replicas=None, seed=linked.eu[0].address, wait=False)
    until(lambda: "the node that contacted it is in region us" in admin(stray, "status"), "the node reports why it is alone")
    assert len(linked.eu[0].json("status")["nodes"]) == len(linked.eu)


def test_scripts_and_messages_cross(linked):
    eu = linked.eu
    us = linked.us
    listener, worker = us[1].client(), us[2].client()
    listener("SUBSCRIBE", "news")
    worker.send([["BLPOP", "wake", 20]])
    digest = run_all(eu[0], [["SCRIPT", "LOAD", "return 42"], ["RPUSH", "wake", "up"], *(["PUBLISH", "news", n] for n in range(50))])[0]
    assert [listener.reply()[2] for _ in range(50)] == [str(n) for n in range(50)]
    assert worker.reply() == ["wake", "up"]
    catch_up(eu)
    assert worker("EVALSHA", digest, 0) == 42


def test_a_home_moves_under_load(linked):
    eu = linked.eu
    us = linked.us
    admin(eu[0], "bucket", "set", "redis:1", "home=eu")
    catch_up(eu)
    assert is_error(us[0].client().pipeline([["SELECT", 1], ["LPUSH", "q", 1]])[1], "READONLY")
    assert is_error(us[0].client()("FLUSHALL"), "READONLY") and us[0].client()("EXISTS", "own") == 1
    assert "its home region is eu" in admin(us[1], "put", "--bucket=redis:1", "k", "v", code=64)
    with writers(eu + us, lambda client, _: client.pipeline([["SELECT", 1], ["INCR", "ticket"]])[1]) as results:
        for node, name in (eu[0], "us"), (eu[1], "eu"), (us[0], "us"):
            assert node.json("bucket", "set", "redis:1", f"home={name}", admin=True)["home"] == name
        until(lambda: sum(isinstance(reply, int) for _, reply in results) > 30, "the clients have made progress")
    tickets = sorted(reply for _, reply in results if not is_error(reply, "READONLY"))
    assert len(tickets) > 30 and tickets == list(range(1, len(tickets) + 1))


def test_a_cut_with_a_new_node_and_a_lost_disk(linked):
    eu = linked.eu
    us = linked.us
    tenth = linked.keys // 10
    with linked.network.cut():
        run_all(eu[0], (["SET", f"k{n}", f"{turn:0100}"] for turn in range(10) for n in range(tenth)))
        run_all(us[0], (["DEL", f"k{n}"] for n in range(tenth, 2 * tenth)))
        until(lambda: link(eu[0])["state"] == "down", "the cut is noticed")
        assert "of the change log unsent" in admin(eu[0], "status", "--check", code=1)
        assert link(eu[0])["lag_s"] > 1 and link(eu[0])["waiting_bytes"] > linked.keys * 8
        linked.network.add(eu)
        # The disk that had the deletes in its log.
        us[0].kill()
        shutil.rmtree(us[0].data / "store")
        us[0].start(seed=us[1].address)
        for nodes in eu, us:

            def is_whole(nodes=nodes):
                status = nodes[1].json("status")
                owners = [row for row in status["nodes"] if row["state"] != "removed"]
                return len(status["problems"]) == 1 and [bool(row["share"] and row["keys"]) for row in owners] == [True] * len(nodes)

            until(is_whole, "only the cut is left", 300)
        # Until the cut was noticed, records went into the dead connections.
        before = link(eu[0])["sent_bytes"]
    catch_up(eu)
    for nodes in eu, us:
        assert run_all(nodes[-1], (["GET", f"k{n}"] for n in range(2 * tenth))) == [f"{9:0100}"] * tenth + [None] * tenth
    sent = link(eu[0])["sent_bytes"] - before
    # A tombstone that arrives after a region has dropped it waits for the periodic comparison, which takes ten minutes by default.
    for nodes in eu, us:
        admin(nodes[1], "settings", "set", "anti-entropy=5s")
    until(lambda: all(nodes[0].json("status")["deleted"]["tombstones"] == 0 for nodes in (eu, us)), "the space is back", 300, 0.5)
    for nodes in eu, us:
        admin(nodes[1], "settings", "reset")
    peak = peak_memory(eu + us)
    print(
        f"  {2 * tenth} of {linked.keys} keys changed by {11 * tenth} commands: eu sent {sent / 2 / tenth:.0f} bytes for each; {peak} MiB at most"
    )
    assert sent < 2 * tenth * 450 and peak < 256 + 128


@contextlib.contextmanager
def watching(node, *words, env=None):
    """Runs `gyre watch`, whose output the test reads."""
    command = [*DIE_WITH_PARENT, node.binary, "watch", f"--node={node.address}", "--timeout=20s", *words]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment(env)) as process:
        try:
            yield process
        finally:
            process.kill()


def follow_until(events, wanted):
    """Applies the events of a feed to an empty mirror until it has the wanted values."""
    mirror = {}
    while mirror != wanted:
        event = next(events)
        assert event["event"] != "list_anew"
        if "key" in event:
            mirror[event["key"]] = [sibling["value"] for sibling in event["siblings"]]


def token_after_listing(node):
    """Returns a token without the open ends of a first token, which a restart would invalidate."""
    with watching(node, "--json") as reader:
        first = json.loads(next(reader.stdout))["token"]
    with watching(node, "--json", f"--from={first}") as reader:
        tokens = (json.loads(line)["token"] for line in reader.stdout)
        return next(token for token in tokens if b"\xff" * 9 not in base64.urlsafe_b64decode(token + "=="))


def test_regions_restart_in_turn_while_clients_follow_the_feed(linked):
    """The nodes are restarted as for an upgrade, and then two are killed."""
    eu = linked.eu
    us = linked.us
    token = token_after_listing(us[0])
    with watching(us[0], "--json", "--bucket=redis", "--prefix=fed", f"--from={token}") as reader:
        events = map(json.loads, reader.stdout)
        next(events)
        with writers(eu + us, lambda client, n: client.multi(["INCR", "fed-sum"], ["SET", f"fed{n}", n])) as results:
            for node in eu + us:
                restart(node)
            for node in eu[0], us[1]:
                restart(node, signal.SIGKILL)
            # A transaction that a kill has interrupted keeps its locks until it is resolved.
            for node in eu + us:
                until(lambda node=node: isinstance(node.client().multi(["INCRBY", "fed-sum", 0], ["DEL", "none"]), list), "locks are free")
            until(lambda: sum(isinstance(reply, list) for _, reply in results) > 50, "the clients have made progress")
        catch_up(eu)
        done = [number for number, reply in results if isinstance(reply, list)]
        keys = set(us[0].client()("KEYS", "fed[0-9]*"))
        assert keys >= {f"fed{number}" for number in done} and keys == set(eu[0].client()("KEYS", "fed[0-9]*"))
        assert eu[1].client()("GET", "fed-sum") == us[1].client()("GET", "fed-sum") == str(len(keys))
        eu[0].client()("DEL", gone := keys.pop())
        wanted = {key: [key[3:]] for key in keys} | {"fed-sum": [str(len(keys) + 1)], gone: []}
        follow_until(events, wanted)
    request = urllib.request.Request(f"{us[2].url}/v1/changes?bucket=redis&prefix=fed", headers={"Last-Event-ID": token})
    with urllib.request.urlopen(request, timeout=60) as stream:
        follow_until((json.loads(line[5:]) for line in stream if line.startswith(b"data:")), wanted)


def test_both_change_one_large_sorted_set(linked):
    eu = linked.eu
    us = linked.us
    count = min(linked.keys, 100_000)
    seconds = 4 + count // 3_000
    for first in range(0, count, 5_000):
        run_all(eu[0], [["ZADD", "board", *(word for n in range(first, min(count, first + 5_000)) for word in (n, f"m{n}"))]])
    catch_up(eu)
    here = eu[1].client()
    there = us[1].client()
    waits = []
    before = link(eu[0])["sent_bytes"]
    began = time.monotonic()
    with writers(eu + us, lambda client, n: client("ZADD", "board", n, f"new{n}")) as results:
        while time.monotonic() < began + seconds:
            sent = time.monotonic()
            here("SET", f"probe{sent}", 1)
            until(lambda sent=sent: there("GET", f"probe{sent}") == "1", "another key has come")
            waits.append(time.monotonic() - sent)
        state = link(eu[0])
    rate = (state["sent_bytes"] - before) / (time.monotonic() - began) / 2**20
    catch_up(eu)
    added = {f"new{number}" for number, reply in results if reply == 1}
    members = here("ZRANGE", "board", 0, -1)
    assert members == there("ZRANGE", "board", 0, -1) and set(members) >= added | {f"m{n}" for n in range(count)}
    print(f"  {len(added)} of {len(results)} added to {count}; {rate:.2f} MiB/s, lag {state['lag_s']} s;", end=" ")
    print(f"other keys came after {sorted(waits)[len(waits) // 2]:.2f} s, {max(waits):.2f} at most")
    print(f"  {peak_memory(eu + us)} MiB at most; errors: { {str(reply)[:40] for _, reply in results if reply != 1} }")
    assert added and rate < 3


def test_links_check_certificates_and_carry_a_revoked_grant(cluster):
    network = Network(cluster)
    ours = cluster.certificates()
    (one,) = network.region("one", 1, replicas=1, certificates=ours)
    (two,) = network.region("two", 1, replicas=1, certificates=ours)
    (stranger,) = cluster(1, region="far", partitions=64, certificates=True)
    (plain,) = cluster(1, region="eu", partitions=64)
    assert "certificate" in admin(stranger, "region", "add", "one", remote_address(one), code=64)
    assert "accepts only TLS connections" in admin(plain, "region", "add", "one", remote_address(one), code=64)
    admin(one, "user", "add", "ops", "--grant=admin:*")
    secret = one.json("user", "add", "app", "--grant=read,list:carts", "--grant=list:*", admin=True)["secret"]
    admin(one, "auth", "on")
    admin(two, "region", "add", "one", remote_address(one))
    admin(two, "region", "wait")
    with watching(two, env={"GYRE_USER": "app", "GYRE_SECRET": secret, "GYRE_TLS_CA": ours.ca}) as reader:
        assert reader.stdout.readline().startswith("token")
        for bucket in "wages", "carts":
            admin(one, "put", f"--bucket={bucket}", "ada", "1")
        assert next(line for line in reader.stdout if not line.startswith("token")).split() == ["changed", "carts", "ada", "1"]
        with network.cut():
            admin(one, "user", "revoke", "app", "list:*", "read,list:carts")
            admin(two, "user", "grant", "app", "write:carts")
        assert reader.wait(60) == 64
    for node in one, two:
        node.gyre("get", "--bucket=carts", "ada", user="app", secret=secret, code=64)


@pytest.mark.parametrize("keys", [500, LARGE])
def test_a_removed_region_stays_out(cluster, keys):
    linked = Linked(cluster, keys)
    eu = linked.eu
    us = linked.us
    admin(us[0], "bucket", "set", "jobs", "home=eu")
    admin(us[0], "region", "remove", "eu")
    until(lambda: '"jobs" refuses writes' in admin(us[0], "status"), "the status names the bucket without a home")
    assert "run 'gyre bucket set jobs home=us'" in admin(us[0], "status")
    (empty,) = linked.network.region("eu", 1, replicas=1)
    assert "has the removed region eu as its home" in admin(us[0], "region", "add", "eu", remote_address(empty), code=64)
    admin(us[0], "bucket", "set", "jobs", "home=us")
    until(lambda: all(node.json("region", "list")["regions"] == [] for node in [*eu, *us]), "every node knows that eu was removed")
    for node, other, name in (us[1], eu[0], "eu"), (eu[1], us[0], "us"):
        assert "with empty data directories" in admin(node, "region", "add", name, remote_address(other), code=64)
        assert node.client()("DEL", "own") == 1
    us.wait_until_healthy()
    admin(us[0], "region", "add", "eu", remote_address(empty))
    admin(empty, "region", "wait")
    assert empty.client()("EXISTS", f"k{keys - 1}", "own") == 1
