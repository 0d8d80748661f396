"""Intersections, unions and differences give the same results as redis-server, down to the last bit of each score."""

import random

KEYS = [f"k{number}" for number in range(6)]
WEIGHTS = [1, 0.1, -0.7, 3.3, 1e300, 0, "inf"]


def fill(chance, key):
    """The commands that make a key a set or a sorted set. Some are large enough to be stored as journals."""
    members = [f"m{number}" for number in chance.sample(range(300), chance.choice([0, 40, 150, 150, 290]))]
    if not members:
        return [["DEL", key]]
    if key in KEYS[:2]:
        return [["DEL", key], ["SADD", key, *members]]
    scores = [chance.choice(["inf", "-inf", 0, *[chance.uniform(-9, 9)] * 9]) for _ in members]
    return [["DEL", key], ["ZADD", key, *[word for pair in zip(scores, members, strict=True) for word in pair]]]


def scored(reply):
    return [(member, float(score)) for member, score in zip(reply[::2], reply[1::2], strict=True)]


def results(client, operation, keys, options, limit):
    sets = [key for key in keys if key in KEYS[:2]] or KEYS[:2]
    return {
        "scores": scored(client(f"Z{operation}", len(keys), *keys, *options, "WITHSCORES")),
        "stored count": client(f"Z{operation}STORE", "out", len(keys), *keys, *options),
        "stored scores": scored(client("ZRANGE", "out", 0, -1, "WITHSCORES")),
        "count": client("ZINTERCARD", len(keys), *keys, "LIMIT", limit),
        "members": sorted(client(f"S{operation}", *sets)),
        "stored member count": client(f"S{operation}STORE", "out", *sets),
        "stored members": sorted(client("SMEMBERS", "out")),
        "member count": client("SINTERCARD", len(sets), *sets, "LIMIT", limit),
    }


def test_random_operations_match_redis(cluster):
    ours = cluster(1)[0].client()
    theirs = cluster.redis().client()
    chance = random.Random(3)
    for step in range(120):
        for key in KEYS if step == 0 else [chance.choice(KEYS)]:
            commands = fill(chance, key)
            assert ours.pipeline(commands) == theirs.pipeline(commands)
        operation = chance.choice(["INTER", "INTER", "UNION", "DIFF"])
        keys = chance.choices(KEYS, k=chance.randint(1, 4))
        options = []
        if operation != "DIFF":
            options = ["WEIGHTS", *chance.choices(WEIGHTS, k=len(keys)), "AGGREGATE", chance.choice(["SUM", "SUM", "MIN", "MAX"])]
        request = (operation, keys, options, chance.choice([0, 1, 30]))
        assert results(ours, *request) == results(theirs, *request), (step, request)
