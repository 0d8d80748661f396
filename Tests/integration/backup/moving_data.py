"""Clients that move data between keys, and the invariants that hold at every moment while they run."""

import contextlib
import random
import sys
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from backups import named
from harness import Error, until

ACCOUNTS = named("account", 40)
BALANCE = 1_000
TOKENS = 50
QUEUES = named("queue", 4)
JOBS = named("job", 400)
SLOTS = named("slot", 16)
TRANSFER = "redis.call('DECRBY', KEYS[1], ARGV[1]) return redis.call('INCRBY', KEYS[2], ARGV[1])"


class MovingData:
    """The clients use `nodes`, which must stay up. Other nodes may fail."""

    def __init__(self, launcher, nodes):
        self.launcher = launcher
        self.nodes = nodes
        self.successes = Counter()
        # The last number that was acknowledged. The numbers are written to SLOTS in turn.
        self.sequence = 0
        self.kinds = [self.transfer, self.transfer_by_script, self.rename, self.move_job, self.count]
        commands = [("SET", account, BALANCE) for account in ACCOUNTS]
        commands += [("SET", f"left:{number}", number) for number in range(TOKENS)]
        commands += [("RPUSH", queue, *JOBS[index :: len(QUEUES)]) for index, queue in enumerate(QUEUES)]
        with nodes[0].client() as client:
            replies = client.pipeline(commands)
        assert not any(isinstance(reply, Error) for reply in replies), replies

    def transfer(self, client):
        source, target = random.sample(ACCOUNTS, 2)
        amount = random.randint(1, 100)
        return client.multi(("DECRBY", source, amount), ("INCRBY", target, amount))

    def transfer_by_script(self, client):
        return client("EVAL", TRANSFER, 2, *random.sample(ACCOUNTS, 2), random.randint(1, 100))

    def rename(self, client):
        number = random.randrange(TOKENS)
        return client("RENAME", *random.sample([f"left:{number}", f"right:{number}"], 2))

    def move_job(self, client):
        return client("LMOVE", *random.sample(QUEUES, 2), "LEFT", "RIGHT")

    def count(self, client):
        number = self.sequence + 1
        reply = client("SET", SLOTS[number % len(SLOTS)], number)
        if reply == "OK":
            self.sequence = number
        return reply

    def wait_for_progress(self):
        before = self.successes.copy()
        names = [kind.__name__ for kind in self.kinds]
        until(lambda: all(self.successes[name] >= before[name] + 20 for name in names), "all clients make progress")

    @contextlib.contextmanager
    def running(self):
        is_over = threading.Event()

        def repeat(kind):
            clients = [node.client() for node in self.nodes]
            while not is_over.wait(0.001):
                if not isinstance(kind(random.choice(clients)), Error):
                    self.successes[kind.__name__] += 1

        program = Path(__file__).with_name("bullmq_load.py")
        bullmq = self.launcher.spawn(sys.executable, program, self.nodes[0].ports["resp"], ready="workers are running")
        with ThreadPoolExecutor(len(self.kinds)) as pool:
            clients = [pool.submit(repeat, kind) for kind in self.kinds]
            try:
                self.wait_for_progress()
                yield
            finally:
                is_over.set()
                bullmq.kill()
            for client in clients:
                client.result()


def violations(client, acknowledged):
    """Describes each broken invariant. `acknowledged` is a `sequence` from before the data was copied."""
    found = []
    total = sum(int(balance) for balance in client("MGET", *ACCOUNTS))
    if total != BALANCE * len(ACCOUNTS):
        found.append(f"the accounts hold {total}")
    for number in range(TOKENS):
        values = client("MGET", f"left:{number}", f"right:{number}")
        if values not in ([str(number), None], [None, str(number)]):
            found.append(f"renamed key {number} is {values}")
    jobs = Counter(job for queue in QUEUES for job in client("LRANGE", queue, 0, -1))
    found += [f"{job} is in {jobs[job]} queues" for job in JOBS if jobs[job] != 1]
    numbers = sorted(int(number) for number in client("MGET", *SLOTS))
    if numbers[-1] < acknowledged or numbers != list(range(numbers[0], numbers[0] + len(SLOTS))):
        found.append(f"after write {acknowledged}, the consecutive writes are {numbers}")
    return found + bullmq_violations(client)


def bullmq_violations(client):
    prefix = "bull:orders:"
    states = Counter()
    for name in "wait", "paused", "active":
        states.update(client("LRANGE", prefix + name, 0, -1))
    for name in "delayed", "prioritized", "completed", "failed":
        states.update(client("ZRANGE", prefix + name, 0, -1))
    ids = [str(number) for number in range(1, int(client("GET", prefix + "id")) + 1)]
    completed = set(client("ZRANGE", prefix + "completed", 0, -1))
    found = [f"BullMQ job {job} is in {states[job]} states" for job in ids if states[job] != 1]
    found += [f"BullMQ job {job} was never added" for job in states.keys() - set(ids)]
    for job, (data, result) in zip(ids, client.pipeline([("HMGET", prefix + job, "data", "returnvalue") for job in ids]), strict=True):
        if data is None or (result is not None) != (job in completed):
            found.append(f"BullMQ job {job} has the data {data} and the result {result}")
    return found
