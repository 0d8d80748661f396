"""Adds and processes BullMQ jobs until it is killed. usage: bullmq_load.py PORT"""

import asyncio
import contextlib
import itertools
import sys

from bullmq import Queue, Worker
from redis import RedisError


async def work(job, _token):
    return job.data["number"]


async def main(port):
    options = {"connection": f"redis://127.0.0.1:{port}"}
    queue = Queue("orders", options)
    workers = [Worker("orders", work, options | {"concurrency": 2}) for _ in range(2)]
    for number in itertools.count():
        # Commands can fail while a node is killed.
        with contextlib.suppress(RedisError):
            await queue.add("order", {"number": number}, {"delay": number % 2 * 50, "priority": number % 3})
        if number == 20:
            print(f"{len(workers)} workers are running", flush=True)
        await asyncio.sleep(0.005)


asyncio.run(main(sys.argv[1]))
