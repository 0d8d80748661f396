"""Fills a server with keys of every type and encoding, and compares everything that a client can see of them."""

import random
from functools import reduce

from harness import Client, Error

CRC = [reduce(lambda crc, _: crc >> 1 ^ (crc & 1) * 0x95AC9329AC4BC9B5, range(8), byte) for byte in range(256)]
FAR = 4_102_444_800_000
FURTHER = """PFADD visitors a b c | XDEL stream:small 1-1 4-1 | XGROUP CREATE stream:small g 0 | XGROUP CREATE stream:small idle $
    | XREADGROUP GROUP g ann COUNT 3 STREAMS stream:small > | XREADGROUP GROUP g bob COUNT 2 STREAMS stream:small >
    | XACK stream:small g 2-2 | XDEL stream:small 3-0 | XCLAIM stream:small g bob 0 5-2 | XGROUP CREATECONSUMER stream:small g new
    | XADD emptied 18446744073709551615-7 f v | XTRIM emptied MAXLEN 0 | XGROUP CREATE unused g $ MKSTREAM
    | SELECT 15 | SET elsewhere 1 | SELECT 0"""


class KeyspaceClient(Client):
    """Returns strings as bytes."""

    def __init__(self, port):
        super().__init__(port, decode=False)

    def do(self, *commands):
        """A pipeline without errors; a command may be a line of words."""
        replies = self.pipeline([command.split() if isinstance(command, str) else command for command in commands])
        errors = [reply for reply in replies if isinstance(reply, Error)]
        assert not errors, errors[:3]
        return replies

    def knows(self, command):
        return self("COMMAND", "INFO", command) != [None]


class SourceClient(KeyspaceClient):
    """A client of a real Redis `server`, with the `url` and the `dump` file from which Gyre imports."""

    def __init__(self, server):
        super().__init__(server.port)
        self.server = server
        self.port = server.port
        self.url = f"redis://127.0.0.1:{server.port}"
        self.dump = server.data / "dump.rdb"


def sealed(body):
    """Appends the checksum of an RDB file or a DUMP payload."""
    return body + reduce(lambda crc, byte: CRC[crc & 255 ^ byte] ^ crc >> 8, body, 0).to_bytes(8, "little")


def fill(client):
    """Small and large values of each type, with the numbers and lengths at which encodings change."""
    chance = random.Random(1)
    numbers = [sign * 2**bits + step for bits in (0, 4, 7, 12, 15, 23, 31, 63) for sign in (1, -1) for step in (-1, 0)]
    short = [*numbers, "", "007", "-0", "ü\r\n", b"\0\xff"]
    long = [*(chance.randbytes(length) for length in (63, 64, 126, 254, 4095, 4096, 16377, 16379, 70000)), "ab" * 9000]
    scores = ["inf", "-inf", 0.1, -3, 1e300, 5e-324, 2**53]
    for name, members in {"small": short, "large": [*short, *long, *range(1000, 1600)]}.items():
        client.do(
            ["RPUSH", f"list:{name}", *members],
            ["SADD", f"set:{name}", *members],
            *(["HSET", f"hash:{name}", member, member] for member in members),
            *(["ZADD", f"zset:{name}", chance.choice(scores), member] for member in members),
            *(["XADD", f"stream:{name}", f"{n}-{n % 3}", "f", member, *["g", n][: n & 2]] for n, member in enumerate(members, 1)),
            f"PEXPIREAT set:{name} {FAR + 1}",
        )
    client.do(
        *(["SET", f"string:{n}", value] for n, value in enumerate(short + long)),
        *(["SADD", f"intset:{bits}", -1, 2**bits] for bits in (1, 20, 40)),
        ["RPUSH", "boundary", "x" * 16378, "y"],
        ["SET", b"\xff\x1b key", "v", "PXAT", FAR],
        *FURTHER.split("|"),
    )
    if client.knows("HPEXPIREAT"):
        client.do(*(f"HPEXPIREAT hash:{name} {FAR + field} FIELDS 1 {field}" for name in ("small", "large") for field in (1, 128)))


def paired(words):
    return dict(zip(words[::2], words[1::2], strict=True))


def stream(client, key):
    info, groups, entries = client.do(["XINFO", "STREAM", key], ["XINFO", "GROUPS", key], ["XREVRANGE", key, "+", "-"])
    shown = [paired(info)[b"last-generated-id"], entries]
    for group in map(paired, groups):
        pending = [(*one[:2], one[3]) for one in client("XPENDING", key, group[b"name"], "-", "+", 100000)]
        shown.append([group[b"name"], group[b"last-delivered-id"], group[b"consumers"], pending])
    return shown


def contents(client):
    """By database and key the value and the expiry, read with ordinary commands."""
    has_fields = client.knows("HPEXPIRETIME")

    def fields(key):
        found = paired(client("HGETALL", key))
        ends = client("HPEXPIRETIME", key, "FIELDS", len(found), *found) if has_fields else [-1] * len(found)
        return sorted(zip(found.items(), ends, strict=True))

    readers = {
        "string": lambda key: client("GET", key),
        "list": lambda key: client("LRANGE", key, 0, -1),
        "set": lambda key: set(client("SMEMBERS", key)),
        "hash": fields,
        "zset": lambda key: [(member, float(score)) for member, score in paired(client("ZRANGE", key, 0, -1, "WITHSCORES")).items()],
        "stream": lambda key: stream(client, key),
    }
    shown = {}
    for database in (15, 1, 0):
        for key in client.do(["SELECT", database], "KEYS *")[1]:
            kind, left, now = client.do(["TYPE", key], ["PTTL", key], "TIME")
            shown[database, key] = (readers[kind](key), left > 0 and round(left / 1000 + int(now[0]), -2))
    return shown


def assert_same(one, other):
    one, other = (side if isinstance(side, dict) else contents(side) for side in (one, other))
    different = [key for key in one.keys() | other.keys() if one.get(key) != other.get(key)]
    assert one and not different, different[:8]
