"""Measures the CPU time and the network traffic of an action."""

import resource
import time
from collections.abc import Callable
from typing import NamedTuple

from .actions import Action, Interface, Step
from .session import Session
from .store import Store, traffic_bytes

# Replicas can still be working after a reply, and the kernel updates a thread's CPU time only when the thread stops running.
SETTLE_SECONDS = 0.001


class Usage(NamedTuple):
    cpu_microseconds: float
    # What the first server has exchanged with its peers, and with Redis and native clients.
    traffic_bytes: float


def cpu_seconds(store: Store, interface: Interface) -> float:
    time.sleep(SETTLE_SECONDS)
    seconds = store.system.cpu_seconds()
    if interface is Interface.COMMAND_LINE:
        # This also includes the nodes that have exited.
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        seconds += children.ru_utime + children.ru_stime
    return seconds


def usage_during(work: Callable[[], None], store: Store, interface: Interface) -> Usage:
    with store.client() as client:
        info_before = client("INFO", "stats")
        cpu_before = cpu_seconds(store, interface)
        work()
        cpu_after = cpu_seconds(store, interface)
        info_after = client("INFO", "stats")
    # The counters include the first reply to INFO.
    traffic = traffic_bytes(info_after) - traffic_bytes(info_before) - len(info_before)
    return Usage((cpu_after - cpu_before) * 1e6, traffic)


def usage_per_operation(session: Session, action: Action, before: Step | None = None, seconds: float = 0, count: int = 1) -> Usage:
    """Repeats the action at least `count` times, and for at least this duration."""

    def is_done() -> bool:
        return session.number - first_number >= count and time.monotonic() >= deadline

    def work() -> None:
        while True:
            action(session)
            session.number += 1
            if before or is_done():
                return

    deadline = time.monotonic() + seconds
    first_number = session.number
    parts: list[Usage] = []
    while not is_done():
        if before:
            session.result = before(session)
        parts.append(usage_during(work, session.store, action.interface))
    operations = (session.number - first_number) * action.operations
    return Usage(*(sum(figures) / operations for figures in zip(*parts, strict=True)))
