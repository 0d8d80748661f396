"""A clock report that waits for a paused node is not mistaken for a clock that has gone back."""

import itertools
import time

from harness import is_error, until

TTL_SECONDS = 3
CLOCK_ERROR_SECONDS = 0.25


def test_lock_that_is_taken_after_a_pause_has_one_holder(cluster):
    """Both assertions are lower bounds on a time, so a slow machine cannot make them fail."""
    n1, _, n3 = cluster(3, partitions=8)
    holder = n3.client()
    rival = n1.client()
    names = (f"lock{number}" for number in itertools.count())

    def acquire():
        """Returns the name of a new lock, the time before its request, and its expiry time."""
        name = next(names)
        sent_at = time.time()
        reply = holder("SET", name, "ann", "NX", "PX", TTL_SECONDS * 1000)
        expiry = holder("PEXPIRETIME", name)
        return reply == "OK" and not is_error(expiry) and expiry > 0 and (name, sent_at, expiry / 1000)

    until(acquire, "n3 grants locks")
    # Reports are 5 s apart, so at least one of these pauses delays them by more than a second.
    for _ in range(3):
        with n3.paused():
            time.sleep(2.8)
        name, sent_at, expiry = until(acquire, "n3 grants locks again")
        assert expiry - sent_at > TTL_SECONDS - CLOCK_ERROR_SECONDS
        time.sleep(0.5)
    until(lambda: rival("SET", name, "bob", "NX", "PX", 100) == "OK", "the lock has expired")
    assert time.time() - sent_at > TTL_SECONDS - CLOCK_ERROR_SECONDS


def test_clocks_that_have_gone_back_are_followed(cluster):
    n1, *others = cluster(3, partitions=8)
    for node in others:
        node.restart(env=cluster.clock_offset(-600))
    client = n1.client()
    until(lambda: abs(time.time() - 600 - int(client("TIME")[0])) < 2, "n1 uses the time of the majority")
