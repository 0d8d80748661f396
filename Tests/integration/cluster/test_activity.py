"""What `gyre top`, `gyre clients` and `gyre jobs` report while clients of all protocols use a cluster and nodes come and go."""

import base64
import contextlib
import fcntl
import http.client
import os
import pty
import select
import shutil
import signal
import struct
import subprocess
import termios
import threading
import time

import pytest
from harness import StartupError, until
from harness.cli import environment

OPTIONS = {"partitions": 64, "durability": "none"}


@pytest.fixture(scope="module")
def shared_nodes(module_cluster):
    return module_cluster(3, **OPTIONS)


@pytest.fixture
def nodes(shared_nodes):
    """The shared nodes. Those that a failed test has left stopped are started again."""
    yield shared_nodes
    if not all(node.is_running for node in shared_nodes):
        shared_nodes.start()


def fill(node):
    """Writes some keys, so that a job has work to do."""
    assert set(node.client().pipeline([["SET", f"data{number}", "v"] for number in range(500)])) == {"OK"}


def web(node):
    return contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.ports["http"], timeout=60))


def request(connection, method, path, body=None, **headers):
    connection.request(method, path, body, {name.replace("_", "-"): value for name, value in headers.items()})
    response = connection.getresponse()
    response.read()
    assert response.status < 300, (method, path, response.status)


def counts(node, prefix, admin=False):
    """Reads and writes of the hottest keys that begin with `prefix`."""
    hottest = node.json("top", "--count=100", admin=admin)["hottest"]
    return {(key["bucket"], key["key"]): (key["reads"], key["writes"]) for key in hottest if key.get("key", "").startswith(prefix)}


def jobs(node, kind):
    return [job for job in node.json("jobs", code=None)["jobs"] if job["kind"] == kind]


def wait_for_job(node, kind, check=lambda _: True):
    return until(lambda: next(filter(check, jobs(node, kind)), None), f"a job of the kind {kind} is shown")


@contextlib.contextmanager
def repeating(work):
    """Repeats `work` in the background, so that even a short job can be observed."""
    stop = threading.Event()
    failures = []

    def run():
        try:
            while not stop.is_set():
                work()
        except (AssertionError, OSError, StartupError) as failure:
            failures.append(failure)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    assert not failures, failures


# --- gyre top
# A node counts exactly only while few keys are in use, so these tests come before those that write many.


def test_an_idle_cluster_reports_no_activity(cluster):
    nodes = cluster(3, **OPTIONS)
    assert nodes[0].gyre("jobs").stdout == "no jobs are running\nno backup has been recorded\n"
    assert nodes[0].json("jobs") == {"jobs": [], "last_backup": None, "missing": []}
    assert "no keys were requested" in nodes[0].gyre("top").stdout
    for words in (["--count=0"], ["--count=101"], ["--interval=1ms"]):
        nodes[0].gyre("top", *words, code=64)


def test_every_redis_access_to_a_key_counts_once(nodes):
    script = (
        "redis.call('get', KEYS[1]); redis.call('get', KEYS[1]); redis.call('incr', 'r:unnamed'); return redis.call('get', 'r:unnamed')"
    )
    for node in nodes:
        with node.client() as client:
            client.pipeline([["SET", "r:plain", 1], ["GET", "r:plain"], ["MGET", "r:plain", "r:other"], ["RPUSH", "r:list", "a"]])
            assert client("BLPOP", "r:list", 5) == ["r:list", "a"]
            assert len(client.multi(["INCR", "r:a"], ["GET", "r:a"], ["INCR", "r:b"])) == 3
            # A transaction with such a command runs one command after the other.
            assert len(client.multi(["INCR", "r:c"], ["SCAN", 0, "COUNT", 1])) == 2
            client.pipeline([["WATCH", "r:watched"], ["UNWATCH"]])
            assert client("EVAL", script, 1, "r:named").isdigit()
            client.pipeline([["SELECT", 2], ["SET", "r:plain", 1]])
    reads, writes = dict.fromkeys(["other", "watched", "named"], (3, 0)), dict.fromkeys(["b", "c", "unnamed"], (0, 3))
    wanted = {("redis", f"r:{key}"): count for key, count in (reads | writes | {"plain": (6, 3), "list": (0, 6), "a": (3, 3)}).items()}
    found = counts(nodes[1], "r:")
    assert found == wanted | {("redis:2", "r:plain"): (0, 3)}, found


def test_reads_from_memory_alone_count(nodes):
    nodes[0].gyre("bucket", "set", "redis:3", "r=1")
    with nodes[0].client() as client:
        client.pipeline([["SELECT", 3], ["SET", "alone", 1]])
        for _ in range(20):
            client("GET", "alone")
    assert counts(nodes[0], "alone") == {("redis:3", "alone"): (20, 1)}


def test_http_and_the_native_protocol_count(nodes):
    with web(nodes[2]) as connection:
        request(connection, "PUT", "/buckets/carts/keys/h:ada", "apples", Content_Type="text/plain")
        request(connection, "GET", "/buckets/carts/keys/h:ada")
        request(connection, "GET", "/buckets/carts/keys/h:ada", traceparent=f"00-{'a' * 32}-{'b' * 16}-01")
    assert counts(nodes[0], "h:") == {("carts", "h:ada"): (2, 1)}
    nodes[0].gyre("put", "g:own", "1", "--blind")
    nodes[1].gyre("get", "g:own")
    assert counts(nodes[2], "g:", admin=True) == {("default", "g:own"): (1, 1)}


def test_the_largest_keys_are_shown(nodes):
    with nodes[0].client() as client:
        assert client.pipeline([["SET", "small", "x" * 5_000], ["SET", "large", "x" * 300_000]]) == ["OK", "OK"]
    until(lambda: [key["key"] for key in nodes[1].json("top")["largest"]] == ["large", "small"], "both keys are listed")
    assert nodes[1].json("top", "--count=1")["largest"][0]["bytes"] >= 300_000
    assert nodes[1].gyre("top").stdout.split("largest keys\n")[1].splitlines()[1].split()[1:] == ["KiB", "string", "redis", "large"]


def test_top_redraws_a_terminal_and_escapes_keys(nodes):
    evil = b"\x1b]0;title\x07\n\xff" + b"long" * 50
    with nodes[0].client() as client:
        load = [["GET", evil]] * 60 + [["GET", f"t:{number}"] for number in range(30)]
        client.pipeline(load)
        assert nodes[0].json("top")["hottest"][0]["key_base64"] == base64.b64encode(evil).decode()
        screen, terminal = pty.openpty()
        fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 16, 70, 0, 0))
        words = [nodes[0].binary, "top", f"--node={nodes[0].address}", "--count=30", "--interval=100ms", "--timeout=20s"]
        with subprocess.Popen(words, stdout=terminal, stderr=terminal, env=environment({"TERM": "xterm"})) as top:
            shown, end = b"", time.monotonic() + 60
            while shown.count(b"\x1b[J") < 3 and time.monotonic() < end:
                client.pipeline(load)
                shown += os.read(screen, 65_536) if select.select([screen], [], [], 0.2)[0] else b""
            top.send_signal(signal.SIGINT)
        os.close(screen)
        os.close(terminal)
    assert top.returncode == 0
    lines = shown.split(b"\x1b[H")[2].removesuffix(b"\x1b[J").decode().split("\x1b[K\r\n")
    assert len(lines) == 16 and all(len(line) < 70 and line.isprintable() for line in lines), lines
    assert "--encoded-key=%1B%5D0" in lines[2], lines


# --- gyre clients


def test_clients_of_all_protocols_are_listed_while_they_are_connected(nodes):
    def named(node, admin=False):
        return {(client["node"], client["protocol"], client["name"]): client for client in node.json("clients", admin=admin)["clients"]}

    with nodes[1].client() as client, web(nodes[2]) as connection:
        client.pipeline([["CLIENT", "SETNAME", "worker"], ["LLEN", "queue"]])
        # The status makes the HTTP listener connect to every node.
        assert nodes[2].http("GET", "/v1/status").status == 200
        request(connection, "GET", "/ping", User_Agent="shop\t1.0")
        found = named(nodes[0], admin=True)
        worker, shop = found["n2", "redis", "worker"], found["n3", "http", "shop\t1.0"]
        assert (worker["address"], worker["last_command"]) == (f"127.0.0.1:{client.socket.getsockname()[1]}", "llen"), worker
        assert (shop["address"], shop["last_command"]) == (f"127.0.0.1:{connection.sock.getsockname()[1]}", "GET"), shop
        assert worker["user"] is None and not worker["encrypted"] and worker["idle_seconds"] <= worker["age_seconds"] < 60
        assert found["n1", "socket", "gyre"]["address"] is None
        assert {name for _, protocol, name in found if protocol == "gyre"} <= {"gyre"}, "connections that nodes open are not clients"
        assert ("n3", "gyre", "gyre") in named(nodes[0])
        text = nodes[0].gyre("clients").stdout
        assert "shop\\u00091.0\n" in text and text.endswith(" 1 redis, 1 http\n"), text
    until(lambda: all(protocol in ("gyre", "socket") for _, protocol, _ in named(nodes[0])), "those who have left are gone")


# --- gyre jobs


def test_a_repair_is_one_job_with_the_id_that_commands_take(nodes):
    with repeating(lambda: nodes[1].gyre("repair", "--bucket=carts", "--dry-run", "--wait", admin=True)):
        job = wait_for_job(nodes[0], "repair", lambda job: job["seconds"] is not None)
        assert (job["node"], job["what"], job["unit"]) == ("n2", "bucket carts, dry run", "comparisons"), job
        assert nodes[2].json("repair", "--watch", job["id"])["state"] == "done"
    until(lambda: not jobs(nodes[0], "repair"), "the repair is gone")


def test_clears_are_shown_until_they_are_over(nodes):
    with nodes[0].client() as client:
        client("SELECT", 5)
        for what, clear in {
            "bucket redis:5: ": lambda: client("FLUSHDB"),
            "bucket redis:5, prefix old: ": lambda: nodes[1].gyre("delete", "--bucket=redis:5", "--prefix=old"),
        }.items():
            with repeating(lambda clear=clear: (client.pipeline([["SET", f"old{number}", 1] for number in range(1_000)]), clear())):
                job = wait_for_job(nodes[2], "clear")
            assert job["what"].startswith(what) and job["unit"] == "keys", job
            assert not jobs(nodes[2], "clear")


def test_the_last_backup_is_known_after_restarts(nodes, tmp_path):
    fill(nodes[0])
    folder = str(tmp_path)
    with repeating(lambda: nodes[0].gyre("backup", folder)):
        wait_for_job(nodes[1], "backup")
    shown = nodes[1].json("jobs")
    last = shown["last_backup"]
    assert not shown["jobs"] and last["path"].startswith(folder) and last["keys"] > 0 and last["bytes"] > 0, shown
    assert abs(last["ended_ms"] / 1_000 + last["seconds_ago"] - time.time()) < 30, last
    nodes.kill()
    (nodes[0].data / "last-backup.json").write_text('{"ended":')
    nodes.start()
    after = nodes[0].json("jobs")["last_backup"]
    assert (after["path"], after["keys"]) == (last["path"], last["keys"]) and abs(after["ended_ms"] - last["ended_ms"]) < 5_000, after
    assert nodes[0].gyre("jobs").stdout.splitlines()[1].startswith("the last backup finished ")


def test_a_dead_node_is_named_and_has_hints_kept(nodes):
    nodes[2].kill()
    for admin in (False, True):
        for command in ("top", "clients", "jobs"):
            assert nodes[0].json(command, admin=admin, code=2)["missing"] == [
                {"node": "n3", "reason": "it does not respond (see 'gyre status')"}
            ]
            assert (
                nodes[0].gyre(command, admin=admin, code=2).stdout.count("n3 is not included: it does not respond (see 'gyre status')\n")
                == 1
            )
    nodes[0].gyre("put", "missed", "1")
    assert wait_for_job(nodes[0], "hints", lambda job: job["what"] == "storing writes for n3 until it is back")["total"] == 1
    nodes.start()
    until(lambda: not jobs(nodes[0], "hints"), "the hint is delivered")


def test_a_rebuild_is_shown_while_it_waits_for_a_node(nodes):
    fill(nodes[0])
    nodes[1].stop()
    nodes[2].stop()
    shutil.rmtree(nodes[2].data / "store")
    nodes[2].start()
    job = wait_for_job(nodes[0], "rebuild", lambda job: job["done"] > 0)
    assert job["node"] == "n3" and job["done"] < job["total"], job
    nodes.start()
    assert not jobs(nodes[0], "rebuild")


def test_a_transfer_is_shown_until_everything_has_moved(nodes):
    fill(nodes[0])

    def join_and_leave():
        fourth = nodes.add("n4")
        try:
            nodes[0].gyre("leave", "n4", "--wait")
        finally:
            fourth.kill()
            nodes.remove(fourth)

    with repeating(join_and_leave):
        job = wait_for_job(nodes[0], "transfer", lambda job: job["unit"] == "partitions")
    assert job["what"] in ("fetching its new partitions", "handing over partitions that it no longer owns") and 0 < job["total"] <= 64, job
    until(lambda: not nodes[0].json("jobs", code=None)["jobs"], "everything has moved")


# --- Users


def test_users_are_shown_and_only_to_administrators(cluster):
    nodes = cluster(3, **OPTIONS)
    secrets = {}
    for user, grant in {"ops": "read,write,list,admin:*", "shop": "read,write,list:*"}.items():
        secrets[user] = nodes[0].json("user", "add", user, f"--grant={grant}", admin=True)["secret"]
    nodes[0].gyre("auth", "on", admin=True)
    for command, code in {"top": 64, "clients": 64, "jobs": 0}.items():
        nodes[0].gyre(command, user="shop", secret=secrets["shop"], code=code)
        nodes[0].gyre(command, code=64)
    with nodes[0].client() as client, web(nodes[0]) as connection:
        assert client("AUTH", "shop", secrets["shop"]) == "OK"
        request(connection, "GET", "/stats", Authorization="Basic " + base64.b64encode(f"shop:{secrets['shop']}".encode()).decode())
        clients = nodes[0].json("clients", user="ops", secret=secrets["ops"])["clients"]
    assert {(client["protocol"], client["user"]) for client in clients} >= {("redis", "shop"), ("http", "shop"), ("gyre", "ops")}, clients
