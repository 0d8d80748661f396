"""An open-loop load of GET, SET, INCR and two-key scripts, whose acknowledged writes can be verified afterward."""

import collections
import itertools
import random

from harness import is_error
from harness.open_loop import OpenLoop

COUNTER_COUNT = 500
INCREMENT_BOTH = "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])"
# The keys that one pipeline reads during the verification.
BATCH_SIZE = 100


class CheckedLoad(OpenLoop):
    """Each SET writes a new key, whose value is its name. Each script increments a pair of counters."""

    def __init__(self, nodes, per_second):
        commands = self.commands()
        super().__init__(nodes, per_second, lambda: next(commands))

    @staticmethod
    def commands():
        for number in itertools.count():
            yield ["SET", f"string:{number}", f"string:{number}"]
            yield ["GET", f"string:{random.randint(0, number)}"]
            yield ["INCR", f"counter:{random.randrange(COUNTER_COUNT)}"]
            pair = random.randrange(COUNTER_COUNT)
            yield ["EVAL", INCREMENT_BOTH, 2, f"left:{pair}", f"right:{pair}"]

    def assert_no_errors(self, begin, end=float("inf")):
        """Asserts that all commands succeeded that were scheduled between these times."""
        requests = self.scheduled_between(begin, end)
        assert {request.command[0] for request in requests} == {"SET", "GET", "INCR", "EVAL"}
        errors = [
            f"at {request.scheduled_at - begin:.2f} s, {request.command[0]} {request.command[-1]} on {request.node.name}, "
            f"after {request.latency_seconds:.2f} s: {request.reply}"
            for request in requests
            if is_error(request.reply)
        ]
        assert not errors, f"{len(errors)} of {len(requests)} commands failed:\n" + "\n".join(errors[:20])

    def assert_reads_are_current(self):
        """Asserts that each GET saw the SET of its key, if that had been acknowledged. Only strict mode guarantees this under faults."""
        acknowledged_at = {request.command[1]: request.answered_at for request in self.requests if request.reply == "OK"}
        for request in self.requests:
            name, key, *_ = request.command
            if name == "GET" and not is_error(request.reply) and acknowledged_at.get(key, float("inf")) < request.scheduled_at:
                assert request.reply == key, f"a stale read on {request.node.name}"

    def assert_writes_are_kept(self, node):
        """Reads all keys through `node`. A write that ended with an error may or may not have taken effect."""
        strings = [request.command[1] for request in self.requests if request.reply == "OK"]
        sent = collections.Counter()
        acknowledged = collections.Counter()
        for request in self.requests:
            keys = {"INCR": request.command[1:], "EVAL": request.command[3:]}.get(request.command[0], [])
            sent.update(keys)
            if not is_error(request.reply):
                acknowledged.update(keys)
        assert strings and acknowledged, "no write was acknowledged"

        values = read_all(node, [*strings, *sent])
        lost = [key for key in strings if values[key] != key]
        assert not lost, f"{len(lost)} of {len(strings)} acknowledged strings are lost, such as {lost[:5]}"
        for key in sent:
            assert acknowledged[key] <= int(values[key] or 0) <= sent[key], f"{key} is {values[key]}"
            if key.startswith("left:"):
                assert values[key] == values[key.replace("left:", "right:")], f"only half of a script on {key} took effect"


def read_all(node, keys):
    values = {}
    with node.client() as client:
        for first in range(0, len(keys), BATCH_SIZE):
            batch = keys[first : first + BATCH_SIZE]
            values.update(zip(batch, client.pipeline([["GET", key] for key in batch]), strict=True))
    errors = {key: value for key, value in values.items() if is_error(value)}
    assert not errors, f"{len(errors)} keys cannot be read, such as {next(iter(errors.items()))}"
    return values
