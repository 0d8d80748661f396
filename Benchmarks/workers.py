"""What blocked clients cost a running cluster: jobs a second of ten workers in BRPOP on few and on many queues, and processor time of idle workers.

usage: workers.py PORT[,PORT …] PID[,PID …] [ROUNDS=3]

The process ids are those of the nodes. Jobs go to queues that are drawn by chance, twenty are in flight, and workers are spread over the ports.
"""

import os
import random
import statistics
import sys
import threading
import time
import uuid
from pathlib import Path

from redis import Redis

SECONDS = 4


def work(port: int, queues: list[str], end: float, room: threading.Semaphore, done: list[float]) -> None:
    with Redis(host="127.0.0.1", port=port) as client:
        while time.monotonic() < end:
            if client.brpop(queues, timeout=2):
                done.append(time.monotonic())
                room.release()


def run(ports: list[int], workers: int, queue_count: int, in_flight: int) -> int:
    """Returns how many jobs were done in time."""
    name = uuid.uuid4().hex
    queues = [f"{name}:{number}" for number in range(queue_count)]
    end, room = time.monotonic() + SECONDS, threading.Semaphore(in_flight)
    done: list[float] = []
    threads = [threading.Thread(target=work, args=(ports[number % len(ports)], queues, end, room, done)) for number in range(workers)]
    for thread in threads:
        thread.start()
    with Redis(host="127.0.0.1", port=ports[0]) as client:
        while time.monotonic() < end:
            if room.acquire(timeout=0.1):
                client.lpush(random.choice(queues), "job")
        for thread in threads:
            thread.join()
        client.delete(*queues)
    return sum(moment < end for moment in done)


def processor_seconds(pids: list[str]) -> float:
    fields = [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids]
    return sum(int(own[11]) + int(own[12]) for own in fields) / os.sysconf("SC_CLK_TCK")


def idle_share(ports: list[int], pids: list[str], workers: int) -> float:
    began, used = time.monotonic(), processor_seconds(pids)
    run(ports, workers, 20, 0)
    return (processor_seconds(pids) - used) / (time.monotonic() - began)


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    ports, pids = [int(port) for port in sys.argv[1].split(",")], sys.argv[2].split(",")
    rounds = range(int(sys.argv[3]) if len(sys.argv) > 3 else 3)
    few, many = map(statistics.median, zip(*([run(ports, 10, count, 20) / SECONDS for count in (4, 270)] for _ in rounds)))
    print(f"10 workers: {few:.0f} jobs a second on 4 queues, {many:.0f} on 270, {many / few:.2f} x")
    alone, idle = map(statistics.median, zip(*([idle_share(ports, pids, count) for count in (0, 50)] for _ in rounds)))
    print(f"50 idle workers on 20 queues: the nodes take {idle:.1%} of a core, {alone:.1%} without them")


if __name__ == "__main__":
    main()
