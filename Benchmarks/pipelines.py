"""How long a pipeline of 2,000 commands takes on servers of the Redis protocol: 1,000 pairs of SET and GET, on as many keys and on one,
and 2,000 SETs. Prints the median of 15 runs in turn.

usage: pipelines.py NAME=PORT ...
"""

import socket
import statistics
import sys
import threading
import time

from rig import encoded

PAIRS = 1_000
ROUNDS = 15


def pairs(key: str) -> bytes:
    """SET and GET of each key in turn; `key` may hold the number of the pair."""
    names = [key.format(number).encode() for number in range(PAIRS)]
    return b"".join(encoded([b"SET", name, b"v"]) + encoded([b"GET", name]) for name in names)


WORKLOADS = {
    "pairs on 1,000 keys": pairs("k{}"),
    "pairs on one key": pairs("k"),
    "2,000 SETs": b"".join(encoded([b"SET", b"s%d" % number, b"v"]) for number in range(2 * PAIRS)),
}


def milliseconds(port: int, workload: bytes) -> float:
    """Sends everything at once and reads all answers."""
    with socket.create_connection(("127.0.0.1", port)) as connection, connection.makefile("rb") as answers:
        began = time.perf_counter()
        threading.Thread(target=connection.sendall, args=(workload,)).start()
        for _ in range(2 * PAIRS):
            line = answers.readline()
            if line.startswith(b"$"):
                answers.readline()
            elif line != b"+OK\r\n":
                raise SystemExit(f"port {port} answers {line!r}")
        return (time.perf_counter() - began) * 1_000


def main(servers: dict[str, int]) -> None:
    times: dict[tuple[str, str], list[float]] = {}
    for _ in range(ROUNDS):
        for name, port in servers.items():
            for title, workload in WORKLOADS.items():
                times.setdefault((name, title), []).append(milliseconds(port, workload))
    for (name, title), taken in times.items():
        print(f"{name}, {title}: {statistics.median(taken):.1f} ms")


if __name__ == "__main__":
    if len(sys.argv) < 2:
        raise SystemExit(__doc__)
    main({name: int(port) for name, port in (word.split("=") for word in sys.argv[1:])})
