"""Workloads of the job queues BullMQ and RQ. They need the libraries of Tests/requirements.txt.

Each workload uses a new queue for a given number of jobs, and then checks that all of them have arrived or have been processed.
"""

import asyncio
import contextlib
import time
import uuid
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any

import bullmq
import redis
import redis.asyncio
import rq

from .connection_pools import async_pool, pool
from .paired import Cost, System

BULK_JOBS = 100
PAYLOAD = "x" * 100
TIMEOUT_SECONDS = 300


class Meter:
    """Adds up the elapsed time and the servers' processor time of the measured parts of a workload."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._seconds = 0.0
        self._cpu_seconds = 0.0

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        cpu_before = self._system.cpu_seconds()
        began = time.monotonic()
        yield
        self._seconds += time.monotonic() - began
        self._cpu_seconds += self._system.cpu_seconds() - cpu_before

    def cost(self, job_count: int) -> Cost:
        return Cost(job_count / self._seconds, self._cpu_seconds / job_count * 1e6)


class RedisWithoutMulti(redis.asyncio.Redis):
    """Sends the commands of a transaction as a plain pipeline."""

    def pipeline(self, transaction: bool = True, shard_hint: str | None = None) -> redis.asyncio.client.Pipeline:
        return super().pipeline(False, shard_hint)


def job_data(number: int) -> dict[str, object]:
    return {"number": number, "payload": PAYLOAD}


@contextlib.asynccontextmanager
async def new_queue(system: System, client_class: type[redis.asyncio.Redis] = redis.asyncio.Redis) -> AsyncIterator[bullmq.Queue]:
    async with async_pool(system, 0) as connections, client_class(connection_pool=connections, single_connection_client=True) as client:
        yield bullmq.Queue(uuid.uuid4().hex, {"connection": client})


async def add_in_bulk(queue: bullmq.Queue, job_count: int) -> None:
    for first in range(0, job_count, BULK_JOBS):
        numbers = range(first, min(first + BULK_JOBS, job_count))
        await queue.addBulk([{"name": "job", "data": job_data(number)} for number in numbers])


async def check_waiting(queue: bullmq.Queue, job_count: int) -> None:
    waiting = await queue.getJobCountByTypes("waiting")
    assert waiting == job_count, f"{waiting} of {job_count} jobs are waiting"
    # BullMQ numbers the jobs of a queue from 1.
    last = await queue.getJob(str(job_count))
    assert last and last.data == job_data(job_count - 1), "the last job is missing or has the wrong data"


async def bullmq_add(system: System, job_count: int) -> Cost:
    meter = Meter(system)
    async with new_queue(system) as queue:
        with meter.running():
            for number in range(job_count):
                await queue.add("job", job_data(number))
        await check_waiting(queue, job_count)
    return meter.cost(job_count)


async def bullmq_add_bulk(client_class: type[redis.asyncio.Redis], system: System, job_count: int) -> Cost:
    meter = Meter(system)
    async with new_queue(system, client_class) as queue:
        with meter.running():
            await add_in_bulk(queue, job_count)
        await check_waiting(queue, job_count)
    return meter.cost(job_count)


async def bullmq_work(worker_count: int, system: System, job_count: int) -> Cost:
    """Measures only the processing. The jobs are added and the workers connect beforehand."""
    meter = Meter(system)
    completed: list[int] = []
    errors: list[Exception] = []
    has_ended = asyncio.Event()

    async def process(job: bullmq.Job, _token: str) -> object:
        return job.data["number"]

    def on_completed(_job: bullmq.Job, number: int) -> None:
        completed.append(number)
        if len(completed) == job_count:
            has_ended.set()

    def on_error(error: Exception, *_: object) -> None:
        errors.append(error)
        has_ended.set()

    async with new_queue(system) as queue, contextlib.AsyncExitStack() as cleanup:
        await add_in_bulk(queue, job_count)
        workers = []
        for number in range(worker_count):
            connections = await cleanup.enter_async_context(async_pool(system, number))
            worker = bullmq.Worker(queue.name, process, {"connection": {"connection_pool": connections}, "autorun": False})
            worker.on("completed", on_completed)
            worker.on("error", on_error)
            worker.on("failed", lambda _job, error: on_error(error))
            await asyncio.gather(worker.client.ping(), worker.bclient.ping())
            workers.append(worker)
        with meter.running():
            runs = [asyncio.create_task(worker.run()) for worker in workers]
            await has_ended.wait()
        await asyncio.gather(*(worker.close() for worker in workers), *runs)
        assert not errors, errors
        assert sorted(completed) == list(range(job_count)), "a job was processed twice or not at all"
        stored = await queue.getJobCountByTypes("completed")
        assert stored == job_count, f"{stored} of {job_count} jobs are stored as completed"
    return meter.cost(job_count)


class EmbeddedWorker(rq.SimpleWorker):
    """An RQ worker that runs inside this program."""

    def _install_signal_handlers(self) -> None:
        """RQ's handlers would outlive the worker, and keep Ctrl-C from ending the benchmark."""

    def unsubscribe(self) -> None:
        # If the reply to UNSUBSCRIBE arrives before the listening thread is told to stop, the worker waits a minute for that thread.
        if self.pubsub_thread:
            self.pubsub_thread.stop(timeout=0)
        super().unsubscribe()  # type: ignore[no-untyped-call]


def rq_enqueue_and_work(system: System, job_count: int) -> Cost:
    meter = Meter(system)
    with redis.Redis.from_pool(pool(system, 0)) as client:
        queue = rq.Queue(uuid.uuid4().hex, connection=client)
        worker = EmbeddedWorker([queue], connection=client)
        with meter.running():
            jobs = [queue.enqueue("operator.add", PAYLOAD, str(number)) for number in range(job_count)]
            worker.work(burst=True, logging_level="WARNING")
        results = [job.return_value() for job in jobs]
        assert results == [f"{PAYLOAD}{number}" for number in range(job_count)], "a job has no result or a wrong one"
    return meter.cost(job_count)


@dataclass(frozen=True)
class JobWorkload:
    title: str
    run: Callable[[System, int], Cost]
    # The number of jobs in a round is a multiple of this.
    job_step: int


class Runner:
    """Runs rounds of one workload on one system. The rate of each round determines how many jobs make the next last `seconds`."""

    def __init__(self, workload: JobWorkload, system: System, seconds: float) -> None:
        self._workload = workload
        self._system = system
        self._seconds = seconds
        # This first round is not reported. It also loads the scripts and starts the script processes.
        self._latest = workload.run(system, workload.job_step)

    def measure(self) -> Cost:
        steps = max(1, round(self._latest.per_second * self._seconds / self._workload.job_step))
        self._latest = self._workload.run(self._system, steps * self._workload.job_step)
        return self._latest


def blocking(workload: Callable[[System, int], Coroutine[Any, Any, Cost]]) -> Callable[[System, int], Cost]:
    return lambda system, job_count: asyncio.run(asyncio.wait_for(workload(system, job_count), TIMEOUT_SECONDS))


WORKLOADS = [
    JobWorkload("BullMQ `add`", blocking(bullmq_add), 20),
    JobWorkload("BullMQ `addBulk` in `MULTI`", blocking(partial(bullmq_add_bulk, redis.asyncio.Redis)), BULK_JOBS),
    JobWorkload("BullMQ `addBulk` as a plain pipeline", blocking(partial(bullmq_add_bulk, RedisWithoutMulti)), BULK_JOBS),
    JobWorkload("BullMQ, one worker", blocking(partial(bullmq_work, 1)), 20),
    JobWorkload("BullMQ, 30 workers", blocking(partial(bullmq_work, 30)), 150),
    JobWorkload("RQ, enqueue and process", rq_enqueue_and_work, 10),
]
