"""The servers that a row is measured on."""

import re
import time
from collections.abc import Sequence
from typing import Any

from support.paired import System
from support.peers import start_valkey
from support.rig import Client, Cluster, Command, Rig, is_error, until

from .sizes import Shape

TIMEOUT_SECONDS = 600
# Three idle nodes use about a quarter of this share of a core.
IDLE_SHARE_MAX = 0.25
IDLE_CHECK_SECONDS = 0.02
# Gossip alone takes less than half of this.
QUIET_BYTES_PER_SECOND = 5000


def check_reply(command: Command, reply: object) -> None:
    """Fails if the reply is or contains an error, so that a refusal is never measured."""
    assert not is_error(reply), f"{command[0]} failed: {reply}"
    if isinstance(reply, list):
        for element in reply:
            check_reply(command, element)


def run_commands(client: Client, commands: Sequence[Command]) -> Any:
    """Sends the commands as one pipeline, and returns the last reply."""
    replies = client.pipeline(commands)
    for command, reply in zip(commands, replies, strict=True):
        assert reply is not None, f"{command[0]} found no value"
        check_reply(command, reply)
    return replies[-1]


def traffic_bytes(info: bytes) -> int:
    return sum(map(int, re.findall(rb"total_net_(?:input|output)_bytes:(\d+)", info)))


class Store:
    """Servers that accept the Redis protocol, and the shape of their data. Clients use the first server."""

    def __init__(self, rig: Rig, shape: Shape, system: System) -> None:
        self.rig = rig
        self.shape = shape
        self.system = system

    def client(self) -> Client:
        return Client(self.system.ports[0], timeout=TIMEOUT_SECONDS, decode=False)

    def wait_until_idle(self) -> None:
        """Waits for background work, such as a compaction, which would otherwise count toward the next measurement."""

        def is_idle() -> bool:
            before = self.system.cpu_seconds()
            time.sleep(IDLE_CHECK_SECONDS)
            return self.system.cpu_seconds() - before < IDLE_SHARE_MAX * IDLE_CHECK_SECONDS

        until(is_idle, "the servers are idle", TIMEOUT_SECONDS)


class ValkeyStore(Store):
    def __init__(self, rig: Rig, shape: Shape, program: str) -> None:
        super().__init__(rig, shape, start_valkey(rig, program))


class GyreStore(Store):
    def __init__(self, rig: Rig, shape: Shape, **options: Any) -> None:
        self.nodes: Cluster = rig(3, **options)
        super().__init__(rig, shape, System.of(self.nodes))

    def restart(self) -> None:
        """Restarts all nodes, which empties their caches."""
        self.nodes.stop()
        self.nodes.start()
        # The nodes compare their partitions soon after a start, which takes little CPU time but much traffic.
        until(self._is_quiet, "the nodes have compared their partitions", TIMEOUT_SECONDS)
        self.wait_until_idle()

    def _is_quiet(self) -> bool:
        with self.client() as client:
            before = traffic_bytes(client("INFO", "stats"))
            time.sleep(1)
            return traffic_bytes(client("INFO", "stats")) - before < QUIET_BYTES_PER_SECOND

    def replace_with_empty_cluster(self) -> None:
        self.nodes.kill()
        self.nodes = self.rig(3)
        self.system = System.of(self.nodes)
