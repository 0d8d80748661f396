"""Clients that check their own writes while a cluster is upgraded. Each may repeat a failed request once, at another node."""

import base64
import collections
import email
import http.client
import itertools
import json
import random
import time

from harness import is_error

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
        self.write(gone, value, lambda node: self.ask(node, "SET", gone, value, "NX"))
        # Where the node that does it is killed, another one may find that it was done already. The value tells.
        self.check(gone)
        _, answer = self.attempt(lambda node: self.ask(node, "SET", gone, "other", "NX"))
        self.expect(answer, None, f"a second SET {gone} NX")
        self.write(gone, None, lambda node: self.ask(node, "DEL", gone))
        self.check(gone)

    def check(self, key):
        _, answer = self.attempt(lambda node: self.ask(node, "GET", key))
        # Of several values the latest is shown.
        if not key.endswith("-gone") or answer not in self.maybe[key]:
            self.expect(answer, self.kept[key], f"GET {key}")


class Pairs(Redis):
    """Writes two keys together."""

    SCRIPT = "redis.call('set', KEYS[1], ARGV[1]) redis.call('set', KEYS[2], ARGV[1])"

    def step(self, key, value):
        twin = f"{key}-twin"
        ways = [
            [["MSET", key, value, twin, value]],
            [["MULTI"], ["SET", key, value], ["SET", twin, value], ["EXEC"]],
            [["EVAL", self.SCRIPT, 2, key, twin, value]],
        ]
        commands = random.choice(ways)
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
    """Overwrites parts of one large string, which is stored as a journal."""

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
        result = self.upgrade.gyre(
            random.choice([self.upgrade.previous, self.upgrade.current]), *words, f"--timeout={REQUEST_SECONDS_MAX}s"
        )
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
    """Increments counters over HTTP."""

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
