"""Large collections on four nodes, so that one node is not an owner: compared with redis-server, with crashes, and at their size limit."""

import random
import re
import select
import time

import pytest
from conversations import in_order
from harness import is_error, until

COMMANDS = """
SADD s {m} {n} | SREM s {m} | SISMEMBER s {m} | SCARD s | SMOVE s t {m} | EXPIRE s 100000 | PERSIST s | TYPE s | GET s
HSET h {m} {a} | HDEL h {m} {n} | HGET h {m} | HINCRBY h {m} {a} | HLEN h | HSETNX h {m} 1 | HMGET h {m} {n}
ZADD z CH {a} {m} | ZADD z GT {a} {m} | ZINCRBY z {a} {m} | ZINCRBY z 0.5 {m} | ZREM z {m} | ZRANK z {m} | ZREVRANK z {m} | ZCOUNT z ({a} {b}
ZRANGE z {a} {b} REV WITHSCORES | ZRANGEBYSCORE z {a} ({b} LIMIT {c} 5 | ZREVRANGEBYSCORE z {a} {b} LIMIT 2 {c} | ZPOPMIN z | ZPOPMAX z 2
ZADD w 0 {m} | ZRANGEBYLEX w [{m} ({n} LIMIT 1 4 | ZREVRANGEBYLEX w [{m} - LIMIT 0 3 | ZLEXCOUNT w ({m} [{n} | ZREMRANGEBYRANK w 7 8
LPUSH l {m} {n} | RPUSH l {m} {n} {long} | LPOP l | RPOP l 2 | LLEN l | LINDEX l {a} | LRANGE l {a} {b} | LSET l {a} {m} | LREM l {c} {m}
LINSERT l BEFORE {m} {n} | LPOS l {m} RANK -1 COUNT 2 | LTRIM l 1 -2 | LMOVE l k LEFT RIGHT | LMOVE l l RIGHT LEFT | BLPOP none l 1
"""


class Comparison:
    """Sends each command to a random running node and to redis-server. Both start with the large keys s, l, h, z and w."""

    def __init__(self, nodes, redis_server):
        self.nodes = nodes
        self.redis = redis_server.client()
        self.chance = random.Random(27)
        self.reconnect()
        members = [f"m{number}" for number in range(1000)]
        self.compare("FLUSHDB")
        self.compare("SADD", "s", *members)
        self.compare("RPUSH", "l", *members, *members)
        self.compare("HSET", "h", *(word for member in members for word in (member, 1)))
        self.compare("ZADD", "z", *(word for member in members for word in (self.chance.randint(-50, 50), member)))
        self.compare("ZADD", "w", *(word for member in members for word in (0, member)))

    def reconnect(self):
        self.clients = [node.client() for node in self.nodes.running]

    def compare(self, *words, client=None):
        ours = (client or self.chance.choice(self.clients)).raw(*words)
        theirs = self.redis.raw(*words)
        assert in_order(words[0], ours) == in_order(words[0], theirs), words[:8]

    def compare_random_commands(self, count):
        """Afterwards, also compares the complete keys through every node."""
        commands = COMMANDS.strip().replace("\n", " | ").split(" | ")
        for _ in range(count):
            members = {name: f"m{self.chance.randrange(1500)}" for name in "mn"}
            numbers = {name: self.chance.randint(-most, most) for name, most in (("a", 50), ("b", 50), ("c", 3))}
            self.compare(*self.chance.choice(commands).format(**members, **numbers, long="x" * 900).split())
        for client in self.clients:
            for text in ("SMEMBERS s", "HGETALL h", "ZRANGE z 0 -1 WITHSCORES", "LRANGE l 0 -1"):
                self.compare(*text.split(), client=client)


@pytest.fixture(scope="module")
def shared_nodes(module_cluster):
    return module_cluster(4)


@pytest.fixture
def both(nodes, redis_server):
    return Comparison(nodes, redis_server)


def gyre(nodes, *words):
    return nodes[0].gyre(*words, "--timeout=10s")


def blocked_clients(nodes):
    return sum(int(re.search(r"blocked_clients:(\d+)", node.client()("INFO", "clients"))[1]) for node in nodes)


@pytest.mark.parametrize("count", [1200, pytest.param(6000, marks=pytest.mark.long)])
def test_large_collections_match_redis(both, count):
    both.compare_random_commands(count)
    for text in ("COPY z y", "ZADD y 1 new", "RENAME y x", "ZRANGE x 0 -1", "DEL x", "ZCARD x"):
        both.compare(*text.split())
    drawn = set(both.clients[0]("SRANDMEMBER", "s", 500))
    assert len(drawn) == 500 and drawn <= set(both.redis("SMEMBERS", "s"))


def test_pipeline_on_a_large_list_keeps_its_order(both):
    commands = [both.chance.choice([f"RPUSH l {n}", f"LPUSH l {n}", "RPOP l", "LPOP l", "LLEN l", "RPOPLPUSH l l"]) for n in range(1000)]
    for client in (both.clients[0], both.redis):
        client.socket.sendall("".join(command + "\r\n" for command in commands).encode())
    assert [both.clients[0].raw_reply() for _ in commands] == [both.redis.raw_reply() for _ in commands]


def test_http_and_cli_read_and_change_large_collections(nodes, both):
    path = "/types/sets/buckets/redis/datatypes/s?timeout=10000"
    assert nodes[1].http("POST", path, '{"add": "by-http"}', {"Content-Type": "application/json"}).status == 204
    both.compare("SADD", "s", "by-redis")
    gyre(nodes, "collection", "--bucket", "redis", "s", "--add", "by-gyre")
    both.redis("SADD", "s", "by-http", "by-gyre")
    gyre(nodes, "collection", "--bucket", "redis", "z", "--score", "a=b=-1.5", "--score", "top=inf")
    both.redis("ZADD", "z", -1.5, "a=b", "inf", "top")
    both.compare("ZRANGE", "z", 0, -1, "WITHSCORES")
    both.compare("RPUSH", "l", "twice", "once", "twice")
    gyre(nodes, "collection", "--bucket", "redis", "l", "--remove", "twice", "--append", "-last", "--prepend", "first")
    for command in ("LREM l 0 twice", "RPUSH l -last", "LPUSH l first"):
        both.redis(*command.split())
    both.compare("LRANGE", "l", 0, -1)
    both.compare_random_commands(200)
    wanted = sorted(both.redis("SMEMBERS", "s"))
    assert nodes[1].http("GET", path).json()["value"] == wanted
    assert gyre(nodes, "collection", "--bucket", "redis", "s").stdout.split() == wanted
    assert "record (set)" in gyre(nodes, "explain", "--bucket", "redis", "s").stdout


@pytest.mark.timed
def test_push_from_the_cli_wakes_a_blocked_client(nodes):
    with nodes[2].client() as waiting:
        waiting.send([["BLPOP", "by-gyre", 0]])
        until(lambda: blocked_clients(nodes) == 1, "the client is blocked")
        gyre(nodes, "collection", "--bucket", "redis", "by-gyre", "--append", "job")
        began = time.monotonic()
        assert waiting.reply() == ["by-gyre", "job"]
        # The bound is the promise: the push wakes the client, which does not have to wait for a later poll.
        assert time.monotonic() - began < 2


def test_blocked_clients_are_served_in_order_across_nodes(nodes):
    waiting = [nodes[place].client() for place in (2, 1, 0, 3, 1, 1, 0, 2)]
    for count, client in enumerate(waiting, 1):
        client.send([["BLPOP", "turns", 60]])
        # A client's position in the queue is the time at which its node reads the command.
        until(lambda count=count: blocked_clients(nodes) == count, "the client is blocked")
        time.sleep(0.1)
    pusher = nodes[0].client()
    has_missed_a_turn = False
    for number in range(len(waiting)):
        pushed_at = time.monotonic()
        pusher("RPUSH", "turns", number)
        (ready,), _, _ = select.select([client.socket for client in waiting], [], [], 30)
        (client,) = [client for client in waiting if client.socket is ready]
        if client is not waiting[0] and not has_missed_a_turn:
            # The first client has priority for only 200 ms, and a busy machine can pause its node for longer.
            assert time.monotonic() - pushed_at >= 0.2, f"element {number} went to a later client"
            has_missed_a_turn = True
        assert client.reply() == ["turns", str(number)]
        waiting.remove(client)
        time.sleep(0.05)


@pytest.mark.parametrize("count", [200, pytest.param(600, marks=pytest.mark.long)])
def test_killed_node_catches_up_on_large_collections(nodes, both, count):
    def owners_agree():
        return all(gyre(nodes, "explain", "--bucket", "redis", key, "--json").json()["in_sync"] for key in "shzl")

    for node in nodes[1:3]:
        node.kill()
        both.reconnect()
        time.sleep(0.5)
        both.compare_random_commands(count)
        nodes.start()
        both.reconnect()
        until(owners_agree, "the owners agree")
        both.compare_random_commands(count)


@pytest.mark.long
def test_full_set_refuses_additions_can_shrink_and_is_restored_from_a_backup(nodes, both, tmp_path):
    clients = both.clients

    def add(first):
        return clients[0]("SADD", "full", *(f"{number:0250}" for number in range(first, first + 1000)))

    length = 0
    while isinstance(reply := add(length), int):
        length += reply
    assert is_error(reply, "TOOLARGE") and length > 100_000
    for client in clients:
        assert len(client("SPOP", "full", 500)) == 500
    assert add(length) == 1000
    length -= 1000
    assert clients[0]("SCARD", "full") == length

    # The backup must also contain keys with a history of changes.
    both.compare_random_commands(300)
    gyre(nodes, "backup", tmp_path / "backup")
    assert clients[1]("DEL", "full", *"shzl") == 5
    gyre(nodes, "restore", tmp_path / "backup")
    assert clients[2]("SADD", "full", "one more") == 1
    assert clients[2]("SCARD", "full") == length + 1
    both.compare_random_commands(300)
