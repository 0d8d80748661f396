"""Waits for conditions, so that tests do not depend on the speed of the machine."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar

from .resp import is_error

T = TypeVar("T")
LONGEST_ADDED_PAUSE = 0.25


def until(condition: Callable[[], T], what: str, seconds: float = 60, interval: float = 0.05) -> T:
    """Polls `condition` and returns its first true result. `what` completes the sentence "waiting until ...".

    A costly condition, such as a command, would take the processor from the nodes. The pause therefore grows to the duration of
    the check, up to `LONGEST_ADDED_PAUSE`.
    """
    deadline = time.monotonic() + seconds
    while True:
        began = time.monotonic()
        if result := condition():
            return result
        assert time.monotonic() < deadline, f"timed out after {seconds} s waiting until {what}"
        time.sleep(max(interval, min(time.monotonic() - began, LONGEST_ADDED_PAUSE)))


def served(request: Callable[[], Any], seconds: float = 30) -> Any:
    """Repeats a Redis request while a node that has just started refuses it. Such a refusal has no effect."""
    deadline = time.monotonic() + seconds
    while is_error(reply := request(), ("UNAVAILABLE", "NOTMEMBER")) and time.monotonic() < deadline:
        time.sleep(0.002)
    return reply


def together(*jobs: Callable[[], T]) -> list[T]:
    """Runs each job in its own thread and returns their results. An exception in a job is raised here."""
    with ThreadPoolExecutor(len(jobs)) as pool:
        return [future.result() for future in [pool.submit(job) for job in jobs]]
