"""The change feed after a restored disk, within --memory, beside the liveness probe, and without values."""

import contextlib
import json
import shutil
import signal
import socket
import subprocess
import threading
import time
import urllib.request
from pathlib import Path

import pytest
from harness import together, until
from harness.cli import environment
from harness.process import DIE_WITH_PARENT

MEMORY = 128 << 20
# The budget, and room for the program, its caches and the store's buffers.
PEAK_MOST = MEMORY + (96 << 20)


@contextlib.contextmanager
def over_http(node, token=None, keys_only=False):
    query = "&".join(["bucket=redis"] + [f"from={token}"] * bool(token) + ["keys_only=true"] * keys_only)
    with urllib.request.urlopen(f"{node.url}/v1/changes?{query}", timeout=90) as stream:
        yield (json.loads(line[5:]) for line in stream if line.startswith(b"data:"))


@contextlib.contextmanager
def watch_process(node, *words):
    command = [*DIE_WITH_PARENT, node.binary, "watch", f"--node={node.address}", "--timeout=20s", "--bucket=redis", *words]
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=environment(None)) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def over_cli(node, token=None, keys_only=False):
    with watch_process(node, "--json", *[f"--from={token}"] * bool(token), *["--keys-only"] * keys_only) as process:
        yield map(json.loads, process.stdout)


def first_event(node, token=None):
    with over_http(node, token) as events:
        return next(events)


def resumed(node, token):
    """The token of a reader that has finished its listing."""
    event = first_event(node, token)
    assert event["event"] == "position"
    return event["token"]


def changes(events, count):
    """The next `count` events about keys."""
    deadline = time.monotonic() + 120
    while count:
        event = next(events)
        assert event["event"] in {"position", "changed", "deleted"}, event
        assert time.monotonic() < deadline, f"{count} changes are missing"
        if "key" in event:
            count -= 1
            yield event


def write(node, prefix, count, value="v"):
    """All keys have the same length, so the entries of two histories begin at the same positions."""
    client = node.client()
    keys = [f"{prefix}{number:03}" for number in range(count)]
    for key in keys:
        assert client("SET", key, value) == "OK"
    return keys


def proc_number(pid, file, name):
    (line,) = (line for line in Path(f"/proc/{pid}/{file}").read_text().splitlines() if line.startswith(f"{name}:"))
    return int(line.split()[1])


@pytest.mark.parametrize("copied", ["stopped", pytest.param("running", marks=pytest.mark.long)])
def test_token_of_an_abandoned_history_lists_anew(cluster, copied):
    (node,) = cluster(1)
    shared = resumed(node, first_event(node)["token"])
    before = write(node, "a", 10)
    copy = cluster.directory / "copy"
    if copied == "stopped":
        node.stop()
    with node.paused() if copied == "running" else contextlib.nullcontext():
        shutil.copytree(node.data, copy, ignore=shutil.ignore_patterns("*.sock"))
    if copied == "stopped":
        node.start()
        until(lambda: node.is_healthy(1), "the node serves")
    write(node, "b", 50)
    with over_http(node, shared) as events:
        # The first of these tokens is in the middle of a page.
        abandoned = [event["token"] for event in changes(events, 60) if event["key"] in {"b000", "b049"}]

    node.stop()
    shutil.rmtree(node.data)
    shutil.move(copy, node.data)
    node.start()
    until(lambda: node.is_healthy(1), "the node serves")
    after = write(node, "c", 80)
    for how in signal.SIGKILL, signal.SIGTERM:
        for token in reversed(abandoned):
            anew = first_event(node, token)
            assert anew["event"] == "list_anew"
        listed = resumed(node, anew["token"])
        node.restart(how)
        until(lambda: node.is_healthy(1), "the node serves")
        assert first_event(node, listed)["event"] == "position"
        with over_cli(node, shared) as events:
            assert sorted(event["key"] for event in changes(events, 90)) == before + after


def test_value_that_is_newer_than_its_token_and_then_undone_lists_anew(cluster):
    (node,) = cluster(1)
    start = first_event(node)["token"]
    # The log must be longer than a page, so that the first page ends within the copy.
    keys = write(node, "a" * 200, 200, "old")
    copy = cluster.directory / "copy"
    with node.paused():
        shutil.copytree(node.data, copy, ignore=shutil.ignore_patterns("*.sock"))
    assert node.client()("SET", keys[0], "new") == "OK"
    with over_http(node, start) as events:
        event = next(changes(events, 1))
    assert (event["key"], event["siblings"][0]["value"]) == (keys[0], "new")

    node.restart(signal.SIGKILL)
    until(lambda: node.is_healthy(1), "the node serves")
    assert first_event(node, event["token"])["event"] == "position"

    node.stop()
    shutil.rmtree(node.data)
    shutil.move(copy, node.data)
    node.start()
    until(lambda: node.is_healthy(1), "the node serves")
    assert node.client()("GET", keys[0]) == "old"
    assert first_event(node, event["token"])["event"] == "list_anew"


@pytest.mark.parametrize("follow", [over_http, pytest.param(over_cli, marks=pytest.mark.long)])
def test_value_that_is_listed_and_then_undone_lists_anew(cluster, follow):
    (node,) = cluster(1)
    with follow(node) as events:
        token = next(events)["token"]
    # The second round begins with the token of list_anew.
    for _ in range(2):
        assert node.client()("SET", "key", "old") == "OK"
        node.stop()
        copy = shutil.copytree(node.data, cluster.directory / "copy", ignore=shutil.ignore_patterns("*.sock"))
        node.start()
        until(lambda: node.is_healthy(1), "the node serves")
        assert node.client().pipeline([["SET", "key", "new"], ["GET", "key"]]) == ["OK", "new"]

        node.stop()
        shutil.rmtree(node.data)
        shutil.move(copy, node.data)
        node.start()
        until(lambda: node.is_healthy(1), "the node serves")
        with follow(node, token) as events:
            event = next(events)
        assert event["event"] == "list_anew"
        token = event["token"]
    resumed(node, token)


def stalled_reader(node, token):
    """Requests the feed and never reads it."""
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    connection.connect((node.host, node.ports["http"]))
    connection.sendall(f"GET /v1/changes?from={token} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
    return connection


@pytest.mark.parametrize(
    ("node_count", "follow", "readers", "stalled", "byte"),
    [
        (1, over_http, 3, 8, "x"),
        pytest.param(1, over_http, 1, 0, "x", marks=pytest.mark.long),
        pytest.param(1, over_http, 2, 2, "\0", marks=pytest.mark.long),
        pytest.param(3, over_http, 3, 8, "x", marks=pytest.mark.long),
        pytest.param(1, over_cli, 3, 0, "x", marks=pytest.mark.long),
    ],
    ids=["slow readers", "one reader", "escaped bytes", "three nodes", "command line"],
)
def test_large_values_after_small_ones_stay_within_memory(cluster, node_count, follow, readers, stalled, byte):
    node = cluster(node_count, memory="128MiB")[0]
    token = first_event(node)["token"]
    value = byte * 4_000_000
    wanted = dict.fromkeys(write(node, "s", 60), True) | dict.fromkeys(write(node, "l", 64, value), True)
    written = node.memory_bytes("VmHWM")

    def read():
        with follow(node, token) as events:
            return {event["key"]: event["siblings"][0]["value"] in ("v", value) for event in changes(events, len(wanted))}

    with contextlib.ExitStack() as stack:
        for _ in range(stalled):
            stack.enter_context(stalled_reader(node, token))
        assert together(*[read] * readers) == [wanted] * readers
    peak = node.memory_bytes("VmHWM")
    print(f"  {written >> 20} MiB after the writes, {peak >> 20} MiB after the feed")
    assert peak < PEAK_MOST


def test_watch_keeps_few_large_values(cluster):
    (node,) = cluster(1)
    token = first_event(node)["token"]
    count = len(write(node, "s", 60) + write(node, "l", 64, "x" * 4_000_000))
    with watch_process(node, f"--from={token}") as process:
        while count:
            count -= process.stdout.readline().startswith(b"changed")
        peak = proc_number(process.pid, "status", "VmHWM") << 10
    print(f"  gyre watch took {peak >> 20} MiB")
    assert peak < 192 << 20


@pytest.mark.timed
def test_readers_of_a_large_value_do_not_delay_the_liveness_probe(cluster):
    (node,) = cluster(1)
    value = 'x"é\n' * 1_500_000

    def read(stream):
        # The test's own parsing would delay the probe.
        lines.append(next(line for line in stream if b'"key"' in line))

    lines = []
    longest = 0
    with contextlib.ExitStack() as stack:
        for _ in range(12):
            stream = stack.enter_context(urllib.request.urlopen(f"{node.url}/v1/changes", timeout=90))
            threading.Thread(target=read, args=[stream], daemon=True).start()
        write(node, "k", 1, value)
        deadline = time.monotonic() + 90
        while len(lines) < 12:
            began = time.monotonic()
            assert node.http("GET", "/healthz").status == 200 and began < deadline
            longest = max(longest, time.monotonic() - began)
            time.sleep(0.01)
    print(f"  the longest probe took {longest * 1000:.0f} ms")
    # The default timeout of a probe in Kubernetes.
    assert longest < 1
    assert all(json.loads(line[5:])["siblings"][0]["value"] == value for line in lines)


@pytest.mark.parametrize("node_count", [3, pytest.param(1, marks=pytest.mark.long)])
def test_keys_only_reads_no_values(cluster, node_count):
    nodes = cluster(node_count)
    client = nodes[0].client()
    for first in range(0, 100_000, 5_000):
        client("ZADD", "board", *[word for number in range(first, first + 5_000) for word in (number, f"member{number}")])
    write(nodes[0], "gone", 1)
    token = first_event(nodes[0])["token"]
    assert client("ZINCRBY", "board", 1, "member7") == "8"
    assert client("SET", "string", "x" * 4_000_000) == "OK"
    assert client("SETBIT", "bitmap", 32_000_000, 1) == 0
    assert client("DEL", "gone000") == 1
    wanted = {"board": "changed", "string": "changed", "bitmap": "changed", "gone000": "deleted"}

    def bytes_read():
        """From files and sockets, by all nodes."""
        return sum(proc_number(node.pid, "io", "rchar") for node in nodes)

    def read(follow):
        before = bytes_read()
        with follow(nodes[-1], token, keys_only=True) as events:
            found = list(changes(events, len(wanted)))
        assert {event["key"]: event["event"] for event in found} == wanted
        assert all(event.keys() == {"event", "bucket", "key", "token"} and len(json.dumps(event)) < 300 for event in found)
        return bytes_read() - before

    # The first pass waits for the slowest replica of each write, and may repair it.
    read(over_http)
    for follow in over_http, over_cli:
        cost = read(follow)
        print(f"  the nodes read {cost} bytes")
        assert cost < 256 << 10
    with watch_process(nodes[0], "--keys-only", "--prefix=board", f"--from={token}") as process:
        assert next(line for line in process.stdout if not line.startswith(b"token")) == b"changed  redis  board\n"
    assert nodes[0].http("GET", "/v1/changes?keys_only=yes").status == 400
