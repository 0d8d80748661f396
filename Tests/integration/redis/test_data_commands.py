"""Scans, HyperLogLogs, GEO searches and SORT at realistic sizes, on three nodes and compared with a real redis-server."""

import itertools
import random
import re

from harness import is_error, together, until


def test_scans_return_each_remaining_member_once_during_writes(nodes):
    clients, writer = itertools.cycle([node.client() for node in nodes]), nodes[0].client()
    for kind, add, step in (("S", "SADD", 1), ("H", "HSET", 2), ("Z", "ZADD", 2)):
        remove, names = "HDEL" if kind == "H" else f"{kind}REM", [str(10**17 + number) for number in range(3_000)]
        assert writer(add, kind, *(name for name in names for _ in range(step))) == len(names)
        # The second scan has to find what came during the first.
        for turn in (1, 2):
            cursor, found, added, removed = "0", [], [], set()
            while True:
                cursor, page = next(clients)(f"{kind}SCAN", kind, cursor, "COUNT", 100)
                assert int(cursor) < 2**53
                found += page[::step]
                if cursor == "0":
                    break
                assert len(page) == 100 * step
                added.append(f"{turn}{len(added)}")
                removed |= {page[-step], names[len(added)]}
                writer.pipeline([[remove, kind, *removed], [add, kind, *added[-1:] * step]])
            assert len(found) == len({*found})
            assert {*names} - removed <= {*found} <= {*names, *added}
            names = [name for name in names + added if name not in removed]


def test_hyperloglogs_match_redis_and_move_both_ways(nodes, redis_server):
    clients, redis = [node.client() for node in nodes], redis_server.client()
    binary_clients = [server.client(decode=False) for server in (nodes[0], redis_server)]
    redis("DEL", "visits")
    for size in (1, 30, 300, 500, 4_000, 30_000):
        adds = [["PFADD", "visits", *(f"visitor-{size}-{part}-{number}" for number in range(size))] for part in range(3)]
        together(*(lambda client=client, add=add: client(*add) for client, add in zip(clients, adds, strict=True)))
        redis.pipeline(adds)
        strings = [client("GET", "visits") for client in binary_clients]
        assert strings[0][:5] == strings[1][:5], "another encoding"
        count = redis("PFCOUNT", "visits")
        assert clients[1]("PFCOUNT", "visits") == count
        for client, string in zip((redis, clients[2]), strings, strict=True):
            assert client.pipeline([["SET", "moved", string], ["PFADD", "moved", *adds[0][2:]], ["PFCOUNT", "moved"]]) == ["OK", 0, count]


def test_geo_searches_match_redis(nodes, redis_server):
    chance, both = random.Random(1), (nodes[0].client(), redis_server.client())
    middles = [(0, 0), (180, 60), (-74, 41), (20, -78)]

    def place(degrees):
        longitude, latitude = (one + chance.uniform(-degrees, degrees) for one in chance.choice(middles))
        return (longitude + 180) % 360 - 180, latitude

    commands = [["GEOADD", "places", *(word for name in range(2_000) for word in (*place(5 / 10 ** (name % 5)), name))]]
    for number in range(300):
        width, height = (chance.uniform(0, 500 / 10 ** (number % 5)) for _ in range(2))
        area = ["BYBOX", width, height] if number % 2 else ["BYRADIUS", width]
        commands.append(["GEOSEARCH", "places", "FROMLONLAT", *place(width / 100), *area, "km", "WITHDIST", "WITHHASH"])
    ours, theirs = (client.pipeline(commands)[1:] for client in both)
    assert sum(map(len, theirs)) > 10_000
    for command, one, other in zip(commands[1:], ours, theirs, strict=True):
        assert sorted(one) == sorted(other), command
    assert len(both[0]("GEORADIUS", "places", 5, 85, 20_100, "km")) == 2_000


def test_sort_never_sees_part_of_a_transaction(nodes):
    writer, reader, storer = (node.client() for node in nodes)
    writer("RPUSH", "ids", *range(20))

    def write():
        for turn in range(40):
            assert writer("MSET", *(word for number in range(20) for word in (f"turn:{number}", turn))) == "OK"

    def read():
        for _ in range(40):
            assert len({*reader("SORT", "ids", "GET", "turn:*")}) == 1

    def store():
        for _ in range(20):
            assert storer("SORT", "ids", "GET", "turn:*", "STORE", "turns") == 20
            assert len({*storer("LRANGE", "turns", 0, -1)}) == 1

    together(write, read, store)
    writer("RPUSH", "ids", *range(132_000))
    assert is_error(reader("SORT", "ids", "BY", "turn:*"), "TOOLARGE")
    assert reader("SORT", "ids", "LIMIT", 0, 1, "GET", "turn:*") == ["39"]


def test_worker_is_listed_by_library_and_unblocked_without_losing_a_job(nodes):
    worker, admin = nodes[0].client(), nodes[0].client()
    _, number = worker.pipeline([["CLIENT", "SETINFO", "lib-name", "jobs"], ["CLIENT", "ID"]])
    for pushes in (False, True):
        worker.send([["BLPOP", "jobs", 0]])
        until(lambda: re.search("flags=b .* lib-name=jobs ", admin("CLIENT", "LIST")), "the worker waits")
        if pushes:
            admin("RPUSH", "jobs", "job")
        admin("CLIENT", "UNBLOCK", number, "ERROR")
        reply = worker.reply()
        assert reply == ["jobs", "job"] or (is_error(reply, "UNBLOCKED") and admin("LLEN", "jobs") == pushes)
