"""Large collections on the four nodes of cluster/up, so that one node is no owner: beside a redis-server, with nodes that die, at their limit.

usage: large_collections.py GYRE PORT_OF_REDIS PORT_OF_NODE …
"""

import json
import os
import pathlib
import random
import re
import signal
import subprocess
import sys
import time
import urllib.request

from same import Server, in_order

HOME = pathlib.Path(os.environ["GYRE_CLUSTER_HOME"])
ports = [int(port) for port in sys.argv[3:]]
chance = random.Random(27)


class Client(Server):
    def __init__(self, port):
        super().__init__(port, 2)

    def __call__(self, *words):
        return self.ask([str(word).encode() for word in words])

    def number(self, *words):
        reply = self(*words)
        assert reply[:1] == b":", reply
        return int(reply[1:])


redis = Client(int(sys.argv[2]))
nodes = [Client(port) for port in ports]


def gyre(*words):
    environment = os.environ | {"GYRE_NODES": f"127.0.0.1:{ports[0] - 2}"}
    command = [sys.argv[1], *words, "--timeout=10s"]
    return subprocess.run(command, env=environment, stdout=subprocess.PIPE, text=True, check=True).stdout


def text_of(bulk):
    return bulk.split(b"\r\n")[1].decode()


def until(condition):
    end = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < end, "it took too long"
        time.sleep(0.05)


def blocked_clients():
    return sum(int(re.search(rb"blocked_clients:(\d+)", node("INFO", "clients"))[1]) for node in nodes)


def both(*words, through=nodes):
    ours, theirs = chance.choice(through)(*words), redis(*words)
    if words[0] in ("SMEMBERS", "HGETALL"):
        ours, theirs = in_order(words[0], ours), in_order(words[0], theirs)
    assert ours == theirs, f"{words[:8]}: {str(ours)[:200]} instead of {str(theirs)[:200]}"


TALK = """
SADD s {m} {n} | SREM s {m} | SISMEMBER s {m} | SCARD s | SMOVE s t {m} | EXPIRE s 100000 | PERSIST s | TYPE s | GET s
HSET h {m} {a} | HDEL h {m} {n} | HGET h {m} | HINCRBY h {m} {a} | HLEN h | HSETNX h {m} 1 | HMGET h {m} {n}
ZADD z CH {a} {m} | ZADD z GT {a} {m} | ZINCRBY z {a} {m} | ZINCRBY z 0.5 {m} | ZREM z {m} | ZRANK z {m} | ZREVRANK z {m} | ZCOUNT z ({a} {b}
ZRANGE z {a} {b} REV WITHSCORES | ZRANGEBYSCORE z {a} ({b} LIMIT {c} 5 | ZREVRANGEBYSCORE z {a} {b} LIMIT 2 {c} | ZPOPMIN z | ZPOPMAX z 2
ZADD w 0 {m} | ZRANGEBYLEX w [{m} ({n} LIMIT 1 4 | ZREVRANGEBYLEX w [{m} - LIMIT 0 3 | ZLEXCOUNT w ({m} [{n} | ZREMRANGEBYRANK w 7 8
LPUSH l {m} {n} | RPUSH l {m} {n} {long} | LPOP l | RPOP l 2 | LLEN l | LINDEX l {a} | LRANGE l {a} {b} | LSET l {a} {m} | LREM l {c} {m}
LINSERT l BEFORE {m} {n} | LPOS l {m} RANK -1 COUNT 2 | LTRIM l 1 -2 | LMOVE l k LEFT RIGHT | LMOVE l l RIGHT LEFT | BLPOP none l 1
"""


def talk(count, through=nodes):
    commands = TALK.strip().replace("\n", " | ").split(" | ")
    for _ in range(count):
        members = {name: f"m{chance.randrange(1500)}" for name in "mn"}
        numbers = {name: chance.randint(-most, most) for name, most in (("a", 50), ("b", 50), ("c", 3))}
        both(*chance.choice(commands).format(**members, **numbers, long="x" * 900).split(), through=through)
    for node in through:
        for text in ("SMEMBERS s", "HGETALL h", "ZRANGE z 0 -1 WITHSCORES", "LRANGE l 0 -1"):
            both(*text.split(), through=[node])


def answers_are_those_of_redis():
    members = [f"m{number}" for number in range(1000)]
    both("SADD", "s", *members)
    both("RPUSH", "l", *members, *members)
    both("HSET", "h", *(word for member in members for word in (member, 1)))
    both("ZADD", "z", *(word for member in members for word in (chance.randint(-50, 50), member)))
    both("ZADD", "w", *(word for member in members for word in (0, member)))
    talk(6000)
    for text in ("COPY z y", "ZADD y 1 new", "RENAME y x", "ZRANGE x 0 -1", "DEL x", "ZCARD x"):
        both(*text.split())
    drawn = nodes[0]("SRANDMEMBER", "s", 500)[1:]
    assert len(set(drawn)) == 500 and set(drawn) <= set(redis("SMEMBERS", "s"))


def a_pipeline_keeps_its_order():
    commands = [chance.choice([f"RPUSH l {n}", f"LPUSH l {n}", "RPOP l", "LPOP l", "LLEN l", "RPOPLPUSH l l"]) for n in range(1000)]
    for server in (nodes[0], redis):
        server.socket.sendall("".join(command + "\r\n" for command in commands).encode())
    assert [nodes[0].answer() for _ in commands] == [redis.answer() for _ in commands]


def other_clients_see_and_change_the_same():
    address = f"http://127.0.0.1:{ports[1] - 1}/types/sets/buckets/redis/datatypes/s?timeout=10000"
    urllib.request.urlopen(urllib.request.Request(address, b'{"add": "by-http"}', {"Content-Type": "application/json"}))
    both("SADD", "s", "by-redis")
    gyre("collection", "--bucket", "redis", "s", "--add", "by-gyre")
    redis("SADD", "s", "by-http", "by-gyre")
    gyre("collection", "--bucket", "redis", "z", "--score", "a=b=-1.5", "--score", "top=inf")
    redis("ZADD", "z", -1.5, "a=b", "inf", "top")
    both("ZRANGE", "z", 0, -1, "WITHSCORES")
    both("RPUSH", "l", "twice", "once", "twice")
    gyre("collection", "--bucket", "redis", "l", "--remove", "twice", "--append", "-last", "--prepend", "first")
    for command in ("LREM l 0 twice", "RPUSH l -last", "LPUSH l first"):
        redis(*command.split())
    both("LRANGE", "l", 0, -1)
    nodes[2].socket.sendall(b"BLPOP by-gyre 5\r\n")
    time.sleep(0.2)
    gyre("collection", "--bucket", "redis", "by-gyre", "--append", "job")
    began = time.monotonic()
    assert text_of(nodes[2].answer()[2]) == "job" and time.monotonic() - began < 2
    talk(200)
    wanted = sorted(map(text_of, redis("SMEMBERS", "s")[1:]))
    assert json.load(urllib.request.urlopen(address))["value"] == wanted
    assert gyre("collection", "--bucket", "redis", "s").split() == wanted
    assert "record (set)" in gyre("explain", "--bucket", "redis", "s")


def owners_agree(key):
    report = json.loads(gyre("explain", "--bucket", "redis", key, "--json"))
    return report["in_sync"]


def a_node_that_was_away_catches_up():
    for place in (1, 2):
        os.kill(int((HOME / f"data/n{place + 1}.pid").read_text().split()[0]), signal.SIGKILL)
        others = nodes[:place] + nodes[place + 1 :]
        time.sleep(0.5)
        talk(600, others)
        subprocess.run(["cluster/up", "4"], check=True, stdout=subprocess.DEVNULL)
        nodes[place] = Client(ports[place])
        until(lambda: all(owners_agree(key) for key in "shzl"))
        talk(600)


def clients_that_wait_are_served_in_order_on_all_nodes():
    waiting = [Client(ports[place]) for place in (2, 1, 0, 3, 1, 1, 0, 2)]
    for count, client in enumerate(waiting, 1):
        client.socket.sendall(b"BLPOP turns 20\r\n")
        # Its place in line is the time at which its node reads the command.
        until(lambda count=count: blocked_clients() == count)
        time.sleep(0.1)
    for number, client in enumerate(waiting):
        nodes[0]("RPUSH", "turns", number)
        assert text_of(client.answer()[2]) == str(number)
        time.sleep(0.05)


def a_full_set_refuses_and_can_be_worked_off():
    def add(first):
        return nodes[0]("SADD", "full", *(f"{number:0250}" for number in range(first, first + 1000)))

    length = 0
    while (answer := add(length))[:1] == b":":
        length += int(answer[1:])
    assert answer.startswith(b"-TOOLARGE") and length > 100_000, (answer, length)
    for node in nodes:
        assert len(node("SPOP", "full", 500)) == 501
    assert int(add(length)[1:]) == 1000 and nodes[0].number("SCARD", "full") == length - 1000


def a_backup_brings_them_back():
    length = nodes[0].number("SCARD", "full")
    gyre("backup", str(HOME / "backup"))
    assert nodes[1].number("DEL", "full", *"shzl") == 5
    gyre("restore", str(HOME / "backup"))
    assert nodes[2].number("SADD", "full", "one more") == 1 and nodes[2].number("SCARD", "full") == length + 1
    talk(300)


CHECKS = [
    answers_are_those_of_redis,
    a_pipeline_keeps_its_order,
    other_clients_see_and_change_the_same,
    clients_that_wait_are_served_in_order_on_all_nodes,
    a_node_that_was_away_catches_up,
    a_full_set_refuses_and_can_be_worked_off,
    a_backup_brings_them_back,
]
for check in CHECKS:
    began = time.monotonic()
    check()
    print(f"ok: {check.__name__.replace('_', ' ')} ({time.monotonic() - began:.1f} s)", flush=True)
print(f"{len(CHECKS)} passed, 0 failed")
