"""Large strings on five nodes, so that two nodes are not owners: compared with redis-server, with crashes, and at their size limit."""

import os
import random
import re
import shutil
from pathlib import Path

import pytest
from harness import is_error, until

LIMIT = 32 << 20
COMMANDS = """
SETBIT k {bit} 1 | SETBIT k {bit} 0 | GETBIT k {bit} | SETRANGE k {offset} {text} | APPEND k {text} | STRLEN k | GETRANGE k {offset} {end}
BITFIELD k INCRBY i37 {bit} 123456 GET u9 {bit} | BITFIELD_RO k GET i64 {bit} | BITCOUNT k | BITCOUNT k 5 {bit} BIT | BITPOS k 1 {offset}
EXPIREAT k 4000000000 | PERSIST k | EXPIRETIME k | INCR k | LLEN k | TYPE k
"""


class Comparison:
    """Sends each command to a random running node and to redis-server."""

    def __init__(self, nodes, redis_server):
        self.nodes = nodes
        self.redis = redis_server.client(decode=False)
        self.chance = random.Random(int(os.environ.get("GYRE_TEST_SEED", "1")))
        self.reconnect()
        self.compare("FLUSHALL")

    def reconnect(self):
        self.clients = [node.client(decode=False) for node in self.nodes.running]

    def compare(self, *words, client=None):
        # Comparing outside of `assert` keeps pytest from computing a diff of megabytes.
        ours = (client or self.chance.choice(self.clients))(*words)
        is_same = ours == self.redis(*words)
        assert is_same, ([str(word)[:40] for word in words], str(ours)[:200])

    def compare_random_commands(self, count):
        """Afterwards, also compares the whole string through every node."""
        commands = COMMANDS.strip().replace("\n", " | ").split(" | ")
        for _ in range(count):
            offset = self.chance.randrange(100_000)
            values = {"offset": offset, "end": offset + 20_000, "bit": 8 * offset + self.chance.randrange(8)}
            self.compare(*self.chance.choice(commands).format(**values, text="x" * self.chance.randint(1, 900)).split())
        for client in self.clients:
            self.compare("GET", "k", client=client)
            self.compare("GETRANGE", "k", 0, -1, client=client)


@pytest.fixture(scope="module")
def shared_nodes(module_cluster):
    return module_cluster(5, partitions=16)


@pytest.fixture
def both(nodes, redis_server):
    return Comparison(nodes, redis_server)


def gyre(nodes, *words, **options):
    return nodes.running[0].gyre(*words, "--timeout=30s", **options)


def owners_agree(nodes):
    return gyre(nodes, "explain", "--bucket=redis", "k", "--json").json()["in_sync"]


def bytes_sent(nodes):
    """The bytes that all nodes have sent until now. Gossip changes the metric at each sample."""
    earlier = [node.metric("gyre_sent_bytes_total") for node in nodes]

    def later():
        values = [node.metric("gyre_sent_bytes_total") for node in nodes]
        return all(new > old for new, old in zip(values, earlier, strict=True)) and sum(values)

    return until(later, "every node has sampled its metrics again")


def bytes_written(nodes):
    """The bytes that all nodes have passed to write(2), for files and for sockets."""
    return sum(int(re.search(r"wchar: (\d+)", Path(f"/proc/{node.pid}/io").read_text())[1]) for node in nodes)


@pytest.mark.parametrize("count", [400, pytest.param(5000, marks=pytest.mark.long)])
def test_large_strings_match_redis(both, count):
    both.compare_random_commands(count)
    script = "redis.call('setbit', KEYS[1], 7, 1) redis.call('append', KEYS[1], 'end') return redis.call('get', KEYS[1])"
    both.compare("EVAL", script, 1, "k")
    for text in (
        "COPY k c",
        "SETBIT c 9 1",
        "RENAME c d",
        "APPEND d x",
        "BITOP XOR e k d",
        "MGET k c d e",
        "GETDEL d",
        "GETSET k 1",
        "INCR k",
    ):
        both.compare(*text.split())


def test_small_commands_on_a_bitmap_of_10_mb_send_and_write_kilobytes(nodes, both):
    written = bytes_written(nodes)
    both.compare("SETRANGE", "k", 0, both.chance.randbytes(10_000_000))
    until(lambda: owners_agree(nodes), "the owners agree")
    assert bytes_written(nodes) - written > 30_000_000, "the measure includes the writes to disk"
    for client in both.clients:
        both.compare("STRLEN", "k", client=client)
    sent = bytes_sent(nodes)
    written = bytes_written(nodes)
    count = 100
    for _ in range(count):
        bit = both.chance.randrange(80_000_000)
        both.compare("SETBIT", "k", bit, 1)
        both.compare("GETBIT", "k", bit)
    written = (bytes_written(nodes) - written) // count
    sent = (bytes_sent(nodes) - sent) // count
    print(f"one SETBIT and one GETBIT: {sent:.0f} bytes sent, {written} bytes written")
    assert sent < 10_000 and written < 50_000
    both.compare("GET", "k")


def test_other_protocols_read_the_whole_string(nodes, both):
    text = "ab" + "." * 99_997 + "z"
    for command in (["SETRANGE", "k", 0, "." * 99_999], ["APPEND", "k", "z"], ["SETRANGE", "k", 0, "ab"]):
        both.compare(*command)
    for node in nodes:
        assert node.http("GET", "/buckets/redis/keys/k").text == text
        for _ in range(2):
            (shown,) = node.http("GET", "/v1/key?bucket=redis&key=k").json()["siblings"]
            assert (shown["bytes"], shown["value_bytes"], shown["value"]) == (len(text), len(text), text[: 64 << 10])
    assert gyre(nodes, "get", "--bucket=redis", "--raw", "k").stdout == text
    assert 100_000 < both.clients[0]("MEMORY", "USAGE", "k") < 101_000
    assert nodes[1].http("PUT", "/buckets/redis/keys/k", "replaced").status == 204
    assert [client("APPEND", "k", "") for client in both.clients] == [8] * len(nodes)


def test_killed_owner_catches_up_and_an_emptied_one_is_repaired(nodes, both):
    both.compare_random_commands(60)
    owners = [replica["name"] for replica in gyre(nodes, "explain", "--bucket=redis", "k", "--json").json()["owners"]]
    first, second, _ = [node for node in nodes if node.name in owners]
    first.kill()
    both.reconnect()
    until(lambda: not any(is_error(client("APPEND", "k", "")) for client in both.clients), "the other nodes take writes")
    both.compare_random_commands(100)
    nodes.start()
    until(lambda: owners_agree(nodes), "the owners agree")
    second.stop()
    shutil.rmtree(second.data / "store")
    nodes.start()
    gyre(nodes, "repair", "--wait")
    until(lambda: owners_agree(nodes), "the owners agree")
    nodes.kill()
    nodes.start()
    both.reconnect()
    until(lambda: not any(is_error(client("APPEND", "k", "")) for client in both.clients), "all nodes take writes")
    both.compare_random_commands(60)


@pytest.mark.parametrize("length", [100_000, pytest.param(LIMIT, marks=pytest.mark.long)])
def test_backup_and_export_have_the_whole_string(nodes, both, tmp_path, length):
    both.compare("SETRANGE", "k", 0, both.chance.randbytes(length - 1))
    for text in ("APPEND k z", "SETBIT k 7 1", "SETRANGE k 50000 middle", "EXPIREAT k 4000000000"):
        both.compare(*text.split())
    gyre(nodes, "backup", tmp_path / "backups")
    gyre(nodes, "export", tmp_path / "dump.rdb")
    gyre(nodes, "export", tmp_path / "rows.jsonl", "--bucket=redis")
    assert "written  0 keys" in gyre(nodes, "restore", tmp_path / "backups").stdout
    loads = [
        ["restore", tmp_path / "backups", "--overwrite"],
        ["import", tmp_path / "dump.rdb"],
        ["import", tmp_path / "rows.jsonl", "--bucket=redis"],
    ]
    for words in loads:
        assert both.clients[0]("DEL", "k") == 1
        gyre(nodes, *words)
        both.compare("GET", "k")
        assert both.clients[0]("TTL", "k") > 0


@pytest.mark.long
def test_every_way_to_store_a_string_reaches_the_limit(nodes, both, tmp_path):
    value = both.chance.randbytes(LIMIT)
    client = both.clients[0]
    both.compare("SETBIT", "sparse", 100_000_000, 1)
    both.compare("SET", "k", value)
    for text in ("SETBIT k 268435455 1", "SETBIT k 0 1", "COPY k c", "RENAME c d", "BITOP XOR e d sparse", "BITCOUNT e", "GET e", "GET d"):
        both.compare(*text.split())
    both.compare("RESTORE", "restored", 0, client("DUMP", "k"))
    both.compare("GET", "restored")
    for words in (["APPEND", "k", "x"], ["SETBIT", "k", 8 * LIMIT, 1], ["SET", "k", value + b"x"], ["PUBLISH", "channel", value]):
        assert is_error(client(*words), "TOOLARGE"), words[0]
    both.compare("GET", "k")
    path = "/buckets/files/keys/large?timeout=30000"
    assert nodes[1].http("PUT", path, value).status == 204
    is_same = nodes[2].http("GET", path).body == value
    assert is_same
    (tmp_path / "value").write_bytes(value)
    gyre(nodes, "put", "--bucket=redis", "by-gyre", "--file", tmp_path / "value")
    is_same = client("GET", "by-gyre") == value
    assert is_same


@pytest.mark.parametrize("strict", ["on", pytest.param("off", marks=pytest.mark.long)])
def test_strings_keep_every_change_while_a_node_joins(cluster, strict):
    nodes = cluster(3, partitions=16, strict_redis=strict)
    clients = [node.client() for node in nodes]
    expected = {f"k{number}": "." * 20_000 for number in range(12)}
    for key, value in expected.items():
        assert clients[0]("SETRANGE", key, 0, value) == len(value)

    def change_all():
        for key, value in expected.items():
            client = clients[len(value) % len(clients)]
            word = f"<{len(value)}>"
            assert client("APPEND", key, word) == len(value) + len(word)
            assert client("SETRANGE", key, 0, word) == len(value) + len(word)
            expected[key] = word + value[len(word) :] + word

    joined = nodes.add(wait=False)
    until(lambda: change_all() or joined.is_healthy(4), "the node has joined")
    clients.append(joined.client())
    change_all()
    owners = {owner["name"] for key in expected for owner in gyre(nodes, "explain", "--bucket=redis", key, "--json").json()["owners"]}
    assert joined.name in owners
    for client in clients:
        for key, value in expected.items():
            is_same = client("GET", key) == client("GETRANGE", key, 0, -1) == value
            assert is_same, key
