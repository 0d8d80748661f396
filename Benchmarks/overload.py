"""SETs of 100 bytes at a fixed rate, whatever comes back: how many a server of the Redis protocol answers within a second, and how soon it
refuses the others. 64 connections, on which 64 commands at a time are sent.

usage: overload.py PORT RATE [SECONDS=8]
"""

import collections
import itertools
import selectors
import socket
import sys
import time

from rig import encoded

BATCH = 64
VALUE = b"v" * 100


class Connection:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setblocking(False)
        self.output = bytearray()
        self.input = b""
        # When each batch was due, and how many of its answers are missing.
        self.waiting: collections.deque[list] = collections.deque()

    def send(self) -> None:
        try:
            del self.output[: self.socket.send(self.output)]
        except BlockingIOError:
            pass

    def receive(self) -> tuple[int, int, float]:
        """How many answers came, how many of them are refusals, and how late the last one is."""
        data = self.input + self.socket.recv(1 << 20)
        whole = data.rfind(b"\n") + 1
        self.input, data = data[whole:], data[:whole]
        count = left = data.count(b"\n")
        late = 0.0
        while left:
            batch = self.waiting[0]
            late = time.monotonic() - batch[0]
            taken = min(left, batch[1])
            batch[1] -= taken
            left -= taken
            if not batch[1]:
                self.waiting.popleft()
        return count, count - data.count(b"+OK\r\n"), late


def command(number: int) -> bytes:
    return encoded(["SET", f"key{number}", VALUE])


def share(refusals: list[tuple[float, int]], part: float) -> float:
    """Within how many seconds that part of them came."""
    wanted = part * sum(count for _, count in refusals)
    for late, count in sorted(refusals):
        wanted -= count
        if wanted <= 0:
            return late
    return 0.0


def main() -> None:
    port, rate, seconds = int(sys.argv[1]), int(sys.argv[2]), float((sys.argv + ["8"])[3])
    connections = [Connection(port) for _ in range(64)]
    batches = [b"".join(command((batch * 7919 + place * 31) % 100_000) for place in range(BATCH)) for batch in range(997)]
    selector = selectors.DefaultSelector()
    for connection in connections:
        selector.register(connection.socket, selectors.EVENT_READ, connection)
    in_time, refusals, issued, last_late = 0, [], 0, 0.0
    turns = zip(itertools.cycle(connections), itertools.cycle(batches))
    began = time.monotonic()
    while (now := time.monotonic()) < began + seconds + 2:
        while issued + BATCH <= (min(now, began + seconds) - began) * rate:
            connection, batch = next(turns)
            connection.output += batch
            connection.waiting.append([began + issued / rate, BATCH])
            issued += BATCH
        for connection in connections:
            if connection.output:
                connection.send()
        for ready, _ in selector.select(0.0005):
            count, refused, late = ready.data.receive()
            in_time += (count - refused) * (late <= 1)
            refusals.append((late, refused))
            if refused and late > 0.1:
                last_late = now - began
    refused = sum(count for _, count in refusals)
    print(
        f"offered {issued / seconds:.0f}/s, answered within a second {in_time / seconds:.0f}/s, refused {refused / seconds:.0f}/s,"
        f" half of them within {share(refusals, 0.5) * 1e3:.0f} ms, 99 % within {share(refusals, 0.99) * 1e3:.0f} ms,"
        f" all within 100 ms from {last_late:.1f} s on"
    )


main()
