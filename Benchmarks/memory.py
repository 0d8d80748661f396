"""Resident memory of a node with `--memory 512MiB` while a crowd asks for gigabytes and takes no answer; a new node for each kind of crowd.

One more client sets a short value meanwhile. Ends with 1 if a node has grown beyond three times that, or has not answered that client.

usage: memory.py GYRE [PATTERN_OF_CROWDS] [FLAG_OF_SERVE …]
"""

import re
import resource
import socket
import sys
import time
from collections.abc import Iterable
from typing import NamedTuple

from rig import Launcher, Node, encoded, flag_options

SECONDS = 6
MOST_MIB = 1_536


def command(*words: object) -> bytes:
    return encoded(words)


class Crowd(NamedTuple):
    clients: int
    says: bytes
    before: Iterable[bytes] = ()
    meanwhile: bytes = b""
    listener: str = "resp"


def crowds() -> dict[str, Crowd]:
    long, longest = b"x" * 300_000, b"x" * 8_000_000
    keys, many = [f"k{number}" for number in range(100)], range(30_000)
    values, one_value = [command("SET", key, long) for key in keys], [command("SET", "k", longest)]
    gets = b"".join(command("GET", key) for key in keys)
    long_keys = [command("MSET", *(word for key in range(1_000) for word in (f"{page}:{key}:" + "k" * 500, "v"))) for page in range(60)]
    head = b" /buckets/redis/keys/k HTTP/1.1\r\nHost: localhost\r\n"
    return {
        "MGET": Crowd(200, command("MGET", *keys), values),
        "GET, pipelined": Crowd(500, gets * 5, values),
        "SET, pipelined": Crowd(200, b"".join(values)),
        "SET, never ended": Crowd(500, one_value[0][:-9]),
        "GETSET": Crowd(200, b"".join(command("GETSET", key, long) for key in keys), values),
        "GETEX": Crowd(500, command("GETEX", "k"), one_value),
        "ECHO": Crowd(500, command("ECHO", longest)),
        "MULTI, never ended": Crowd(200, command("MULTI") + b"".join(values) * 2),
        "MULTI of short commands": Crowd(200, command("MULTI") + command("SET", "k", "v") * 60_000),
        "EXEC": Crowd(200, command("MULTI") + gets + command("EXEC"), values),
        "EVAL": Crowd(200, command("EVAL", "return redis.call('MGET', unpack(KEYS))", len(keys), *keys), values),
        "EVAL_RO": Crowd(200, command("EVAL_RO", "return #KEYS", len(keys), *keys) * 8, values),
        "SCRIPT LOAD": Crowd(200, b"".join(command("SCRIPT", "LOAD", b"--%d%b" % (number, long)) for number in range(100))),
        "HGETALL": Crowd(300, command("HGETALL", "h") * 5, [command("HSET", "h", key, long) for key in keys[:60]]),
        "KEYS": Crowd(200, command("KEYS", "*"), long_keys),
        "SCAN": Crowd(500, command("SCAN", 0, "COUNT", 10_000) * 8, long_keys),
        "MGET of short keys": Crowd(500, command("MGET", *many) * 8),
        "MSET of short keys": Crowd(500, command("MSET", *many) * 8),
        "DEL of short keys": Crowd(500, command("DEL", *many) * 8),
        "SADD of short members": Crowd(500, command("SADD", "s", *many) * 8),
        "listeners": Crowd(200, command("SUBSCRIBE", "news"), meanwhile=command("PUBLISH", "news", long)),
        "channels": Crowd(500, command("SUBSCRIBE", *many)),
        "HTTP GET": Crowd(500, (b"GET" + head + b"\r\n") * 5, one_value, listener="http"),
        "HTTP PUT, never ended": Crowd(500, b"PUT" + head + b"Content-Length: 8000001\r\n\r\n" + longest, listener="http"),
    }


def peak_mebibytes(node: Node) -> int:
    return node.memory_bytes("VmHWM") >> 20


def send_on(client: socket.socket, rest: memoryview) -> memoryview:
    """What is left to be said; nothing where the node has closed."""
    try:
        return rest[client.send(rest[: 1 << 20]) :] if rest else rest
    except BlockingIOError:
        return rest
    except ConnectionError:
        return rest[:0]


def press(node: Node, crowd: Crowd) -> tuple[int, list[object], float]:
    """The peak in MiB, what the other client was answered, and its longest wait."""
    with node.client(timeout=30) as other:

        def ask(request: bytes) -> object:
            other.socket.sendall(request)
            return other.reply()

        for request in crowd.before:
            ask(request)
        rests = {socket.create_connection(("127.0.0.1", node.ports[crowd.listener])): memoryview(crowd.says) for _ in range(crowd.clients)}
        for client in rests:
            client.setblocking(False)
        answers, longest, end = [], 0.0, time.monotonic() + SECONDS
        while time.monotonic() < end and peak_mebibytes(node) <= 2 * MOST_MIB:
            rests = {client: send_on(client, rest) for client, rest in rests.items()}
            if crowd.meanwhile:
                ask(crowd.meanwhile)
            began = time.monotonic()
            answers.append(ask(command("SET", "short", "v")))
            longest = max(longest, time.monotonic() - began)
            time.sleep(0.005)
        for client in rests:
            client.close()
        return peak_mebibytes(node), answers, longest


def main() -> None:
    gyre, pattern, flags = sys.argv[1], (sys.argv + [""])[2], sys.argv[3:]
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    failed = False
    for name, crowd in crowds().items():
        if not re.search(pattern, name):
            continue
        with Launcher(gyre) as cluster:
            (node,) = cluster(1, **{"memory": "512MiB"} | flag_options(flags))
            peak, answers, longest = press(node, crowd)
        refused = len(answers) - answers.count("OK")
        print(f"{name:<24} {peak:>5} MiB; short SETs: {refused} of {len(answers)} refused, longest {longest:.2f} s", flush=True)
        failed |= peak > MOST_MIB
    sys.exit(failed)


main()
