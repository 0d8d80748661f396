"""N goes from 1 to 3 as docs/replicas.md says, and then down and up, while clients write and nodes are killed."""

import contextlib
import json
import signal
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from nodes import Error, Node, cluster, settle, until

GYRE = sys.argv[1]
KEYS = [f"key:{number}" for number in range(2000)]


def gyre(node, *words, code=0):
    command = [GYRE, *map(str, words), f"--node=127.0.0.1:{node.ports['listen']}", "--timeout=10s"]
    done = subprocess.run(command, check=False, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    assert done.returncode == code, done
    return done.stdout + done.stderr


class Failed(Exception):
    """An error reply."""


class Writer(threading.Thread):
    """Writes through one node and reads through the next: a string, a counter that all share, and two keys of one transaction."""

    def __init__(self, nodes, number):
        super().__init__(daemon=True)
        self.nodes, self.key = [nodes[number], nodes[(number + 1) % len(nodes)]], f"writer:{number}"
        self.rounds = self.counted = self.tried = 0
        self.failures, self.wrong, self.is_over = [], [], False
        self.start()

    def run(self):
        while not self.is_over:
            try:
                with contextlib.closing(self.nodes[0].client()) as one, contextlib.closing(self.nodes[1].client()) as other:
                    while not self.is_over:
                        self.round(one, other)
            except (Failed, OSError) as error:
                self.failures.append(repr(error))
                time.sleep(0.05)

    def round(self, one, other):
        def sure(reply):
            if isinstance(reply, Error):
                raise Failed(reply)
            return reply

        self.tried += 1
        key, twins = f"{self.key}:{self.tried}", [f"{self.key}:left", f"{self.key}:right"]
        sure(one("SET", key, self.tried))
        if (read := sure(other("GET", key))) != str(self.tried):
            self.wrong.append(f"{key} was written, and read as {read}")
        sure(one("INCR", "counter"))
        self.counted += 1
        sure(one.multi(*(["INCR", twin] for twin in twins)))
        if len(set(read := sure(other.multi(*(["GET", twin] for twin in twins))))) != 1:
            self.wrong.append(f"{twins} were read as {read}")
        self.rounds += 1
        time.sleep(0.002)


@contextlib.contextmanager
def writing(nodes, may_fail):
    def go_on():
        before = [writer.rounds for writer in writers]
        until(lambda: all(writer.rounds > rounds + 5 for writer, rounds in zip(writers, before, strict=True)), "all write")

    nodes[0].client()("DEL", "counter")
    writers = [Writer(nodes, number) for number in range(len(nodes))]
    go_on()
    yield
    go_on()
    for writer in writers:
        writer.is_over = True
    for writer in writers:
        writer.join()
        assert not writer.wrong, writer.wrong[:3]
        assert may_fail or not writer.failures, writer.failures[:3]
    client = nodes[-1].client()
    counted, count = sum(writer.counted for writer in writers), int(client("GET", "counter"))
    failures = sum(len(writer.failures) for writer in writers)
    assert counted <= count <= counted + failures, (counted, count, failures)
    assert client.pipeline([["GET", key] for key in KEYS]) == KEYS
    print(f"ok: {sum(writer.rounds for writer in writers)} rounds of writes and reads, {failures} failed, none wrong")


def expect_copies(nodes, replicas):
    """Every key is on N disks, and every directory has noted N."""
    keys = nodes[0].client()("DBSIZE")

    def copies():
        return sum(row["keys"] - row["counters"]["storage_tombstones"] for row in json.loads(gyre(nodes[0], "status", "--json"))["nodes"])

    until(lambda: copies() == keys * replicas, f"{keys} keys have {replicas} copies each")
    assert [(noted["format_version"], noted["replicas"]) for noted in map(identity, nodes)] == [(16, replicas)] * len(nodes)


def identity(node):
    data = next(word for word in node.command if word.startswith("--data="))
    return json.loads(Path(data.removeprefix("--data="), "identity.json").read_text())


def restart(node, nodes, *flags):
    node.stop()
    node.command = [word for word in node.command if not word.startswith(("--replicas", "--reads", "--writes"))] + list(flags)
    node.start()
    settle(GYRE, nodes)


with (
    tempfile.TemporaryDirectory() as home,
    cluster(GYRE, home, 1, "--replicas=1", "--partitions=256") as nodes,
    contextlib.ExitStack() as stack,
):
    first = nodes[0]

    def join(*flags):
        name, seed = f"n{len(nodes) + 1}", f"--seed=127.0.0.1:{first.ports['listen']}"
        nodes.append(Node([GYRE, "serve", f"--name={name}", f"--data={home}/{name}", "--partitions=256", seed, *flags]))
        stack.callback(nodes[-1].stop, signal.SIGKILL)
        settle(GYRE, nodes)

    assert set(first.client().pipeline([["SET", key, key] for key in KEYS])) == {"OK"}
    assert "3 replicas need 3 nodes, and 1 has joined" in gyre(first, "replicas", 3, "--yes", code=64)
    restart(first, nodes, "--reads=1", "--writes=1")
    join()
    join()
    assert "with R = 1 and W = 1 of 3 replicas, a read could miss a write" in gyre(first, "replicas", 3, "--yes", code=64)
    restart(first, nodes, "--replicas=1")
    assert "N from 1 to 3, R from 1 to 2, W from 1 to 2" in gyre(first, "plan", "replicas", 3)
    assert "nothing was changed" in gyre(first, "replicas", 3, code=64)
    assert gyre(first, "replicas") == "N is 1\n"
    print("ok: new nodes take the cluster's N, and a plan changes nothing")

    with writing(nodes, may_fail=False):
        assert json.loads(gyre(nodes[1], "replicas", 3, "--yes", "--wait", "--json"))["done"]
    expect_copies(nodes, 3)
    restart(first, nodes, "--replicas=1")
    restart(nodes[1], nodes)
    join("--replicas=2")
    assert "N is 3, so --replicas 1 of n1 and --replicas 2 of n4 no longer count" in gyre(first, "status")
    print("ok: nodes start and join with any --replicas or none, and status names them")

    interrupted = 0
    for replicas, victims in [(2, nodes[:1]), (4, nodes[2:3]), (3, nodes)]:
        with writing(nodes, may_fail=True):
            gyre(first, "replicas", replicas, "--yes")
            for node in victims:
                node.process.kill()
            if nodes[1] not in victims:
                interrupted += "changes to" in gyre(nodes[1], "replicas")
            for node in victims:
                node.stop(signal.SIGKILL)
                node.start()
            gyre(first, "replicas", replicas, "--wait")
            settle(GYRE, nodes)
        expect_copies(nodes, replicas)
    assert interrupted, "every change was over before the kill"

    with writing(nodes, may_fail=False):
        gyre(first, "replicas", 1, "--yes", "--wait")
    expect_copies(nodes, 1)
