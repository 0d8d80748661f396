"""One seeded trial: disk damage beside a second fault, with clients, and an operator who does only what `gyre status` advises."""

import itertools
import math
import os
import random
import re
import shutil
import signal
import time
from dataclasses import dataclass

from harness import until
from harness.mounts import Mounts
from key_ledger import Clients, Ledger
from store_damage import DAMAGES, FILE_PATTERNS, damage_file

PAIRS = DOWN_NODE, RING_CHANGE, FULL_DISK, OTHER_DAMAGE = "down node", "ring change", "full disk", "other damage"
UNREADABLE = "unreadable"
REPLICAS = 3
# The second fault lasts until the damaged node has logged nothing for this long, and so has done what it can during the fault.
QUIET_SECONDS = 5
OVERLAP_SECONDS_MAX = 15
# The operator follows advice that status has given for this long.
PATIENCE_SECONDS = 2
# This only ends a trial in which the cluster never recovers.
RECOVERY_SECONDS = 90
POLL_SECONDS = 0.4
# At the default pace, a ring change moves these few keys in less than a second, and the damage would miss its transfers.
SLOW_PACE = "1%"
SMALL_DISK_MEBIBYTES = 130
# The reserve of a small disk is 48 MiB. With 44 MiB free, a node still stores copies of writes, and with 20 MiB it does not.
FREE_MEBIBYTES = [44, 20, 0]


@dataclass(frozen=True)
class Damage:
    kind: str
    how: str
    is_running: bool

    def __str__(self):
        return f"{self.kind}/{self.how}/{'running' if self.is_running else 'stopped'}"


ALL_DAMAGES = [Damage(*fields) for fields in itertools.product(FILE_PATTERNS, DAMAGES, [True, False])]
# The library that fails the reads is loaded when a node starts.
ALL_DAMAGES += [Damage(kind, UNREADABLE, is_running=False) for kind in FILE_PATTERNS]


class Plan:
    """What a seed does. Consecutive seeds take turns among the pairs, and each pair goes through all damages before it repeats one.

    `victim` and `other` are the indexes of the nodes with the damage and with the second fault. The first node has neither.
    """

    def __init__(self, seed):
        generator = random.Random(seed)
        self.seed = seed
        self.pair = PAIRS[seed % len(PAIRS)]
        self.damage = random.Random(self.pair).sample(ALL_DAMAGES, len(ALL_DAMAGES))[seed // len(PAIRS) % len(ALL_DAMAGES)]
        self.node_count = generator.choice([3, 3, 4, 5])
        self.order = generator.choice(["damage first", "damage last", "together"])
        self.delay_seconds = generator.random()
        # The default scrub takes a day. It stands for damage that is found only by a read, or after the second fault.
        self.is_scrubbed_early = generator.random() < 0.5
        self.victim = 1
        self.other = 2
        if self.pair == DOWN_NODE:
            self.variant = generator.choice([signal.SIGTERM, signal.SIGKILL])
        elif self.pair == RING_CHANGE:
            self._choose_ring_change(generator)
        elif self.pair == FULL_DISK:
            self.variant = generator.choice(FREE_MEBIBYTES)
            self.other = generator.choice([self.victim, self.victim, self.other])
        else:
            # Damage to the same kind of file is the most likely to affect the same keys.
            alike = [damage for damage in ALL_DAMAGES if damage.kind == self.damage.kind]
            self.variant = generator.choice(generator.choice([alike, ALL_DAMAGES]))
        # Available mode matters most where there are fallback nodes.
        self.is_strict = self.node_count <= REPLICAS or generator.random() < 0.5

    def _choose_ring_change(self, generator):
        self.variant = generator.choice(["join", "leave"])
        self.node_count = generator.choice([3, 4] if self.variant == "join" else [4, 5])
        self.other = self.node_count if self.variant == "join" else self.other
        # A node that is joining has no table yet.
        if generator.random() < 0.4 and (self.variant, self.damage.kind) != ("join", "table"):
            self.victim = self.other
            self.order = "damage last" if self.variant == "join" else generator.choice(["damage first", "damage last"])

    def __str__(self):
        variant = {DOWN_NODE: getattr(self.variant, "name", ""), FULL_DISK: f"{self.variant} MiB free"}.get(self.pair, self.variant)
        return (
            f"seed {self.seed}: {self.node_count} nodes, n{self.victim + 1} {self.damage}, {self.pair} n{self.other + 1} {variant}, "
            f"{self.order}{', early scrub' if self.is_scrubbed_early else ''}{'' if self.is_strict else ', available mode'}"
        )


class Trial:
    """`run` raises if the cluster does not recover. Otherwise the trial has passed if there are no `violations`."""

    def __init__(self, cluster, plan):
        self.plan = plan
        self.violations = []
        self.interventions = []
        self.events = []
        self._cluster = cluster
        self._generator = random.Random(f"damage {plan.seed}")
        self._ledger = Ledger(self._report)
        self._nodes = cluster(plan.node_count, start=False, strict_redis=None if plan.is_strict else "off")
        self._members = list(self._nodes)
        if plan.variant == "join":
            self._members.append(self._nodes.add(start=False, pace=SLOW_PACE))
        self._witness, self._victim, self._other = (self._nodes[index] for index in (0, plan.victim, plan.other))
        self._directories = {node: node.data for node in self._nodes}
        # The nodes that the trial has started and not stopped.
        self._started = set()
        # Whether a node is down or a disk is full.
        self._is_obstructed = False
        self._problems = None
        self._advised_since = {}
        self._hurried_starts = {}

    def run(self):
        self._prepare()
        with Clients(self._ledger, self._nodes, self.plan.seed, is_strict=self.plan.is_strict) as clients:
            clients.wait_for_writes(20)
            self._cause_faults(clients)
            self._watch_overlap()
            self._end_second_fault()
            self._wait_until_recovered()
        self._wait_until_scrubbed()
        self._check_everything()
        # Caches and open descriptors can hide what the disks have lost.
        self._note("restarting all nodes")
        self._restart(self._members)
        self._wait_until_recovered()
        self._check_everything()

    @property
    def is_damage_logged(self):
        """Damage can go unnoticed, for example in a file that the node no longer needs."""
        return bool(re.search("damaged|corrupt|missing|older copy", self._victim.log()))

    def _note(self, text):
        """The time is in UTC, as in the logs of the nodes."""
        now = time.time()
        self.events.append(f"{time.strftime('%H:%M:%S', time.gmtime(now))}.{int(now % 1 * 1000):03} {text}")

    def _report(self, violation):
        if violation not in self.violations:
            self.violations.append(violation)
            self._note(f"VIOLATION: {violation}")

    def _launch(self, node):
        node.launch()
        self._started.add(node)

    def _stop(self, node, how=signal.SIGTERM):
        self._started.discard(node)
        node.stop(how)

    def _restart(self, nodes):
        for node in nodes:
            self._stop(node)
        for node in nodes:
            self._launch(node)
        self._witness.wait_until_ready()

    def _prepare(self):
        """Leaves running nodes with two tables each, of which the newer one overwrites and deletes keys of the older one."""
        if self.plan.pair == FULL_DISK:
            self._mount_small_disk(self._other)
        founders = self._nodes[: self.plan.node_count]

        def restart():
            self._restart(founders)
            until(lambda: all(node.is_healthy(len(founders)) for node in founders), "the cluster is healthy", interval=POLL_SECONDS)

        restart()
        for step in self._ledger.fill, self._ledger.supersede:
            step(self._witness)
            until(lambda: self._differing_keys() == 0, "all owners have the keys", interval=POLL_SECONDS)
            # A clean stop moves the log into a new table.
            restart()
        self._note("the keys have settled")
        if self.plan.pair == RING_CHANGE:
            self._witness.gyre("settings", "set", f"pace={SLOW_PACE}")

    def _mount_small_disk(self, node):
        mounts = Mounts(self._cluster)
        mounts.mount(node.data, "--types=tmpfs", f"--options=size={SMALL_DISK_MEBIBYTES}m", "gyre-test")
        node.configure(wrapper=mounts.wrapper)
        self._directories[node] = mounts.path(node.data)

    def _cause_faults(self, clients):
        """With the order "together", no damaged node is started before both faults are in place."""
        steps = [lambda: self._damage(self._victim, self.plan.damage), lambda: self._begin_second_fault(clients)]
        first, second = reversed(steps) if self.plan.order == "damage last" else steps
        stopped = first()
        if self.plan.order != "together":
            while stopped:
                self._launch(stopped.pop())
            time.sleep(self.plan.delay_seconds)
        for node in stopped + second():
            self._launch(node)

    def _damage(self, node, damage):
        """Returns the nodes that it has stopped."""

        def files():
            return sorted((self._directories[node] / "store").glob(FILE_PATTERNS[damage.kind]))

        until(files, f"{node.name} has a file of the kind {damage.kind}")
        if not damage.is_running:
            # A clean stop would empty the log.
            self._stop(node, signal.SIGKILL if damage.kind == "log" else signal.SIGTERM)
        file = self._generator.choice(files())
        place = self._make_unreadable(node, file) if damage.how == UNREADABLE else damage_file(file, damage.how, self._generator)
        self._note(f"{node.name} {damage}: {place}")
        return [] if damage.is_running else [node]

    def _make_unreadable(self, node, file):
        """Makes a random page in the used part of the file fail with EIO, and returns a description."""
        offset = self._generator.randrange(max(1, len(file.read_bytes().rstrip(b"\0"))))
        link = self._directories[node] / "unreadable"
        link.hardlink_to(file)
        node.configure(env=self._cluster.preload("unreadable_page") | {"TEST_BAD_FILE": link, "TEST_BAD_OFFSET": offset})
        return f"EIO at {offset} of {file.name}"

    def _begin_second_fault(self, clients):
        """Returns the nodes that it has stopped in order to damage them."""
        plan, node = self.plan, self._other
        if plan.pair == OTHER_DAMAGE:
            return self._damage(node, plan.variant)
        if plan.pair == DOWN_NODE:
            self._stop(node, plan.variant)
        elif plan.pair == FULL_DISK:
            self._fill_disk(node, plan.variant << 20)
        elif plan.variant == "join":
            self._launch(node)
            node.wait_until_ready()
        else:
            # A node that is restarting cannot take the request.
            until(lambda: self._witness.gyre("leave", node.name, code=None).code == 0, "the leave is accepted", interval=POLL_SECONDS)
            self._members.remove(node)
        self._note(f"{plan.pair} on {node.name} has begun")
        if plan.pair != RING_CHANGE:
            self._is_obstructed = True
            # The node misses these writes, so they have only two copies when the damage comes.
            if plan.order == "damage last":
                clients.wait_for_writes(10)
        return []

    def _fill_disk(self, node, free_bytes):
        directory = self._directories[node]
        with (directory / "other").open("wb", buffering=0) as other:
            # The node is writing too, so the last part is written until it no longer fits.
            os.posix_fallocate(other.fileno(), 0, shutil.disk_usage(directory).free - max(free_bytes, 4 << 20))
            if free_bytes == 0:
                other.seek(0, os.SEEK_END)
                other.write(bytes(SMALL_DISK_MEBIBYTES << 20))

    def _watch_overlap(self):
        began = time.time()
        while time.time() < min(max(began, self._victim.log_path.stat().st_mtime) + QUIET_SECONDS, began + OVERLAP_SECONDS_MAX):
            status = self._watch()
            if self.plan.is_scrubbed_early:
                self._hurry_scrubs(status, {self._victim, self._other})
            time.sleep(POLL_SECONDS)

    def _end_second_fault(self):
        if self.plan.pair == RING_CHANGE:
            self._other.configure(pace=None)
            # A node that does not answer stays slow, which only delays the change.
            self._witness.gyre("settings", "set", "pace=100%", code=None)
        if not self._is_obstructed:
            return
        if self.plan.pair == DOWN_NODE:
            self._launch(self._other)
        else:
            (self._directories[self._other] / "other").unlink()
        self._is_obstructed = False
        self._note(f"{self.plan.pair} on {self._other.name} has ended")

    def _status(self):
        result = self._witness.gyre("status", "--json", code=None)
        status = result.json()
        return status if "problems" in status else {"healthy": False, "problems": [result.stderr.strip()], "nodes": []}

    def _watch(self):
        """Asks for the status, checks the keys if it has become healthy, and otherwise follows its advice. Returns the status."""
        asked_at = time.monotonic()
        status = self._status()
        # A change in a count is not worth a note.
        problems = [re.sub(r"\b\d+\b", "", problem) for problem in status["problems"]]
        if problems != self._problems:
            self._problems = problems
            self._note(f"status: {' | '.join(status['problems']) or 'healthy'}")
            if status["healthy"]:
                self._check_healthy_claim(asked_at)
        self._check_processes(status)
        self._follow_advice(status)
        return status

    def _check_healthy_claim(self, asked_at):
        """A read can be the first to find damage. An error refutes the status only if it recurs while the status stays healthy."""
        if not (errors := self._ledger.read_all(self._witness, asked_at)) or not self._status()["healthy"]:
            return
        with self._witness.client() as client:
            errors = self._ledger.read(self._witness, client, list(errors), asked_at)
        if errors and self._status()["healthy"]:
            self._report(f"status is healthy, but {len(errors)} keys cannot be read, such as {next(iter(errors.items()))}")

    def _has_left(self, node, status):
        states = {row["state"] for row in status["nodes"] if row["name"] == node.name}
        return node not in self._members and bool(status["nodes"]) and states <= {"removed"}

    def _has_run_out_of_space(self, node):
        is_filled = self.plan.pair == FULL_DISK and self.plan.variant == 0 and node is self._other
        return is_filled and "No space left on device" in node.log(since_start=True)

    def _check_processes(self, status):
        """A node may exit only because it has left, or because another program has used up its disk's reserve."""
        for node in self._nodes:
            for crash in node.take_crashes():
                self._note(crash)
                is_excused = self._has_run_out_of_space(node) or self._has_left(node, status) or self._has_left(node, self._status())
                assert "exited with code" in crash and is_excused, crash

    def _follow_advice(self, status):
        text = "\n".join(status["problems"])
        advice = {
            ("repair", "--accept-loss", "--node-name", name) for name in re.findall(r"gyre repair --accept-loss --node-name (\w+)", text)
        }
        advice |= {("join", name) for name in re.findall(r"run 'gyre join (\w+)'", text)}
        if not self._is_obstructed:
            exited = [node.name for node in self._started if not node.is_running]
            advice |= {("start", name) for name in exited if re.search(rf"{name} (is down|responds|does not respond): start it", text)}
        now = time.monotonic()
        self._advised_since = {words: self._advised_since.get(words, now) for words in sorted(advice)}
        due = [words for words, since in self._advised_since.items() if now - since >= PATIENCE_SECONDS]
        # One step can make the others unnecessary.
        if due:
            self._intervene(due[0])
            self._advised_since.clear()

    def _intervene(self, words):
        self.interventions.append(" ".join(words))
        self._note(f"operator: {' '.join(words)}")
        if words[0] == "start":
            self._launch(next(node for node in self._nodes if node.name == words[1]))
            return
        if "--accept-loss" in words and self.plan.pair != OTHER_DAMAGE:
            self._report(f"status advises giving up data of {words[-1]}, although no other store is damaged")
        result = self._witness.gyre(*words, code=None)
        self._note(f"exit code {result.code}: {result.output.strip()}")

    def _is_recovered(self, status):
        states = sorted((row["name"], row["state"]) for row in status["nodes"] if row["state"] != "removed")
        return status["healthy"] and states == [(node.name, "normal") for node in self._members]

    def _wait_until_recovered(self):
        until(lambda: self._is_recovered(self._watch()), "the cluster has recovered", RECOVERY_SECONDS, POLL_SECONDS)

    def _hurry_scrubs(self, status, nodes):
        """Lets a day of scrubbing pass in about ten seconds, which is the top speed. A restart undoes the setting."""
        answering = {row["name"] for row in status["nodes"] if row["counters"]}
        starts = {node: len(re.findall(node.ready_pattern, node.log(), re.MULTILINE)) for node in nodes if node.name in answering}
        due = {node: count for node, count in starts.items() if self._hurried_starts.get(node) != count}
        if due and self._witness.gyre("settings", "set", "scrub=1s", *(f"--on={node.name}" for node in due), code=None).code == 0:
            self._hurried_starts |= due

    def _wait_until_scrubbed(self):
        """Waits until every node has scrubbed its whole store while the status has stayed healthy."""
        scanned_before = {}

        def has_scrubbed(row):
            scanned = row["counters"]["objects_scanned"]
            # A restart resets the counter.
            before = scanned_before[row["name"]] = min(scanned, scanned_before.get(row["name"], scanned))
            return row["keys"] is not None and scanned - before > row["keys"] + row["tombstones"]

        def is_scrubbed():
            status = self._watch()
            self._hurry_scrubs(status, self._members)
            if not self._is_recovered(status):
                scanned_before.clear()
                return False
            unfinished = [row for row in status["nodes"] if row["state"] == "normal" and not has_scrubbed(row)]
            return not unfinished

        until(is_scrubbed, "the scrubs find no damage", RECOVERY_SECONDS, POLL_SECONDS)
        self._note("the scrubs find no damage")
        self._witness.gyre("settings", "reset", "scrub")

    def _differing_keys(self):
        repair = self._witness.gyre("repair", "--dry-run", "--wait", "--json", code=None)
        return repair.json()["keys_differing"] if repair.code == 0 else math.inf

    def _check_everything(self):
        for node in self._members:
            if errors := self._ledger.read_all(node, math.inf):
                self._report(f"status is healthy, but {node.name} cannot read {len(errors)} keys, such as {next(iter(errors.items()))}")
        self._ledger.check_listing(self._witness)
        # Reads cannot show that a third copy is missing. A failed write may differ in each pair of replicas until anti-entropy runs.
        tolerated = math.comb(REPLICAS, 2) * self._ledger.failed_write_count
        until(lambda: self._differing_keys() <= tolerated, "the replicas agree on the acknowledged writes", 30, POLL_SECONDS)
        self._check_processes(self._status())
