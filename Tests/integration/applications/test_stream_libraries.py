"""Libraries that need streams, with a node in the place of Redis."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

JOBS = list(range(100))


async def all_once(done):
    async with asyncio.timeout(40):
        while len(done) < len(JOBS):
            await asyncio.sleep(0.02)
    assert sorted(done) == JOBS


def test_faststream(url):
    from faststream.redis import RedisBroker, StreamSub

    async def use():
        broker, done = RedisBroker(url, logger=None), []
        for name in ("one", "two"):

            @broker.subscriber(stream=StreamSub("faststream", group="workers", consumer=name))
            async def work(number: int):
                done.append(number)

        async with broker:
            await broker.start()
            for number in JOBS:
                await broker.publish(number, stream="faststream")
            await all_once(done)

    asyncio.run(use())


def test_pydocket(url):
    from docket import Docket, Worker

    async def use():
        done = []

        async def work(number):
            done.append(number)

        async with Docket(name="docket", url=url) as docket, Worker(docket) as worker:
            docket.register(work)
            for number in JOBS:
                await docket.add(work)(number)
            await worker.run_until_finished()
        await all_once(done)

    asyncio.run(use())


def test_litestar(url):
    from litestar.channels import ChannelsPlugin
    from litestar.channels.backends.redis import RedisChannelsStreamBackend
    from redis.asyncio import Redis

    async def use():
        # With a socket timeout, redis-py sends through asyncio.wait_for. Before Python 3.12 that can swallow the
        # cancellation with which Litestar stops its reader, and the shutdown never ends.
        redis = Redis.from_url(url, socket_timeout=None)
        backend = RedisChannelsStreamBackend(history=len(JOBS), redis=redis)
        done = []

        async def hear(event):
            done.append(int(event))

        plugin = ChannelsPlugin(backend, channels=["news"])
        async with plugin, plugin.start_subscription("news") as subscriber, subscriber.run_in_background(hear):
            for number in JOBS:
                await plugin.wait_published(number, "news")
            await all_once(done)
            assert await backend.get_history("news", 2) == [b"98", b"99"]

    asyncio.run(use())


def test_bullmq_events(url):
    from bullmq import Queue, QueueEvents, Worker

    async def use():
        async def work(job, _):
            return job.data["number"]

        queue, done = Queue("events", {"connection": url}), []
        events = QueueEvents("events", {"connection": url, "lastEventId": "0"})
        events.on("completed", lambda event, *_: done.append(int(event["returnvalue"])))
        # The default socket timeout equals the worker's blocking time. If `close` fails to cancel the read, it is retried forever.
        worker = Worker("events", work, {"connection": f"{url}?socket_timeout=60"})
        await queue.addBulk([{"name": "job", "data": {"number": number}} for number in JOBS])
        await all_once(done)
        for one in (worker, events, queue):
            await one.close()

    asyncio.run(use())


def test_rq_results(url):
    from redis import Redis
    from rq import Queue
    from rq_worker import Worker

    connection = Redis.from_url(url, socket_timeout=60)
    queue = Queue("results", connection=connection)
    job = queue.enqueue("operator.mul", 6, 7)
    with ThreadPoolExecutor() as pool:
        waited = pool.submit(job.latest_result, timeout=30)
        Worker([queue], connection=connection).work(burst=True)
        assert waited.result().return_value == 42
