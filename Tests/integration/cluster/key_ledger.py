"""Records what clients have written, and checks every read against that, also while nodes fail."""

import contextlib
import itertools
import math
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from harness import is_error, until

SMALL_KEY_COUNT = 900
LARGE_KEY_COUNT = 30
# A value of this size is stored in a value file.
LARGE_VALUE_BYTES = 20_000
HASH_KEY = "hash"
HASH_FIELDS = {f"field:{number}": "x" * 200 for number in range(400)}
# The keys that one pipeline reads.
BATCH_SIZE = 100
READS_PER_WRITE = 8
PAUSE_SECONDS = 0.1
# A client gives up a connection that is silent for this long.
CLIENT_TIMEOUT_SECONDS = 20


def value_of(key, version):
    """Names the key and the version, so that a wrong reply shows where it came from."""
    return f"{version} {key} ".ljust(LARGE_VALUE_BYTES if key.startswith("large:") else 40, ".")


@dataclass
class Write:
    """The value None is a deletion. A write that has failed is never acknowledged, and may or may not take effect."""

    value: str | None
    acknowledged_at: float = math.inf


class Ledger:
    """Each key has a settled value, which all owners had before the faults, and at most one later write.

    A second write could be concurrent with a failed first one, and either of them could then win.
    """

    def __init__(self, report):
        self.settled = {}
        self.writes = {}
        self._report = report

    def fill(self, node):
        self._settle(node, {f"key:{number}": "first" for number in range(SMALL_KEY_COUNT)})
        self._settle(node, {f"large:{number}": "first" for number in range(LARGE_KEY_COUNT)})
        with node.client() as client:
            assert client("HSET", HASH_KEY, *itertools.chain(*HASH_FIELDS.items())) == len(HASH_FIELDS)
        self.settled[HASH_KEY] = HASH_FIELDS

    def supersede(self, node):
        """Overwrites a third of the strings and deletes another third, so that damage can expose their first values."""
        keys = [key for key in self.settled if key != HASH_KEY]
        self._settle(node, dict.fromkeys(keys[0::3], "second") | dict.fromkeys(keys[1::3]))

    def _settle(self, node, versions):
        values = {key: version and value_of(key, version) for key, version in versions.items()}
        with node.client() as client:
            replies = client.pipeline([("SET", key, value) if value else ("DEL", key) for key, value in values.items()])
        assert set(replies) <= {"OK", 1}, set(replies)
        self.settled |= values

    @property
    def keys(self):
        return list(self.settled | self.writes)

    @property
    def failed_write_count(self):
        return sum(write.acknowledged_at == math.inf for write in list(self.writes.values()))

    def permitted(self, key, horizon):
        """The values that a read may return if it must see the writes that were acknowledged before `horizon`."""
        write = self.writes.get(key)
        if not write:
            return [self.settled.get(key)]
        return [write.value] if write.acknowledged_at < horizon else [write.value, self.settled.get(key)]

    def write(self, node, client, key, value):
        write = self.writes[key] = Write(value)
        reply = client("SET", key, value) if value else client("DEL", key)
        if reply in ("OK", 1):
            write.acknowledged_at = time.monotonic()
        elif not is_error(reply):
            self._report(f"{node.name} answers {reply!r} to a write of {key}, which exists")

    def read(self, node, client, keys, horizon):
        """Reports each wrong reply, and returns the errors by key."""
        errors = {}
        for first in range(0, len(keys), BATCH_SIZE):
            batch = keys[first : first + BATCH_SIZE]
            replies = client.pipeline([("HGETALL" if key == HASH_KEY else "GET", key) for key in batch])
            for key, reply in zip(batch, replies, strict=True):
                value = dict(zip(reply[0::2], reply[1::2], strict=True)) if isinstance(reply, list) else reply
                if is_error(reply):
                    errors[key] = reply
                elif value not in (permitted := self.permitted(key, horizon)):
                    origin = "written during the trial" if key in self.writes else "settled before the faults"
                    self._report(f"{node.name} returns {value!r:.30} for {key} ({origin}) instead of {permitted[0]!r:.30}")
        return errors

    def read_all(self, node, horizon):
        with node.client() as client:
            return self.read(node, client, self.keys, horizon)

    def check_listing(self, node):
        """No client may be writing."""
        with node.client() as client:
            reply = client("KEYS", "*")
        assert not is_error(reply), f"{node.name} cannot list the keys: {reply}"
        listed = set(reply)
        for key in listed.union(self.keys):
            if (key in listed) not in [value is not None for value in self.permitted(key, math.inf)]:
                self._report(f"the listing of {node.name} {'includes' if key in listed else 'lacks'} {key}")


class Clients:
    """One client for each node, which writes and reads for the duration of a `with` block, and reconnects after a failure.

    In available mode, a read during a fault may miss a write that a fallback node has acknowledged (docs/guarantees.md#durability).
    Only the settled values are binding for these clients then.
    """

    def __init__(self, ledger, nodes, seed, *, is_strict):
        self._ledger = ledger
        self._nodes = list(nodes)
        self._seed = seed
        self._is_strict = is_strict
        self._large_keys = [key for key in ledger.settled if key.startswith("large:") or key == HASH_KEY]
        strings = [key for key in ledger.settled if key != HASH_KEY]
        # Most keys stay as they are, because a write would heal them.
        self._changeable = random.Random(seed).sample(strings, len(strings) // 4)
        self._is_over = threading.Event()
        self._pool = ThreadPoolExecutor(len(self._nodes), thread_name_prefix="client")

    def __enter__(self):
        self._results = [self._pool.submit(self._run, index) for index in range(len(self._nodes))]
        return self

    def __exit__(self, *_):
        self._is_over.set()
        self._pool.shutdown()
        for result in self._results:
            result.result()

    def wait_for_writes(self, count):
        """Waits until so many further writes have been sent."""
        goal = len(self._ledger.writes) + count
        until(lambda: len(self._ledger.writes) >= goal, f"the clients have sent {count} writes")

    def _run(self, index):
        node = self._nodes[index]
        generator = random.Random(f"{self._seed} {node.name}")
        writes = self._writes(node, generator, self._changeable[index :: len(self._nodes)])
        while not self._is_over.wait(PAUSE_SECONDS):
            with contextlib.suppress(ConnectionError, TimeoutError), node.client(timeout=CLIENT_TIMEOUT_SECONDS) as client:
                while not self._is_over.wait(PAUSE_SECONDS):
                    self._ledger.write(node, client, *next(writes))
                    keys = [generator.choice(self._large_keys), *generator.sample(self._ledger.keys, READS_PER_WRITE)]
                    self._ledger.read(node, client, keys, time.monotonic() if self._is_strict else -math.inf)

    def _writes(self, node, generator, changeable):
        for number in itertools.count():
            if changeable and generator.random() < 0.4:
                key = changeable.pop()
                is_deletion = self._ledger.settled[key] is not None and generator.random() < 0.5
                yield key, None if is_deletion else value_of(key, "third")
            else:
                key = f"{'large' if generator.random() < 0.1 else 'key'}:{node.name}:{number}"
                yield key, value_of(key, "new")
