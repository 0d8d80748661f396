"""Connection pools of redis-py that make an unmodified library wait for a replica after its writes.

A connection appends `WAIT 1 0` to each request that contains a write, and consumes the reply before it returns the last reply of that
request. As in the other benchmarks, waiting therefore costs Valkey no additional round trip.
"""

from collections.abc import Iterable
from typing import Any

import redis
import redis.asyncio

from .paired import System
from .rig import Client

WAIT = ("WAIT", 1, 0)
# Scripts are not in the ACL category of writes, but those of the measured libraries do write.
SCRIPT_COMMANDS = frozenset({"eval", "evalsha"})


class ReplicaWait:
    """Decides which requests of one connection are followed by WAIT, and when its reply is due."""

    def __init__(self, write_commands: frozenset[str]) -> None:
        self._write_commands = write_commands
        self._replies_before_wait = 0

    def extend(self, commands: Iterable[Any]) -> list[Any]:
        request = list(commands)
        if not any(command[0].lower() in self._write_commands for command in request):
            self._replies_before_wait = 0
            return request
        self._replies_before_wait = len(request)
        return [*request, WAIT]

    def count_reply(self) -> bool:
        """Returns true if the next reply is that of WAIT."""
        if self._replies_before_wait == 0:
            return False
        self._replies_before_wait -= 1
        return self._replies_before_wait == 0


def check_acknowledged(reply: object) -> None:
    assert isinstance(reply, int) and reply >= 1, f"WAIT returned {reply!r}"


class WaitingConnection(redis.Connection):
    def __init__(self, write_commands: frozenset[str], **options: Any) -> None:
        super().__init__(**options)  # type: ignore[no-untyped-call]
        self._wait = ReplicaWait(write_commands)

    def pack_commands(self, commands: Iterable[Any]) -> Any:
        return super().pack_commands(self._wait.extend(commands))  # type: ignore[no-untyped-call]

    def send_command(self, *words: Any, **options: Any) -> None:
        request = self.pack_commands([words])
        self.send_packed_command(request, check_health=options.get("check_health", True))  # type: ignore[no-untyped-call]

    def read_response(self, *arguments: Any, **options: Any) -> Any:
        try:
            return super().read_response(*arguments, **options)
        finally:
            # An error reply is raised as an exception, and is also followed by the reply of WAIT.
            if self._wait.count_reply() and self.is_connected:
                check_acknowledged(super().read_response())


class AsyncWaitingConnection(redis.asyncio.Connection):
    def __init__(self, write_commands: frozenset[str], **options: Any) -> None:
        super().__init__(**options)
        self._wait = ReplicaWait(write_commands)

    def pack_commands(self, commands: Iterable[Any]) -> list[bytes]:
        return super().pack_commands(self._wait.extend(commands))

    async def send_command(self, *words: Any, **options: Any) -> None:
        await self.send_packed_command(self.pack_commands([words]), check_health=options.get("check_health", True))

    async def read_response(self, *arguments: Any, **options: Any) -> Any:
        try:
            return await super().read_response(*arguments, **options)
        finally:
            # A blocking command that is cancelled closes its connection, so no further reply arrives.
            if self._wait.count_reply() and self.is_connected:
                check_acknowledged(await super().read_response())


def pool_options(system: System, client_number: int, waiting_class: type) -> dict[str, Any]:
    """Clients are spread over the ports of the system by their numbers."""
    port = system.ports[client_number % len(system.ports)]
    options: dict[str, Any] = {"host": "127.0.0.1", "port": port, "socket_timeout": None}
    if system.after_writes:
        with Client(port) as client:
            options["write_commands"] = SCRIPT_COMMANDS.union(client("ACL", "CAT", "write"))
        options["connection_class"] = waiting_class
    return options


def pool(system: System, client_number: int) -> redis.ConnectionPool:
    return redis.ConnectionPool(**pool_options(system, client_number, WaitingConnection))


def async_pool(system: System, client_number: int) -> redis.asyncio.ConnectionPool:
    return redis.asyncio.ConnectionPool(decode_responses=True, **pool_options(system, client_number, AsyncWaitingConnection))
