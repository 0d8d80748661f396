"""One client sends random commands through three nodes that are restarted in turn, and must get the same replies as from Redis.

SEQUENCE_SEED repeats a run. The seed determines the commands, nodes and faults, but not how soon a node catches up.
"""

import os
import random
import re
import signal
import time

import pytest
from harness import served

KEYS = [f"k{number}" for number in range(12)]
# Long lives are multiples of this many seconds, so that a TTL can be compared after hours.
LIFE_STEP = 100_000
BRIEF_MILLISECONDS = 20
# Each word in lower case is filled in by `Script.fill`. INCRBYFLOAT makes no fraction: after an APPEND, Redis would round it in binary.
TYPED = {
    "string": "INCR key|INCR key|DECR key|INCRBY key number|INCRBY key number|DECRBY key number|INCRBYFLOAT key 2.0|APPEND key 1"
    "|GETSET key value|GETDEL key|GETEX key EX life|GETEX key PERSIST|SET key value GET|SETRANGE key 1 7|STRLEN key|GET key",
    "set": "SADD key member|SADD key member member|SREM key member|SREM key member member member|SCARD key|SISMEMBER key member"
    "|SMOVE key other member|SUNIONSTORE other key other|SDIFFSTORE other key key|SMEMBERS key",
    "hash": "HSET key member value|HSETNX key member value|HINCRBY key member number|HINCRBY key member number|HDEL key member"
    "|HDEL key member member member|HGET key member|HLEN key|HGETALL key",
    "zset": "ZADD key number member|ZADD key GT CH number member|ZINCRBY key number member|ZINCRBY key number member|ZINCRBY key 0.5 member"
    "|ZREM key member member|ZPOPMIN key|ZREMRANGEBYSCORE key 0 number|ZUNIONSTORE other 1 key|ZSCORE key member|ZRANGE key 0 -1 WITHSCORES",
    "list": "LPUSH key member|RPUSH key member member|LPOP key|RPOP key 2|LREM key 1 member|LSET key 0 member|LTRIM key 1 -1"
    "|LINSERT key BEFORE member member|LMOVE key other LEFT RIGHT|LLEN key|LRANGE key 0 -1",
}
UNTYPED = (
    "SET key value|SET key number|SET key value EX life|SET key value KEEPTTL|SET key value NX|SET key value XX|SET key value EXAT 1"
    "|MSET key value other value|DEL key|DEL key|DEL key other|EXPIRE key life|EXPIRE key life|EXPIRE key life NX|EXPIRE key life XX"
    "|EXPIRE key -1|PERSIST key|PERSIST key|RENAME key other|RENAMENX key other|COPY key other|COPY key other REPLACE"
    "|TTL key|TTL key|TYPE key|EXISTS key other|MGET key other"
)
BRIEF = f"SET key value PX {BRIEF_MILLISECONDS}|PEXPIRE key {BRIEF_MILLISECONDS}"


def comparable(words, reply):
    if words[0] == "TTL" and isinstance(reply, int) and reply > 0:
        return f"about {round(reply / LIFE_STEP) * LIFE_STEP}"
    if words[0] in ("SMEMBERS", "KEYS") and isinstance(reply, list):
        return sorted(reply)
    if words[0] == "HGETALL" and isinstance(reply, list):
        return sorted(zip(reply[::2], reply[1::2], strict=True))
    return reply


def ask(client, block):
    """The reply to one command, or to several as a transaction."""
    if len(block) == 1:
        return comparable(block[0], client(*block[0]))
    replies = client.multi(*block)
    return [comparable(*pair) for pair in zip(block, replies, strict=True)] if isinstance(replies, list) else replies


class Script:
    def __init__(self, nodes, redis, seed):
        self.nodes = nodes
        self.redis = redis
        self.chance = random.Random(seed)
        self.clients = {number: node.client() for number, node in enumerate(nodes)}
        self.log = []
        self.commands = 0

    def fill(self, templates, key):
        choice = self.chance.choice
        # The long ones give a record the form of large collections and values.
        options = {
            "key": [key],
            "other": KEYS,
            "number": range(-9, 100),
            "member": [*"abcd" * 5, "x" * 3_000],
            "value": [*range(15), *"uvwy", "x" * 20_000],
            "life": range(LIFE_STEP, 10 * LIFE_STEP, LIFE_STEP),
        }
        return [str(choice(options.get(word, [word]))) for word in choice(templates.split("|")).split()]

    def command(self, key):
        """Mostly one that suits the type of the key."""
        kind, luck = self.redis("TYPE", key), self.chance.random()
        if luck < 0.3:
            return self.fill(UNTYPED, key)
        return self.fill(TYPED[self.chance.choice(list(TYPED)) if kind == "none" or luck > 0.95 else kind], key)

    def compare(self, number, *block):
        # DBSIZE of Redis counts an expired key until somebody looks at it.
        self.redis("EXISTS", *KEYS)
        wanted, got = ask(self.redis, block), served(lambda: ask(self.clients[number], block))
        keys = {word for words in block for word in words if word in KEYS}
        self.commands += len(block)
        self.log.append((keys, f"{self.commands} n{number + 1}: {'; '.join(map(' '.join, block))} -> {got!r}"))
        if got != wanted:
            if block[0][0] == "KEYS" and isinstance(got, list):
                keys = set(got) ^ set(wanted)
            lines = [line for named, line in self.log if not named or not keys or named & keys][-30:]
            raise AssertionError(re.sub("x{100,}", lambda run: f"x*{len(run[0])}", "\n".join([*lines, f"Redis says {wanted!r}"])))
        if {"PX", "PEXPIRE"} & set(block[0]):
            time.sleep(3 * BRIEF_MILLISECONDS / 1000)

    def step(self, number, key):
        luck = self.chance.random()
        if luck < 0.003:
            self.compare(number, self.fill("FLUSHDB|FLUSHDB ASYNC", key))
        elif luck < 0.015:
            self.compare(number, self.fill("KEYS *|DBSIZE", key))
        elif luck < 0.035:
            self.compare(number, self.fill(BRIEF, key))
        elif luck < 0.1:
            self.compare(number, *map(self.command, [key, *self.chance.choices([key, self.chance.choice(KEYS)], k=3)]))
        else:
            self.compare(number, self.command(key))

    def anywhere(self):
        return self.chance.choice(sorted(self.clients))

    def wander(self):
        for _ in range(self.chance.randint(30, 250)):
            self.step(self.anywhere(), self.chance.choice(KEYS))

    def read_all(self):
        for key in KEYS:
            # The last command of each type reads all of it.
            whole = TYPED.get(self.redis("TYPE", key), "TYPE key").split("|")[-1]
            self.compare(self.anywhere(), self.fill(whole, key))
            self.compare(self.anywhere(), ["TTL", key])

    def restart_one(self):
        number, how = self.anywhere(), self.chance.choice([signal.SIGTERM, signal.SIGTERM, signal.SIGKILL])
        self.clients.pop(number).close()
        self.nodes[number].stop(how)
        self.log.append((None, f"n{number + 1} has ended by {how.name}"))
        self.wander()
        self.nodes[number].start()
        self.clients[number] = self.nodes[number].client()
        self.log.append((None, f"n{number + 1} is back"))
        # It is behind only until hints or reads reach it. A plain SET is the one write that reads nothing first.
        for key in self.chance.sample(KEYS, len(KEYS)):
            plain = self.fill(f"SET key number|SET key value EX life|{BRIEF}", key)
            self.compare(number, plain if self.chance.random() < 0.4 else self.command(key))
        self.read_all()
        self.wander()
        self.nodes.wait_until_healthy()


@pytest.mark.parametrize(
    ("count", "seed"), [(1_000, 1), pytest.param(100_000, None, marks=[pytest.mark.long, pytest.mark.timeout(7200)], id="100000-random")]
)
def test_random_commands_match_redis_while_nodes_restart(cluster, count, seed):
    seed = int(os.environ.get("SEQUENCE_SEED") or seed or random.randrange(10**9))
    print(f"SEQUENCE_SEED={seed}")
    # Ten seconds is the shortest delay that a node accepts.
    script = Script(cluster(3, expiry_delay="10s"), cluster.redis().client(), seed)
    while script.commands < count:
        script.restart_one()
    script.read_all()
