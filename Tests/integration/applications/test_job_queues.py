"""Hands work from one process or thread to another, as the documentation of each library shows it, with a node in the place of Redis."""

import asyncio
from datetime import UTC, datetime, timedelta
from threading import Event
from uuid import uuid4

from harness import until


def multiply(a, b):
    """What the workers do."""
    return a * b


def test_celery(url):
    from celery import Celery, chain, group
    from celery.contrib.testing.worker import start_worker

    app = Celery("queues", broker=url, backend=url)
    app.conf.broker_connection_retry_on_startup = True
    task = app.task(multiply, name="multiply")
    with start_worker(app, perform_ping_check=False, pool="threads", concurrency=2):
        assert task.delay(6, 7).get(timeout=20) == 42
        assert group(task.s(n, n) for n in range(20))().get(timeout=20) == [n * n for n in range(20)]
        assert chain(task.s(2, 3), task.s(4))().get(timeout=20) == 24
        # Kept in a sorted set until it is due.
        assert task.apply_async((2, 2), countdown=1).get(timeout=20) == 4


def test_rq(port):
    from redis import Redis
    from rq import Queue, Retry
    from rq_worker import Worker

    connection = Redis(port=port)
    queue = Queue("rq", connection=connection)
    jobs = [queue.enqueue("operator.mul", n, 2, result_ttl=100) for n in range(10)]
    failing = queue.enqueue("operator.truediv", 1, 0, retry=Retry(max=2))
    assert len(queue) == 11
    Worker([queue], connection=connection).work(burst=True)
    assert [job.return_value() for job in jobs] == [2 * n for n in range(10)]
    assert failing.get_status(refresh=True) == "failed" and failing.id in queue.failed_job_registry


def test_huey(port):
    from huey import RedisHuey

    app = RedisHuey("huey", port=port)
    task = app.task()(multiply)
    consumer = app.create_consumer(workers=2, check_worker_health=False, initial_delay=0.01)
    consumer.start()
    try:
        results = [task(n, 3) for n in range(10)]
        assert [result.get(blocking=True, timeout=20) for result in results] == [3 * n for n in range(10)]
        assert task.schedule((2, 5), delay=1).get(blocking=True, timeout=20) == 10
    finally:
        consumer.stop(graceful=True)


def test_dramatiq(url):
    import dramatiq as library
    from dramatiq.brokers.redis import RedisBroker

    broker = RedisBroker(url=url)
    library.set_broker(broker)
    done = Event()
    seen = set()

    @library.actor
    def note(number):
        seen.add(number)
        if len(seen) == 20:
            done.set()

    worker = library.Worker(broker, worker_timeout=100)
    worker.start()
    try:
        for number in range(20):
            note.send(number)
        assert done.wait(20) and seen == set(range(20))
    finally:
        worker.stop()


def test_arq(port):
    from arq import create_pool
    from arq.connections import RedisSettings
    from arq.worker import Worker, func

    async def double(_, number):
        return number * 2

    async def use():
        settings = RedisSettings(port=port)
        pool = await create_pool(settings)
        jobs = [await pool.enqueue_job("double", n, _job_id=f"arq{n}") for n in range(10)]
        assert await pool.enqueue_job("double", 0, _job_id="arq0") is None
        worker = Worker([func(double, name="double")], redis_settings=settings, burst=True, handle_signals=False)
        await worker.async_run()
        assert [await job.result(timeout=5) for job in jobs] == [2 * n for n in range(10)]
        await worker.close()

    asyncio.run(use())


def test_apscheduler(port):
    from apscheduler.jobstores.redis import RedisJobStore
    from apscheduler.schedulers.background import BackgroundScheduler

    scheduler = BackgroundScheduler(jobstores={"default": RedisJobStore(port=port)}, timezone=UTC)
    scheduler.start()
    try:
        moment = datetime.now(UTC) + timedelta(seconds=1)
        scheduler.add_job("operator:mul", "date", run_date=moment, args=(2, 3), id="once")
        scheduler.add_job("operator:mul", "interval", hours=1, args=(2, 3), id="often")
        assert {job.id for job in scheduler.get_jobs()} == {"once", "often"}
        until(lambda: [job.id for job in scheduler.get_jobs()] == ["often"], "the job has run")
        scheduler.remove_job("often")
    finally:
        scheduler.shutdown()


def test_pottery_collections(port):
    from pottery import RedisDeque, RedisDict, RedisList, RedisSet
    from redis import Redis

    connection = Redis(port=port)
    name = uuid4().hex
    tel = RedisDict({"jack": 4098, "sape": 4139}, redis=connection, key=name + "d")
    tel["guido"] = 4127
    del tel["sape"]
    assert dict(tel.items()) == {"jack": 4098, "guido": 4127}
    basket = RedisSet({"apple", "orange"}, redis=connection, key=name + "s")
    basket.add("pear")
    assert "pear" in basket and len(basket) == 3
    squares = RedisList([1, 4, 9, 16, 25], redis=connection, key=name + "l")
    squares.append(36)
    assert squares[-1] == 36 and squares[1:3] == [4, 9]
    ends = RedisDeque("ghi", redis=connection, key=name + "q")
    ends.appendleft("f")
    assert ends.pop() == "i" and ends.popleft() == "f"


def test_bullmq(port):
    from bullmq import Queue, Worker

    async def use():
        # The default socket timeout equals the worker's blocking time. If `close` fails to cancel the read, it is retried for minutes.
        options, done = {"connection": f"redis://127.0.0.1:{port}?socket_timeout=60"}, []

        async def work(job, _):
            done.append(job.data["number"])

        queue, workers = Queue("bull", options), [Worker("bull", work, options) for _ in range(2)]
        for number in range(30):
            await queue.add("count", {"number": number}, {"delay": number % 2 * 100, "priority": number % 3})
        while await queue.getCompletedCount() < 30:
            await asyncio.sleep(0.1)
        assert sorted(done) == list(range(30))
        for one in (*workers, queue):
            await one.close()

    asyncio.run(asyncio.wait_for(use(), 40))
