"""Collections above 32 MiB in strict databases, as docs/internals/collections.md#large-collections describes them."""

import contextlib
import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import is_error, served, until

MIB = 1 << 20


def member(number, size):
    # Neighbors in time are far apart in the order of keys, as with random IDs.
    return f"{number * 2654435761 % 2**32:08x}".ljust(size, "x")


class Hash:
    length = "HLEN"

    def __init__(self, key, size):
        self.key = key
        self.size = size

    def add(self, numbers):
        return [["HSET", self.key, *(word for n in numbers for word in (member(n, 8), "v" * self.size))]]

    def remove(self, numbers):
        return [["HDEL", self.key, *(member(n, 8) for n in numbers)]]

    def read(self, number):
        return ["HEXISTS", self.key, member(number, 8)]


class Set(Hash):
    length = "SCARD"

    def add(self, numbers):
        return [["SADD", self.key, *(member(n, self.size) for n in numbers)]]

    def remove(self, numbers):
        return [["SREM", self.key, *(member(n, self.size) for n in numbers)]]

    def read(self, number):
        return ["SISMEMBER", self.key, member(number, self.size)]


class SortedSet(Hash):
    length = "ZCARD"

    def add(self, numbers):
        return [["ZADD", self.key, *(word for n in numbers for word in (n, member(n, self.size)))]]

    def remove(self, numbers):
        return [["ZREM", self.key, *(member(n, self.size) for n in numbers)]]

    def read(self, number):
        return ["ZCOUNT", self.key, number, number]


class Stream(Hash):
    length = "XLEN"

    def add(self, numbers):
        return [["XADD", self.key, n + 1, "f", "v" * self.size] for n in numbers]

    def remove(self, numbers):
        return [["XDEL", self.key, *(n + 1 for n in numbers)]]

    def read(self, number):
        return ["XRANGE", self.key, number + 1, number + 1]


class Queue:
    """A collection whose first `kept` members stay, while the others come and go in order."""

    def __init__(self, kind, batch):
        self.kind = kind
        self.batch = batch
        self.kept = 0
        self.live = range(0)

    def send(self, client, commands):
        errors = [reply for reply in client.pipeline(commands) if is_error(reply)]
        assert not errors, errors[0]

    def fill(self, client, count):
        for first in range(0, count, self.batch):
            self.send(client, self.kind.add(range(first, min(count, first + self.batch))))
        self.kept = count // 2
        self.live = range(self.kept, count)

    def turn(self, client, count):
        """Replaces the oldest members that may go."""
        self.send(client, self.kind.remove(self.live[:count]))
        self.send(client, self.kind.add(range(self.live.stop, self.live.stop + count)))
        self.live = range(self.live.start + count, self.live.stop + count)

    def check(self, nodes):
        present = [*range(0, self.kept, self.kept // 50 + 1), *self.live[:: len(self.live) // 50 + 1], self.live[-1]]
        for node in nodes:
            with node.client() as client:
                assert served(lambda client=client: client(self.kind.length, self.kind.key)) == self.kept + len(self.live), node
                replies = client.pipeline([self.kind.read(number) for number in present])
                assert all(reply and not is_error(reply) for reply in replies), node
                assert self.live.start == self.kept or not client(*self.kind.read(self.live.start - 1))


def gyre(nodes, *words, **options):
    return nodes.running[0].gyre(*words, **options)


def strict_cluster(cluster, count, **options):
    nodes = cluster(count, partitions=64, **options)
    until(lambda: nodes[0].json("status")["strict"]["databases_in_force"] == 16, "the guarantee is in force")
    return nodes


def record_bytes(nodes, key):
    return next(row["bytes"] for row in gyre(nodes, "top", "--json").json()["largest"] if row["key"] == key)


def is_in_sync(nodes, key):
    return gyre(nodes, "explain", "--bucket=redis", key, "--json").json()["in_sync"]


def await_settled(nodes):
    """As `wait_until_healthy`, which would wait forever because of the warning about a collection near its limit."""

    def is_settled(node):
        status = node.json("status", code=None)
        return len(status.get("nodes", ())) == len(nodes) and all("size limit" in problem for problem in status["problems"])

    until(lambda: all(is_settled(node) for node in nodes), "the cluster has settled", 120, 0.5)


def owners(nodes, key):
    names = {owner["name"] for owner in gyre(nodes, "explain", "--bucket=redis", key, "--json").json()["owners"]}
    return [node for node in nodes if node.name in names]


def copy_through_files(nodes, queue, directory, watch=lambda phase: contextlib.nullcontext()):
    for save, load, path in (("backup", "restore", directory / "backup"), ("export", "import", directory / "dump.rdb")):
        with watch(save):
            gyre(nodes, save, path, *(["--database=0"] if save == "export" else []))
        with watch(f"DEL before {load}"):
            assert nodes[0].client()("DEL", queue.kind.key) == 1
        with watch(load):
            gyre(nodes, load, path)
            queue.turn(nodes[-1].client(), 3)
            queue.check([nodes[0], nodes[-1]])


def test_hash_above_32_mib_is_trimmed_copied_and_needs_a_strict_database(cluster, tmp_path):
    nodes = strict_cluster(cluster, 4)
    client = nodes[0].client()
    queue = Queue(Hash("big", 4000), 250)
    queue.fill(client, 9000)
    for _ in range(40):
        queue.turn(client, 250)
    assert 34 * MIB < record_bytes(nodes, "big") < 56 * MIB
    queue.check(nodes)

    for words in (("strict-redis", "off"), ("bucket", "set", "redis", "w=1")):
        assert '"big" in redis has exceeded 32 MiB' in gyre(nodes, *words, code=64).stderr
    gyre(nodes, "bucket", "set", "redis", "w=all")
    gyre(nodes, "bucket", "set", "redis", "w=default")
    assert is_error(client("GET", "big"), "WRONGTYPE")
    assert "HSCAN" in gyre(nodes, "collection", "--bucket=redis", "big", code=64).stderr

    copy_through_files(nodes, queue, tmp_path)
    assert client("RENAME", "big", "other") == "OK"
    # The owners are still storing the copy, and a command that waits too long for them is refused.
    until(lambda: is_in_sync(nodes, "other"), "all owners have stored the renamed hash")
    assert client("DEL", "other") == 1
    until(lambda: gyre(nodes, "strict-redis", "off", code=None).code == 0, "strict-redis can be turned off")


@pytest.mark.long
def test_write_to_two_collections_that_do_not_fit_into_the_cache_names_the_cause(cluster):
    (node,) = cluster(1, memory="256MiB")
    client = node.client()
    for key in ("a", "b"):
        Queue(Set(key, 4000), 250).fill(client, 9000)
    reply = client("SMOVE", "a", "b", member(0, 4000))
    assert is_error(reply, "TOOLARGE") and "--memory" in reply, reply
    assert [client("SCARD", key) for key in ("a", "b")] == [9000, 9000]


def processor_seconds(nodes):
    return sum(node.processor_seconds for node in nodes.running)


def cost_of_small_commands(nodes, client, queue):
    """Processor seconds of all nodes for one command, each sent by itself."""
    before = processor_seconds(nodes)
    for _ in range(1500):
        queue.turn(client, 1)
        assert client(*queue.kind.read(queue.live[-1]))
    return (processor_seconds(nodes) - before) / 4500


@contextlib.contextmanager
def longest_pause(nodes, pauses, phase):
    """Records the longest time that a client of another key waits for a write and a read at any of `nodes`."""
    done = threading.Event()

    def watch(node):
        longest = 0
        with node.client() as client:
            client("SELECT", 1)
            # With eight keys, every node is an owner of some.
            for number in itertools.cycle(range(8)):
                for command in ("INCR", "GET"):
                    began = time.monotonic()
                    reply = client(command, f"other:{node.name}:{number}")
                    longest = max(longest, time.monotonic() - began)
                    assert not is_error(reply), (phase, node, reply)
                if done.wait(0.005):
                    return longest

    with ThreadPoolExecutor(len(nodes)) as pool:
        watchers = [pool.submit(watch, node) for node in nodes]
        try:
            yield
        finally:
            done.set()
    pauses[phase] = round(max(watcher.result() for watcher in watchers), 3)
    print(f"{phase}: {pauses[phase]} s")


def miss_writes(nodes, node, client, queue, turns):
    node.kill()
    until(lambda: not is_error(client("EXPIRE", "big", 100_000)), "the lock of the dead node has ended")
    for _ in range(turns):
        queue.turn(client, 500)


@pytest.mark.long
@pytest.mark.parametrize("kind", [Hash, Set, SortedSet, Stream])
def test_collection_of_128_mib(cluster, tmp_path, kind):
    nodes = strict_cluster(cluster, 5, memory="4GiB")
    client = nodes[0].client()
    pauses = {}

    def watch(phase):
        return longest_pause(nodes.running, pauses, phase)

    queue = Queue(kind("big", 200), 500)
    count = 127 * MIB // {Hash: 224, Set: 216, SortedSet: 222, Stream: 238}[kind]
    with watch("growing"):
        queue.fill(client, count)
    assert is_error(client("RENAME", "big", "other"), "TOOLARGE")
    with watch("trimming"):
        for step in range(count // 500):
            queue.turn(client, 500)
            assert step % 100 or record_bytes(nodes, "big") < 200 * MIB
    with watch("loading"):
        queue.check(nodes)

    small = Queue(kind("small", 200), 500)
    small.fill(client, 200)
    with watch("small commands"):
        for _ in range(1000):
            queue.turn(client, 1)
    costs = [cost_of_small_commands(nodes, client, one) for one in (small, queue)]
    print(f"{kind.__name__}: {record_bytes(nodes, 'big') / MIB:.0f} MiB stored, {costs[0] * 1e6:.0f} and {costs[1] * 1e6:.0f} µs")

    # After a short absence, an owner needs only a tail. After a long one, it is behind the window and needs the whole record.
    owner = owners(nodes, "big")[-1]
    for phase, turns in (("catch-up", 20), ("repair", count // 1000)):
        miss_writes(nodes, owner, client, queue, turns)
        with watch(phase):
            nodes.start(wait=False)
            until(lambda: gyre(nodes, "repair", "--wait", code=None).code == 0, "a repair has reached all nodes", 120, 0.5)
            await_settled(nodes)
            assert is_in_sync(nodes, "big")
    # A new node with this weight usually becomes an owner of the key.
    while nodes[-1] not in owners(nodes, "big") or len(nodes) == 5:
        with watch(f"join of node {len(nodes) + 1}"):
            nodes.add(wait=False, weight=4)
            await_settled(nodes)
    queue.check([nodes[0], nodes[-1]])
    copy_through_files(nodes, queue, tmp_path, watch)

    extra = range(queue.live.stop, queue.live.stop + 20_000)
    replies = [reply for first in extra[::500] for reply in client.pipeline(queue.kind.add(range(first, first + 500)))]
    assert is_error(replies[-1], "TOOLARGE") and "128 MiB" in replies[-1]
    assert costs[1] <= 2 * costs[0]
    assert max(pauses[phase] for phase in ("growing", "trimming", "loading", "small commands")) <= 0.1, pauses
    # Here all nodes and the backup share one disk, which whole transfers can saturate. Set TMPDIR=/dev/shm to leave that out.
    assert max(pauses.values()) <= (0.1 if tmp_path.is_relative_to("/dev/shm") else 0.5), pauses
