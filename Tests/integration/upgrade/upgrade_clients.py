"""Clients that check their own writes while a cluster is upgraded. Each may repeat a failed request once, at another node."""

import base64
import collections
import contextlib
import email
import http.client
import itertools
import json
import random
import time

from harness import is_error, until

# This bound is part of the promise: an upgrade does not stall requests.
REQUEST_SECONDS_MAX = 10


class Failed(Exception):
    """A request was refused or got no answer."""


class Wrong(Exception):
    """An answer is incorrect, or a request failed twice."""


class Client:
    """Writes its own keys, through a different node each time."""

    def __init__(self, upgrade, name):
        self.upgrade = upgrade
        self.nodes = upgrade.nodes
        self.name = name
        self.turn = itertools.count()
        self.kept = {}
        # Writes whose first attempt failed: a node that was killed may have that on its disk, and show it when it is back.
        self.maybe = collections.defaultdict(set)
        self.figures = collections.Counter()
        self.problems = []

    def attempt(self, request):
        """Whether the first of two attempts failed, and what came of it."""
        first = None
        for _ in range(2):
            node = self.nodes[next(self.turn) % len(self.nodes)]
            # A request also fails at a node that has forwarded it to the restarting one, which must then not get the retry.
            if first is not None and node is self.upgrade.restarting:
                node = self.nodes[next(self.turn) % len(self.nodes)]
            try:
                return first is not None, request(node)
            except (Failed, OSError, http.client.HTTPException) as error:
                self.figures["tried again"] += first is None
                first = f"{first or ''} {node.name}: {error!r}"
                # The kernel closes the sockets of a killed node one by one. Until it is done, peers can forward the retry to that node.
                assert self.upgrade.no_kill_in_progress.wait(REQUEST_SECONDS_MAX), "the killed node has not exited"
        raise Wrong(f"failed twice:{first}")

    def run(self):
        for number in itertools.count():
            if self.upgrade.stopping.is_set():
                return
            try:
                self.step(f"{self.name}-{number % 50}", f"{self.name} {number}")
                self.figures["requests checked"] += 1
            except Wrong as error:
                self.problems.append(f"{time.strftime('%H:%M:%S')} {self.name} {number}: {error}")
            time.sleep(0.002)

    def write(self, key, value, request):
        again, answer = self.attempt(request)
        self.kept[key] = value
        if again:
            self.maybe[key].add(value)
        return answer

    def expect(self, got, wanted, what):
        if got != wanted:
            raise Wrong(f"{what}: {got!r} instead of {wanted!r}")

    def expect_values(self, key, values):
        """The last write is there, and beside it at most what may have happened."""
        if self.kept[key] not in values or values - self.maybe[key] - {self.kept[key]}:
            raise Wrong(f"{key} has {values} instead of {self.kept[key]!r}")


class Redis(Client):
    def __init__(self, upgrade, name):
        super().__init__(upgrade, name)
        self.connections = {}

    def ask(self, node, *words):
        return self.pipeline(node, words)

    def pipeline(self, node, *commands):
        """Returns the last reply."""
        try:
            if node not in self.connections:
                self.connections[node] = node.client(timeout=REQUEST_SECONDS_MAX)
            replies = self.connections[node].pipeline(commands)
        except OSError:
            # Replies may be left unread.
            self.connections.pop(node, None)
            raise
        for reply in replies:
            # The errors of a transaction are elements of the reply to EXEC.
            for part in reply if isinstance(reply, list) else [reply]:
                if is_error(part):
                    raise Failed(part)
        return replies[-1]

    def step(self, key, value):
        self.expect(self.write(key, value, lambda node: self.ask(node, "SET", key, value, "EX", 1000)), "OK", "SET")
        self.check(key)
        gone = f"{key}-gone"
        # Nodes of 8569ea5 look at their own disk only, which may lack the last write for a while.
        is_one_step = not self.upgrade.old_nodes
        answer = self.write(gone, value, lambda node: self.ask(node, "SET", gone, value, "NX"))
        # Where the node that does it is killed, another one may find that it was done already. The value tells.
        if answer == "OK" or is_one_step and not self.upgrade.old_nodes:
            self.check(gone)
        _, answer = self.attempt(lambda node: self.ask(node, "SET", gone, "other", "NX"))
        if is_one_step and not self.upgrade.old_nodes:
            self.expect(answer, None, f"a second SET {gone} NX")
        self.write(gone, None, lambda node: self.ask(node, "DEL", gone))
        self.check(gone)

    def check(self, key):
        _, answer = self.attempt(lambda node: self.ask(node, "GET", key))
        # Of several values the latest is shown.
        if not key.endswith("-gone") or answer not in self.maybe[key]:
            self.expect(answer, self.kept[key], f"GET {key}")


class Pairs(Redis):
    """Writes two keys together. Atomic or not, both are there once that is acknowledged."""

    SCRIPT = "redis.call('set', KEYS[1], ARGV[1]) redis.call('set', KEYS[2], ARGV[1])"

    def step(self, key, value):
        twin = f"{key}-twin"
        ways = [
            [["MSET", key, value, twin, value]],
            [["MULTI"], ["SET", key, value], ["SET", twin, value], ["EXEC"]],
            [["EVAL", self.SCRIPT, 2, key, twin, value]],
        ]
        commands = random.choice(ways) if self.upgrade.old_has_scripts or self.upgrade.completed.is_set() else ways[0]
        self.write(key, value, lambda node: self.pipeline(node, *commands))
        self.check(key)

    def check(self, key):
        _, answer = self.attempt(lambda node: self.ask(node, "MGET", key, f"{key}-twin"))
        self.expect(answer, [self.kept[key]] * 2, f"MGET of {key} and its twin")


class Bank(Redis):
    """Moves amounts between accounts of its own, which begin empty. Whether a transfer is done never, once or twice, the sum is 0."""

    # Without an atomic commit sorted sets are written one after the other, so a kill finds a gap far more often than between strings.
    SCRIPT = "for i, key in ipairs(KEYS) do redis.call('zincrby', key, ARGV[i], 'balance') end"

    def __init__(self, upgrade, name):
        super().__init__(upgrade, name)
        self.accounts = [f"{name}-{number}" for number in range(8)]

    def run(self):
        while not (self.upgrade.old_is_atomic or self.upgrade.stopping.is_set() or self.upgrade.completed.wait(0.1)):
            pass
        super().run()

    def step(self, key, value):
        accounts = random.sample(self.accounts, random.randint(2, len(self.accounts)))
        amounts = [random.randint(1, 10_000) for _ in accounts[1:]]
        amounts.append(-sum(amounts))
        ways = [
            [["MULTI"], *(["ZINCRBY", *pair, "balance"] for pair in zip(accounts, amounts, strict=True)), ["EXEC"]],
            [["EVAL", self.SCRIPT, len(accounts), *accounts, *amounts]],
        ]
        self.write("sum", 0, lambda node: self.pipeline(node, *random.choice(ways)))
        self.check("sum")

    def check(self, key):
        reads = [["ZSCORE", account, "balance"] for account in self.accounts]
        _, balances = self.attempt(lambda node: self.pipeline(node, ["MULTI"], *reads, ["EXEC"]))
        self.expect(sum(int(balance or 0) for balance in balances), 0, f"the sum of {balances}")


class Ranges(Redis):
    """Overwrites parts of one large string, which becomes a journal during the upgrade."""

    SLOT_BYTES = 1_000

    def offset(self, key):
        return int(key.rpartition("-")[2]) * self.SLOT_BYTES

    def step(self, key, value):
        padded = value.ljust(self.SLOT_BYTES)
        self.write(key, padded, lambda node: self.ask(node, "SETRANGE", self.name, self.offset(key), padded))
        self.check(random.choice(list(self.kept)))

    def check(self, key):
        first = self.offset(key)
        _, answer = self.attempt(lambda node: self.ask(node, "GETRANGE", self.name, first, first + self.SLOT_BYTES - 1))
        self.expect(answer.rstrip(), self.kept[key].rstrip(), f"the range of {key}")


class Heritage(Redis):
    """Keys that the old program writes, and that nobody changes until the upgrade is over."""

    # The old program's writes, a read and its answer, the new program's writes and the answer then. The key follows each first word.
    CASES = (
        ("SET 7", "GET", "7", "INCR", "8"),
        ("SET a EX 9000", "GET", "a", "APPEND b", "ab"),
        ("SET 7 PX 1", "GET", None, "INCR", "1"),
        ("SET 7|DEL", "GET", None, "INCR", "1"),
        ("INCRBY 100|INCRBY 10|DECR", "GET", "109", "INCR|INCR|INCR", "112"),
        ("SET 100|INCR|INCR", "GET", "102", "GETDEL|INCR|INCR|INCR", "3"),
        ("INCRBY 100|INCR|INCR|DEL", "GET", None, "INCR|INCR|INCR", "3"),
        ("INCRBY 100|INCR|DEL|INCR", "GET", "1", "INCR|INCR|INCR", "4"),
        ("INCRBY 100|EXPIRE 9000|INCR", "GET", "101", "INCR|EXPIRE 9000|INCR", "103"),
        ("INCRBY 100|PEXPIRE 1", "GET", None, "INCR|INCR|INCR", "3"),
        ("HSET a 5|HINCRBY a 2|HINCRBY b 3", "HMGET a b", ["7", "3"], "HINCRBY a 1|HDEL b|HINCRBY b 1", ["8", "1"]),
        ("HINCRBY a 5|HINCRBY b 3|HDEL a", "HMGET a b", [None, "3"], "HINCRBY a 1|HINCRBY a 1|HINCRBY a 1", ["3", "3"]),
        (f"HSET long {'x' * 3000}|HINCRBY a 5|HINCRBY a 1", "HGET a", "6", "HDEL a|HINCRBY a 1", "1"),
        ("SADD a b|SREM a|EXPIRE 9000", "SMEMBERS", ["b"], "SADD c|SREM b", ["c"]),
        ("SADD a|DEL", "SMEMBERS", [], "SADD b", ["b"]),
        ("ZADD 5 a|ZINCRBY 2 a", "ZSCORE a", "7", "ZINCRBY 1 a", "8"),
        ("RPUSH a b c|LPOP", "LRANGE 0 -1", ["b", "c"], "RPUSH d|LPOP", ["c", "d"]),
    )

    def do(self, key, commands, node=None):
        """The last answer. Without a node, each command goes through another one."""
        for name, *rest in map(str.split, commands.split("|")):
            answer = self.ask(node or self.nodes[next(self.turn) % len(self.nodes)], name, key, *rest)
            # Old programs count on the copy of the node that is asked, which may get a write after its answer.
            time.sleep(0 if node else 0.05)
        return answer

    def leave(self):
        for number, case in enumerate(self.CASES):
            try:
                self.do(f"heritage-{number}", case[0])
                self.kept[f"heritage-{number}"] = case
            except Failed as error:
                # 8569ea5 has few commands.
                assert not self.upgrade.old_has_scripts and str(error).startswith("ERR"), error
        self.expect_same()
        print(f"the old program has left {len(self.kept)} of {len(self.CASES)} kinds of keys", flush=True)

    def expect_everywhere(self, key, wanted):
        written, read, *_ = self.kept[key]
        for node in self.nodes:
            self.expect(self.do(key, read, node), wanted, f"{read} of {key} through {node.name}")
            self.expect(8000 < self.do(key, "TTL", node) <= 9000, "9000" in written, f"whether {key} has its TTL")

    def expect_same(self):
        self.connections.clear()
        for key, (_, _, wanted, _, _) in self.kept.items():
            self.expect_everywhere(key, wanted)

    def change(self):
        for key, (_, _, _, writes, wanted) in self.kept.items():
            self.do(key, writes)
            self.expect_everywhere(key, wanted)

    def reset_unseen(self):
        """A SET ends the increments that its node has missed, of old counters and of new ones."""
        keys = [key for key, case in self.kept.items() if case[1] == "GET" and case[4].isdigit()]
        # So many that some SETs outrun the hints.
        keys += [f"heritage-new-{number}" for number in range(300)]
        self.nodes[2].stop()
        self.pipeline(self.nodes[0], *(["INCRBY", key, 50] for key in keys))
        self.nodes[2].start()
        self.connections.clear()

        def set_all():
            with contextlib.suppress(Failed):
                return self.pipeline(self.nodes[2], *(["SET", key, 0] for key in keys))

        until(set_all, "the restarted node accepts writes", interval=0)
        self.upgrade.wait_until_healthy()
        for node in self.nodes:
            self.expect(set(self.ask(node, "MGET", *keys)), {"0"}, "counters that were set to 0")


class HTTP(Client):
    """Reads a context at one node and writes with it at the next, as behind a balancer."""

    def __init__(self, upgrade, name):
        super().__init__(upgrade, name)
        self.contexts = {}

    def ask(self, node, method, key, body=None, context=None):
        headers = {"Content-Type": "text/plain", "Accept": "multipart/mixed"}
        if context:
            headers["X-Riak-Vclock"] = context
        answer = node.http(method, f"/buckets/load/keys/{key}", body, headers, timeout=REQUEST_SECONDS_MAX)
        text = answer.text
        if answer.status == 400 and "X-Riak-Vclock" in text:
            raise Wrong(f"{node.name} refuses the context that another node gave: {text}")
        if answer.status not in (200, 204, 300, 404):
            raise Failed(f"{answer.status} {text}")
        return answer, text

    def step(self, key, value):
        self.write(key, value, lambda node: self.ask(node, "PUT", key, value, self.contexts.get(key)))
        self.check(key)

    def check(self, key):
        _, (answer, text) = self.attempt(lambda node: self.ask(node, "GET", key))
        values = {text}
        if answer.status == 300:
            parts = email.message_from_string(f"Content-Type: {answer.headers['Content-Type']}\n\n{text}")
            values = {part.get_payload() for part in parts.get_payload()}
        self.contexts[key] = answer.headers["X-Riak-Vclock"]
        self.expect_values(key, values)


class Shell(Client):
    """The command line of both versions, which chooses nodes itself."""

    def ask(self, *words):
        result = self.upgrade.gyre(random.choice([self.upgrade.old, self.upgrade.new]), *words, f"--timeout={REQUEST_SECONDS_MAX}s")
        if result.code not in (0, 1):
            raise Failed(f"{result.code}: {result.stderr.strip()}")
        return result.stdout

    def step(self, key, value):
        self.write(key, value, lambda _: self.ask("put", key, value))
        self.check(key)

    def check(self, key):
        _, answer = self.attempt(lambda _: self.ask("get", "--json", key))
        self.expect_values(key, {base64.b64decode(one["value_base64"]).decode() for one in json.loads(answer).get("siblings", [])})


class Counter(Client):
    """Increments counters over HTTP. Depending on the formats, a node reads and writes them itself or sends an operation."""

    def __init__(self, upgrade, name):
        super().__init__(upgrade, name)
        self.unknown = collections.Counter()

    def ask(self, node, method, key, body=None):
        answer = node.http(method, f"/types/counters/buckets/load/datatypes/{key}", body, timeout=REQUEST_SECONDS_MAX)
        if answer.status not in (200, 204, 404):
            raise Failed(f"{answer.status} {answer.text}")
        return answer

    def step(self, key, value):
        repeated, _ = self.attempt(lambda node: self.ask(node, "POST", key, '{"increment":1}'))
        self.kept[key] = self.kept.get(key, 0) + 1
        self.unknown[key] += repeated
        self.check(key)

    def check(self, key):
        _, answer = self.attempt(lambda node: self.ask(node, "GET", key))
        if answer.status != 200 or not 0 <= answer.json()["value"] - self.kept[key] <= self.unknown[key]:
            raise Wrong(f"{key} is {answer.text} after {self.kept[key]} increments, of which {self.unknown[key]} were repeated")


class Members(Shell):
    """Adds members to sets with the command line of both versions."""

    def step(self, key, value):
        self.attempt(lambda _: self.ask("collection", key, "--add", value))
        self.kept.setdefault(key, set()).add(value)
        self.check(key)

    def check(self, key):
        _, answer = self.attempt(lambda _: self.ask("collection", key))
        self.expect(set(answer.splitlines()), self.kept[key], f"the members of {key}")
