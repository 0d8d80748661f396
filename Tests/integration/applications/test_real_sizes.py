"""Applications at real sizes: a thousand jobs that are due at once, arguments of 100 KB, a worker at each node, and the calls that tidy up."""

import asyncio
import multiprocessing
import random
import time
from concurrent.futures import ProcessPoolExecutor
from datetime import UTC, datetime
from uuid import uuid4

import pytest
from harness import until
from redis import Redis

JOBS = 1000
# Some libraries compress what they store.
LARGE = random.Random(1).randbytes(50_000).hex()


@pytest.fixture
def ports(nodes):
    return [node.ports["resp"] for node in nodes]


@pytest.fixture
def urls(ports):
    return [f"redis://127.0.0.1:{port}" for port in ports]


@pytest.fixture
def connections(urls):
    """BullMQ's options for each node. Under load, a large addBulk may take more than the five seconds after which BullMQ repeats it."""
    return [{"connection": f"{url}?socket_timeout=120"} for url in urls]


def argument(number):
    return LARGE if number % 100 == 0 else "small"


def join(text, number):
    return text + str(number)


def keys(ports, pattern):
    return sorted(Redis(port=ports[-1], decode_responses=True).keys(pattern))


def bullmq_jobs(count, options):
    return [{"name": "job", "data": {"number": number, "text": argument(number)}, "opts": dict(options)} for number in range(count)]


@pytest.mark.parametrize("count", [200, pytest.param(JOBS, marks=pytest.mark.long)])
def test_bullmq_due_together(ports, connections, count):
    from bullmq import Queue, Worker

    async def use():
        done = []

        async def work(job, _):
            done.append((job.data["number"], job.data["text"]))

        queue = Queue("due", connections[0])
        await queue.addBulk(bullmq_jobs(count, {"delay": 1}))
        assert await queue.getDelayedCount() == count
        workers = [Worker("due", work, options | {"concurrency": 2}) for options in connections]
        while await queue.getCompletedCount() < count:
            # The counts are not read as one step, so only a queue that stays empty has lost jobs.
            for _ in range(20):
                await asyncio.sleep(0.1)
                if await queue.getJobCountByTypes("delayed", "waiting", "active") or await queue.getCompletedCount() == count:
                    break
            else:
                raise AssertionError(f"{len(done)} of {count} jobs have run, and the queue is empty")
        assert sorted(done) == [(number, argument(number)) for number in range(count)]
        for worker in workers:
            await worker.close()
        assert len(await queue.clean(0, count, "completed")) == count
        assert keys(ports, "bull:due:[0-9]*") == []
        await queue.close()

    asyncio.run(use())


@pytest.mark.long
def test_bullmq_flows(ports, connections):
    """The last child to end finds its parent's set of children empty, under a key that its script does not name."""
    from bullmq import FlowProducer, Worker

    count, queues = 100, [f"children{number}" for number in range(len(ports))]

    async def use():
        ran, ended = [], []
        meetings = [asyncio.Barrier(len(queues)) for _ in range(count)]

        async def child(job, _):
            # The children of one parent end at the same moment, each at another node.
            await meetings[job.data["number"]].wait()
            ended.append(job.id)
            return job.data["number"]

        async def parent(job, _):
            ran.append((job.data["number"], list((await job.getChildrenValues()).values())))

        producer = FlowProducer(connections[0]["connection"])
        for number in range(count):
            children = [{"name": "child", "queueName": queue, "data": {"number": number}} for queue in queues]
            await producer.add({"name": "parent", "queueName": "parents", "data": {"number": number}, "children": children})
        workers = [Worker(queue, child, dict(options)) for queue, options in zip(queues, connections, strict=True)]
        workers += [Worker("parents", parent, dict(options)) for options in connections]
        progress, deadline = 0, time.monotonic() + 15
        while len(ran) < count and time.monotonic() < deadline:
            await asyncio.sleep(0.1)
            if len(ran) + len(ended) > progress:
                progress, deadline = len(ran) + len(ended), time.monotonic() + 15
        for worker in workers:
            await worker.close(force=len(ran) < count)
        await producer.close()
        assert len(ran) == count, f"{len(ran)} of {count} parents have run, after {len(ended)} children"
        assert sorted(ran) == [(number, [number] * len(queues)) for number in range(count)]

    asyncio.run(use())


@pytest.mark.long
def test_bullmq_drain_and_obliterate(ports, connections):
    from bullmq import Queue

    async def use():
        queue, other = Queue("upkeep", connections[0]), Queue("upkeep", connections[-1])
        await queue.addBulk(bullmq_jobs(JOBS // 2, {}) + bullmq_jobs(JOBS // 2, {"delay": 3_600_000}))
        await other.drain(delayed=True)
        assert await queue.getJobCountByTypes("delayed", "waiting") == 0 and keys(ports, "bull:upkeep:[0-9]*") == []
        await queue.addBulk(bullmq_jobs(JOBS, {}))
        await other.obliterate()
        assert keys(ports, "bull:upkeep:*") == []
        for one in (queue, other):
            await one.close()

    asyncio.run(use())


def rq_work(port):
    from rq_worker import Worker

    Worker(["due"], connection=Redis(port=port)).work(burst=True, logging_level="WARNING")


@pytest.mark.long
def test_rq_due_together(ports):
    from rq import Queue
    from rq.scheduler import RQScheduler

    connection = Redis(port=ports[0])
    queue = Queue("due", connection=connection)
    jobs = [queue.enqueue_at(datetime.now(UTC), "operator.add", argument(number), str(number)) for number in range(JOBS)]
    scheduler = RQScheduler([queue], connection=Redis(port=ports[-1]))
    scheduler.acquire_locks()
    scheduler.enqueue_scheduled_jobs()
    scheduler.release_locks()
    assert len(queue) == JOBS
    # multiprocessing.Pool would end the processes with SIGTERM, which they can miss because RQ leaves its signal handler installed.
    with ProcessPoolExecutor(len(ports)) as pool:
        list(pool.map(rq_work, ports))
    assert [job.return_value() for job in jobs] == [join(argument(number), number) for number in range(JOBS)]
    assert len(queue) == 0 and queue.finished_job_registry.count == JOBS


def test_rq_empty(ports):
    from rq import Queue

    queue = Queue("upkeep", connection=Redis(port=ports[0]))
    queue.enqueue_many([Queue.prepare_data("builtins.len", [argument(number)], job_id=f"upkeep{number}") for number in range(JOBS)])
    assert Queue("upkeep", connection=Redis(port=ports[-1])).empty() == JOBS
    assert len(queue) == 0 and keys(ports, "rq:job:upkeep*") == []


def celery_task(url):
    from celery import Celery

    return Celery("sizes", broker=f"{url}/3", backend=f"{url}/3").task(join, name="join", shared=False)


def celery_work(url):
    celery_task(url).app.worker_main(["--quiet", "worker", "--pool=solo", "--without-mingle", "--without-gossip", f"--hostname={uuid4()}"])


@pytest.mark.long
def test_celery_workers_and_purge(urls):
    task = celery_task(urls[0])
    for number in range(JOBS):
        task.apply_async((argument(number), number), ignore_result=True)
    assert celery_task(urls[-1]).app.control.purge() == JOBS
    workers = [multiprocessing.Process(target=celery_work, args=(url,)) for url in urls]
    for worker in workers:
        worker.start()
    try:
        # Each result is awaited while it is written, so the message about it must not come first.
        for number in range(0, JOBS, 10):
            assert task.delay(argument(number), number).get(timeout=30) == join(argument(number), number)
    finally:
        for worker in workers:
            worker.kill()


@pytest.mark.long
def test_huey_due_together(ports):
    from huey import RedisHuey

    apps = [RedisHuey("due", port=port, results=False) for port in ports]
    done = []
    tasks = [app.task(name="note")(lambda text, number: done.append((number, text))) for app in apps]
    for number in range(JOBS):
        apps[0].add_schedule(tasks[0].s(argument(number), number, delay=-1))
    consumers = [app.create_consumer(workers=2, periodic=False, check_worker_health=False, initial_delay=0.01) for app in apps]
    for consumer in consumers:
        consumer.start()
    try:
        until(lambda: len(done) >= JOBS, "all jobs have run", 300)
    finally:
        for consumer in consumers:
            consumer.stop()
    assert sorted(done) == [(number, argument(number)) for number in range(JOBS)]
    apps[-1].flush()
    assert keys(ports, "huey.*due") == []


@pytest.mark.long
def test_cacheops_invalidation(ports, urls):
    import django
    from django.conf import settings
    from django.core.management import call_command

    settings.configure(
        INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth", "cacheops"],
        DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
        CACHEOPS_REDIS=f"{urls[0]}/4",
        CACHEOPS={"auth.group": {"ops": "all", "timeout": 1000}},
    )
    django.setup()
    call_command("migrate", verbosity=0)
    from cacheops import invalidate_model
    from django.contrib.auth.models import Group

    def names(count):
        """Each of these queries is a key of its own, and all depend on the one row."""
        return {row.name for number in range(count) for row in Group.objects.filter(pk=group.pk)[: number + 1]}

    group = Group.objects.create(name="first")
    assert names(JOBS) == {"first"}
    Group.objects.update(name="behind the cache")
    assert names(10) == {"first"}
    group.name = "second"
    group.save()
    cache = Redis(port=ports[-1], db=4)
    assert cache.keys("q:*") == []
    assert names(100) == {"second"} and len(cache.keys("q:*")) == 100
    invalidate_model(Group)
    assert cache.keys("q:*") == []
