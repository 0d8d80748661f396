"""Two regions of three nodes, 100 ms apart, with several clients and faults at once.

usage: regions.py GYRE FIRST_PORT KEYS [TEST…]     takes 50 ports
"""

import contextlib
import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from nodes import Error, Node, is_error, served, settle, until

GYRE, FIRST, KEYS = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
stack = contextlib.ExitStack()
home = Path(stack.enter_context(tempfile.TemporaryDirectory()))


class Member(Node):
    def __init__(self, region, number, seed=None, *flags):
        port = FIRST + 4 * number
        self.data, self.address, self.far = home / f"{region}{number}", f"127.0.0.1:{port}", f"127.0.0.1:{port + 3}"
        self.ports = {"listen": port, "resp": port + 1, "http": port + 2}
        self.command = [GYRE, "serve", f"--name={self.data.name}", f"--data={self.data}", f"--advertise-region={self.far}"]
        self.command += [f"--region={region}", "--partitions=64", "--memory=256MiB", *([f"--seed={seed.address}"] if seed else []), *flags]
        self.start()
        stack.callback(self.stop, signal.SIGKILL)

    def gyre(self, *words, code=0):
        line = [GYRE, *words, f"--node={self.data}/admin.sock", "--timeout=10s"]
        done = subprocess.run(line, capture_output=True, text=True, check=False, timeout=900)
        assert done.returncode == code, (words, done.returncode, done.stdout[-600:], done.stderr[-600:])
        return done.stdout + (done.stderr if code else "")

    def json(self, *words):
        return json.loads(self.gyre(*words, "--json"))

    def link(self):
        return self.json("region", "list")["regions"][0]

    def http(self, path, **fields):
        return urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{self.ports['http']}{path}", **fields), timeout=30)

    def restart(self, how=signal.SIGTERM):
        self.stop(how)
        self.start()
        assert not isinstance(served(lambda: self.client()("GET", "none")), Error)


def region(name, first):
    nodes = [Member(name, first)]
    nodes += [Member(name, first + n, nodes[0]) for n in (1, 2)]
    settle(GYRE, nodes)
    return nodes


def start(*words, **more):
    process = stack.enter_context(subprocess.Popen(words, stdout=subprocess.PIPE, text=True, **more))
    stack.callback(process.kill)
    return process


def caught_up():
    eu[0].gyre("region", "wait", "--for=10m")


@contextlib.contextmanager
def cut():
    delay.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        delay.send_signal(signal.SIGCONT)


def peak_memory():
    """The most memory that a node has had, in MiB."""
    texts = [Path(f"/proc/{node.process.pid}/status").read_text() for node in eu + us]
    return max(int(text.split("VmHWM:")[1].split()[0]) for text in texts) >> 10


def run_all(node, commands):
    client, commands, replies = node.client(), list(commands), []
    for first in range(0, len(commands), 100):
        replies += client.pipeline(commands[first : first + 100])
    assert not (errors := [reply for reply in replies if isinstance(reply, Error)]), errors[:3]
    return replies


@contextlib.contextmanager
def writers(nodes, command):
    """Each node gets one command after the other. Yields the list of (number, reply), with None for no reply."""
    results, over, numbers = [], threading.Event(), itertools.count()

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


def a_cluster_with_data_is_linked():
    run_all(eu[0], (["SET", f"k{n}", f"{n:0100}"] for n in range(KEYS)))
    us[0].client()("SET", "own", "us")
    assert "it is in region us" in eu[0].gyre("region", "add", "ap", us[0].far, code=64)
    assert "connection refused" in eu[0].gyre("region", "add", "us", f"127.0.0.1:{FIRST + 49}", code=64)
    eu[1].gyre("region", "add", "us", us[2].far)
    caught_up()
    assert run_all(us[1], (["GET", f"k{n}"] for n in range(KEYS))) == [f"{n:0100}" for n in range(KEYS)]
    assert eu[2].client()("GET", "own") == "us"
    until(lambda: "name=us,state=up,lag=0.0," in eu[0].client()("INFO", "replication"), "INFO has the lag")
    assert b'gyre_region_lag_seconds{region="eu"}' in us[0].http("/metrics").read()
    assert eu[0].link()["round_trip_ms"] >= 100


def a_seed_of_another_region_is_refused():
    stray = Member("us", 8, eu[0])
    until(lambda: "you are in region us" in stray.gyre("status"), "it says why it is alone")
    assert len(eu[0].json("status")["nodes"]) == 3
    stray.stop()


def scripts_and_messages_cross():
    listener, worker = us[1].client(), us[2].client()
    listener("SUBSCRIBE", "news")
    worker.send([["BLPOP", "wake", 20]])
    digest = run_all(eu[0], [["SCRIPT", "LOAD", "return 42"], ["RPUSH", "wake", "up"], *(["PUBLISH", "news", n] for n in range(50))])[0]
    assert [listener.reply()[2] for _ in range(50)] == [str(n) for n in range(50)]
    assert worker.reply() == ["wake", "up"]
    caught_up()
    assert worker("EVALSHA", digest, 0) == 42


def a_home_moves_under_load():
    eu[0].gyre("bucket", "set", "redis:1", "home=eu")
    caught_up()
    assert is_error(us[0].client().pipeline([["SELECT", 1], ["LPUSH", "q", 1]])[1], "READONLY")
    assert is_error(us[0].client()("FLUSHALL"), "READONLY") and us[0].client()("EXISTS", "own") == 1
    assert "its home is region eu" in us[1].gyre("put", "--bucket=redis:1", "k", "v", code=64)
    with writers(eu + us, lambda client, _: client.pipeline([["SELECT", 1], ["INCR", "ticket"]])[1]) as results:
        for node, name in (eu[0], "us"), (eu[1], "eu"), (us[0], "us"):
            assert node.json("bucket", "set", "redis:1", f"home={name}")["home"] == name
    tickets = sorted(reply for _, reply in results if not is_error(reply, "READONLY"))
    assert len(tickets) > 30 and tickets == list(range(1, len(tickets) + 1))


def a_cut_with_a_new_node_and_a_lost_disk():
    tenth = KEYS // 10
    with cut():
        run_all(eu[0], (["SET", f"k{n}", f"{turn:0100}"] for turn in range(10) for n in range(tenth)))
        run_all(us[0], (["DEL", f"k{n}"] for n in range(tenth, 2 * tenth)))
        until(lambda: eu[0].link()["state"] == "down", "the cut is noticed")
        assert "of the change log wait" in eu[0].gyre("status", "--check", code=1)
        assert eu[0].link()["lag_s"] > 1 and eu[0].link()["waiting_bytes"] > KEYS * 8
        eu.append(Member("eu", 6, eu[0]))
        # The disk that had the deletes in its log.
        us[0].stop(signal.SIGKILL)
        shutil.rmtree(us[0].data / "store")
        us[0].command.append(f"--seed={us[1].address}")
        us[0].start()
        for nodes in eu, us:

            def is_whole(nodes=nodes):
                status = nodes[1].json("status")
                owners = [row for row in status["nodes"] if row["state"] != "removed"]
                return len(status["problems"]) == 1 and [bool(row["share"] and row["keys"]) for row in owners] == [True] * len(nodes)

            until(is_whole, "only the cut is left", 300)
        # Until the cut was noticed, records went into the dead connections.
        before = eu[0].link()["sent_bytes"]
    caught_up()
    for nodes in eu, us:
        assert run_all(nodes[-1], (["GET", f"k{n}"] for n in range(2 * tenth))) == [f"{9:0100}"] * tenth + [None] * tenth
        until(lambda nodes=nodes: nodes[0].json("status")["deleted"]["tombstones"] == 0, "the space is back", 300)
    sent = eu[0].link()["sent_bytes"] - before
    peak = peak_memory()
    print(
        f"  {2 * tenth} of {KEYS} keys changed by {11 * tenth} commands: eu sent {sent / 2 / tenth:.0f} bytes for each; {peak} MiB at most"
    )
    assert sent < 2 * tenth * 450 and peak < 256 + 128


def watch(node, *words):
    process = start(GYRE, "watch", "--json", f"--node={node.address}", *words)
    return process, map(json.loads, process.stdout)


def regions_restart_in_turn_under_a_feed():
    """As for an upgrade, and then with kills."""
    reader, events = watch(us[0], "--bucket=redis", "--prefix=fed")
    token = next(events)["token"]
    with writers(eu + us, lambda client, n: client.multi(["INCR", "fed-sum"], ["SET", f"fed{n}", n])) as results:
        for node in eu + us:
            node.restart()
        for node in eu[0], us[1]:
            node.restart(signal.SIGKILL)
        time.sleep(3)
    caught_up()
    done = [number for number, reply in results if isinstance(reply, list)]
    keys = set(us[0].client()("KEYS", "fed[0-9]*"))
    assert len(done) > 50 and keys >= {f"fed{number}" for number in done} and keys == set(eu[0].client()("KEYS", "fed[0-9]*"))
    assert eu[1].client()("GET", "fed-sum") == us[1].client()("GET", "fed-sum") == str(len(keys))
    eu[0].client()("DEL", gone := keys.pop())
    wanted = {key: [key[3:]] for key in keys} | {"fed-sum": [str(len(keys) + 1)], gone: []}
    stream = us[2].http("/v1/changes?bucket=redis&prefix=fed", headers={"Last-Event-ID": token})
    for source in events, (json.loads(line[5:]) for line in stream if line.startswith(b"data:")):
        mirror, guard = {}, threading.Timer(60, lambda: [reader.kill(), us[2].stop()])
        guard.start()
        while mirror != wanted:
            event = next(source)
            assert event["event"] != "list_anew"
            if "key" in event:
                mirror[event["key"]] = [sibling["value"] for sibling in event["siblings"]]
        guard.cancel()
    reader.kill()
    stream.close()


def both_change_one_large_sorted_set():
    count, seconds = min(KEYS, 100_000), 4 + min(KEYS, 100_000) // 3_000
    for first in range(0, count, 5_000):
        run_all(eu[0], [["ZADD", "board", *(word for n in range(first, min(count, first + 5_000)) for word in (n, f"m{n}"))]])
    caught_up()
    before, began, waits, here, there = eu[0].link()["sent_bytes"], time.monotonic(), [], eu[1].client(), us[1].client()
    with writers(eu + us, lambda client, n: client("ZADD", "board", n, f"new{n}")) as results:
        while time.monotonic() < began + seconds:
            sent = time.monotonic()
            here("SET", f"probe{sent}", 1)
            until(lambda sent=sent: there("GET", f"probe{sent}") == "1", "another key has come")
            waits.append(time.monotonic() - sent)
        link = eu[0].link()
    rate = (link["sent_bytes"] - before) / (time.monotonic() - began) / 2**20
    caught_up()
    added = {f"new{number}" for number, reply in results if reply == 1}
    members = here("ZRANGE", "board", 0, -1)
    assert members == there("ZRANGE", "board", 0, -1) and set(members) >= added | {f"m{n}" for n in range(count)}
    print(f"  {len(added)} of {len(results)} added to {count}; {rate:.2f} MiB/s, lag {link['lag_s']} s;", end=" ")
    print(f"other keys came after {sorted(waits)[len(waits) // 2]:.2f} s, {max(waits):.2f} at most")
    print(f"  {peak_memory()} MiB at most; errors: { {str(reply)[:40] for _, reply in results if reply != 1} }")
    assert added and rate < 3


def certificates_and_a_revoked_grant():
    def certs(folder, *words):
        (home / folder).mkdir(exist_ok=True)
        subprocess.run([GYRE, "certs", *words], cwd=home / folder, check=True, capture_output=True)

    def secure(name, number, folder):
        certs(folder, "node", f"{name}{number}", "--host=127.0.0.1")
        files = {"ca": "ca.pem", "cert": f"*{name}{number}.pem", "key": f"*{name}{number}*key*"}
        return Member(
            name, number, None, "--replicas=1", *(f"--tls-{kind}={next((home / folder).rglob(file))}" for kind, file in files.items())
        )

    for folder in "ours", "theirs":
        certs(folder, "init", "--cluster=gyre")
    one, two, stranger = secure("one", 9, "ours"), secure("two", 10, "ours"), secure("far", 11, "theirs")
    assert "certificate" in stranger.gyre("region", "add", "one", one.far, code=64)
    assert "encrypt" in eu[0].gyre("region", "add", "one", one.far, code=64)
    one.gyre("user", "add", "ops", "--grant=admin:*")
    secret = one.json("user", "add", "app", "--grant=read,list:carts", "--grant=list:*")["secret"]
    one.gyre("auth", "on")
    two.gyre("region", "add", "one", one.far)
    two.gyre("region", "wait")
    login = os.environ | {"GYRE_USER": "app", "GYRE_SECRET": secret, "GYRE_TLS_CA": str(next((home / "ours").rglob("ca.pem")))}
    reader = start("timeout", "60", GYRE, "watch", f"--node={two.address}", env=login, stderr=subprocess.DEVNULL)
    assert reader.stdout.readline().startswith("token")
    for bucket in "wages", "carts":
        one.gyre("put", f"--bucket={bucket}", "ada", "1")
    assert next(line for line in reader.stdout if not line.startswith("token")).split() == ["changed", "carts", "ada", "1"]
    with cut():
        one.gyre("user", "revoke", "app", "list:*", "read,list:carts")
        two.gyre("user", "grant", "app", "write:carts")
    assert reader.wait() == 64
    for node in one, two:
        said = subprocess.run([GYRE, "get", "--bucket=carts", "ada", f"--node={node.address}"], env=login, capture_output=True, check=False)
        assert said.returncode == 64, said


def a_removed_region_stays_out():
    us[0].gyre("bucket", "set", "jobs", "home=eu")
    us[0].gyre("region", "remove", "eu")
    until(lambda: '"jobs" takes no writes' in us[0].gyre("status"), "it names the bucket without a home")
    empty = Member("eu", 7, None, "--replicas=1")
    settle(GYRE, [empty])
    assert "has its home in eu" in us[0].gyre("region", "add", "eu", empty.far, code=64)
    us[0].gyre("bucket", "set", "jobs", "home=us")
    until(lambda: eu[2].json("region", "list")["regions"] == [], "it knows")
    for node, other, name in (us[1], eu[0], "eu"), (eu[1], us[0], "us"):
        assert "only empty" in node.gyre("region", "add", name, other.far, code=64)
        assert node.client()("DEL", "own") == 1
    settle(GYRE, us)
    us[0].gyre("region", "add", "eu", empty.far)
    empty.gyre("region", "wait")
    assert empty.client()("EXISTS", f"k{KEYS - 1}", "own") == 1


TESTS = [
    a_cluster_with_data_is_linked,
    a_seed_of_another_region_is_refused,
    scripts_and_messages_cross,
    a_home_moves_under_load,
    a_cut_with_a_new_node_and_a_lost_disk,
    both_change_one_large_sorted_set,
    regions_restart_in_turn_under_a_feed,
    certificates_and_a_revoked_grant,
    a_removed_region_stays_out,
]
with stack:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    delay = start(sys.executable, "cluster/delay.py", "100", *(f"{port + 3}:{port}" for port in range(FIRST, FIRST + 48, 4)))
    delay.stdout.readline()
    eu, us = region("eu", 0), region("us", 3)
    for test in TESTS[:1] + [test for test in TESTS[1:] if test.__name__ in sys.argv[4:] or not sys.argv[4:]]:
        since = time.monotonic()
        test()
        print(f"ok: {test.__name__} ({time.monotonic() - since:.0f} s)", flush=True)
