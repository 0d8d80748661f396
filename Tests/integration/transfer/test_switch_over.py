"""A running job queue moves from a real Redis to three nodes by the steps of docs/using/from-redis.md."""

import contextlib
import itertools
import re
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

from commands import wait_for_output
from harness import until
from harness.cli import ROOT
from keyspace import KeyspaceClient

MANUAL = ROOT / "docs/using/from-redis.md"


class JobQueue:
    """A producer and three workers of a reliable queue. What they have done is also recorded here, where no import can repair it."""

    def __init__(self):
        self.numbers = itertools.count()
        self.submitted = []
        self.done = []

    def produce(self, client, stop):
        while not stop.wait(0.005):
            job = next(self.numbers)
            assert client.multi(["HSET", f"job:{job}", "input", job], ["LPUSH", "queue", job])[0] == 1
            self.submitted.append(job)

    def work(self, client, stop, name, pause):
        while not stop.wait(pause):
            if (job := client.do(["BLMOVE", "queue", name, "RIGHT", "LEFT", 0.1])[0]) is None:
                continue
            key = b"job:" + job
            self.done.append(int(client("HGET", key, "input")))
            replies = client.multi(["LREM", name, 1, job], ["DEL", key], ["SADD", "finished", job], ["INCR", "count"])
            assert replies[:3] == [1, 1, 1], replies

    @contextlib.contextmanager
    def running(self, ports, pause):
        """Runs the programs, and stops them gracefully. Workers wait `pause` seconds between jobs. Yields what stops the producer."""
        stop_producer, stop_workers = threading.Event(), threading.Event()
        clients = map(KeyspaceClient, itertools.cycle(ports))
        with ThreadPoolExecutor(4) as pool:
            producer = pool.submit(self.produce, next(clients), stop_producer)
            workers = [pool.submit(self.work, next(clients), stop_workers, f"working:{n}", pause) for n in range(3)]
            try:
                yield lambda: (stop_producer.set(), producer.result())
            finally:
                stop_producer.set()
                stop_workers.set()
                for program in (producer, *workers):
                    program.result()

    def makes_progress(self):
        goal = len(self.done) + 30
        until(lambda: len(self.done) >= goal, "jobs are done")


def commands_of_the_manual(url):
    """The arguments of each `gyre` command in the numbered steps of the switch-over."""
    section = MANUAL.read_text().split("## Switch over")[1].split("\n## ")[0]
    steps = "\n".join(re.findall(r"^\d+\. .*", section, re.MULTILINE))
    return [command.replace("redis://old-host", url).split() for command in re.findall(r"`gyre ([^`]+)`", steps)]


def test_a_running_job_queue_moves_by_the_manual(nodes, gyre, ours, redis_server):
    queue = JobQueue()
    theirs = redis_server()
    with contextlib.ExitStack() as old_programs:
        # The workers are slower than the producer, so jobs are waiting at the switch-over.
        old_programs.enter_context(queue.running([theirs.port], pause=0.03))
        queue.makes_progress()
        dry_run, follow, status = commands_of_the_manual(theirs.url)
        gyre(*dry_run)
        with contextlib.ExitStack() as new_programs:
            with gyre.running(*follow) as process:
                wait_for_output(process, "following: lag")
                queue.makes_progress()
                gyre(*status)
                old_programs.close()
                wait_for_output(process, "following: in sync")
                waiting = theirs("LRANGE", "queue", 0, -1)
                assert waiting and ours("LRANGE", "queue", 0, -1) == waiting
                stop_producer = new_programs.enter_context(queue.running([node.ports["resp"] for node in nodes], pause=0))
                queue.makes_progress()
                process.send_signal(signal.SIGINT)
            theirs.server.kill()
            queue.makes_progress()
            stop_producer()
            until(lambda: ours("LLEN", "queue") == 0, "the queue is empty", 120)
    assert sorted(queue.done) == queue.submitted
    assert ours.do("GET count", "SCARD finished", "DBSIZE") == [b"%d" % len(queue.done), len(queue.done), 2]
