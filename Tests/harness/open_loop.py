"""Sends Redis commands at a fixed rate, regardless of how quickly they are answered."""

import random
import select
import socket
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any, Self

from .node import Node
from .resp import Client, Command, Error

# `select` accepts only descriptors below 1,024. At this limit, commands wait for a connection, which counts toward their latency.
CONNECTIONS_MAX = 800
# So many connections to each node are opened in advance.
INITIAL_CONNECTIONS = 4
# When the load ends, the commands in flight must be answered within this time.
DRAIN_SECONDS = 60


@dataclass
class Request:
    """The times are those of `time.monotonic`. The reply to a command whose connection was lost is the error DISCONNECTED."""

    command: Command
    node: Node
    scheduled_at: float
    answered_at: float = 0
    reply: Any = None

    @property
    def latency_seconds(self) -> float:
        return self.answered_at - self.scheduled_at


class OpenLoop:
    """Runs in a thread for the duration of a `with` block, and appends each answered command to `requests`.

    Each command goes to a random node, on a connection that has no other command in flight, so that a slow command delays no other.
    """

    def __init__(self, nodes: Sequence[Node], per_second: float, next_command: Callable[[], Command]) -> None:
        self.requests: list[Request] = []
        self._nodes = list(nodes)
        self._interval = 1 / per_second
        self._next_command = next_command
        self._idle = {node: [node.client() for _ in range(INITIAL_CONNECTIONS)] for node in nodes}
        self._in_flight: dict[socket.socket, tuple[Client, Request]] = {}
        self._is_over = False
        self._pool = ThreadPoolExecutor(1, thread_name_prefix="open-loop")

    def __enter__(self) -> Self:
        self._result = self._pool.submit(self._run)
        return self

    def __exit__(self, *_: object) -> None:
        self._is_over = True
        self._pool.shutdown()
        for client in self._connections():
            client.close()
        self._result.result()

    def scheduled_between(self, begin: float, end: float = float("inf")) -> list[Request]:
        return [request for request in self.requests if begin <= request.scheduled_at < end]

    def _connections(self) -> list[Client]:
        return [client for clients in self._idle.values() for client in clients] + [client for client, _ in self._in_flight.values()]

    def _run(self) -> None:
        due = time.monotonic()
        node = random.choice(self._nodes)
        while not self._is_over:
            wait_seconds = due - time.monotonic()
            if wait_seconds > 0:
                self._receive(wait_seconds)
            elif client := self._take_connection(node):
                self._send(client, Request(self._next_command(), node, due))
                due += self._interval
                node = random.choice(self._nodes)
                self._receive(0)
            else:
                self._receive(self._interval)
        deadline = time.monotonic() + DRAIN_SECONDS
        while self._in_flight:
            assert time.monotonic() < deadline, f"no reply to {[request for _, request in self._in_flight.values()][:5]}"
            self._receive(1)

    def _take_connection(self, node: Node) -> Client | None:
        if self._idle[node]:
            return self._idle[node].pop()
        in_flight = sum(request.node is node for _, request in self._in_flight.values())
        return node.client() if in_flight < CONNECTIONS_MAX // len(self._nodes) else None

    def _send(self, client: Client, request: Request) -> None:
        try:
            client.send([request.command])
        except ConnectionError as error:
            self._record_disconnection(client, request, error)
        else:
            self._in_flight[client.socket] = (client, request)

    def _receive(self, wait_seconds: float) -> None:
        # Unlike poll and epoll, select does not round its timeout up to a millisecond.
        readable, _, _ = select.select(list(self._in_flight), [], [], wait_seconds)
        for connection in readable:
            client, request = self._in_flight.pop(connection)
            try:
                self._record(request, client.reply())
            except ConnectionError as error:
                self._record_disconnection(client, request, error)
            else:
                self._idle[request.node].append(client)

    def _record_disconnection(self, client: Client, request: Request, error: ConnectionError) -> None:
        client.close()
        self._record(request, Error(f"DISCONNECTED {error}"))

    def _record(self, request: Request, reply: object) -> None:
        request.answered_at = time.monotonic()
        request.reply = reply
        self.requests.append(request)
