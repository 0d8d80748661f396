"""Libraries that keep their data in collections, used as their documentation shows, with a node in the place of Redis."""

import asyncio

from redis import Redis


def test_channels(url):
    from channels_redis.core import RedisChannelLayer

    async def use():
        layer = RedisChannelLayer(hosts=[url])
        names = [await layer.new_channel() for _ in range(3)]
        for name in names:
            await layer.group_add("chat", name)
        await layer.group_send("chat", {"type": "hello"})
        assert [await layer.receive(name) for name in names] == [{"type": "hello"}] * 3

    asyncio.run(use())


def test_cacheops(url):
    import django
    from django.conf import settings
    from django.core.management import call_command

    settings.configure(
        INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth", "cacheops"],
        DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
        CACHEOPS_REDIS=url,
        CACHEOPS={"auth.group": {"ops": "all", "timeout": 100}},
    )
    django.setup()
    call_command("migrate", verbosity=0)
    from django.contrib.auth.models import Group

    group = Group.objects.create(name="first")
    assert Group.objects.get(pk=group.pk).name == "first"
    Group.objects.update(name="behind the cache")
    assert Group.objects.get(pk=group.pk).name == "first"
    group.name = "second"
    group.save()
    assert Group.objects.get(pk=group.pk).name == "second"


def test_flask_session_and_caching(port, url):
    from flask import Flask, session
    from flask_caching import Cache
    from flask_session import Session

    app = Flask("shop")
    app.config.update(SESSION_TYPE="redis", SESSION_REDIS=Redis(port=port), CACHE_TYPE="RedisCache", CACHE_REDIS_URL=url)
    Session(app)
    cache = Cache(app)

    @app.get("/")
    def visit():
        session["visits"] = session.get("visits", 0) + 1
        cache.add("first", session["visits"])
        return [session["visits"], cache.get("first")]

    client = app.test_client()
    assert [client.get("/").json for _ in range(3)] == [[1, 1], [2, 1], [3, 1]]


def test_limits(url):
    from limits import parse, storage, strategies

    for kind in (strategies.MovingWindowRateLimiter, strategies.SlidingWindowCounterRateLimiter):
        limiter = kind(storage.storage_from_string(url))
        assert [limiter.hit(parse("3/day"), kind.__name__) for _ in range(4)] == [True, True, True, False]


def test_redis_lock(port):
    from redis_lock import Lock

    connection = Redis(port=port)
    with Lock(connection, "door", expire=20):
        assert not Lock(connection, "door").acquire(timeout=1)
    assert Lock(connection, "door").acquire(blocking=False)


def test_walrus(port):
    from walrus import Database, IntegerField, Model, TextField

    class Person(Model):
        __database__ = Database(port=port)
        name = TextField(primary_key=True)
        age = IntegerField(index=True)

    for name, age in (("ada", 36), ("bob", 20), ("eve", 50)):
        Person.create(name=name, age=age)
    assert sorted(person.name for person in Person.query(Person.age > 30)) == ["ada", "eve"]
    ranking = Database(port=port).ZSet("ranking")
    ranking.add({"a": 2, "b": 1})
    assert list(ranking) == [(b"b", 1), (b"a", 2)]


def test_saq(url):
    from saq import Queue, Worker

    async def double(_, *, number):
        return number * 2

    async def use():
        queue = Queue.from_url(url)
        job = await queue.enqueue("double", number=21)
        await Worker(queue, functions=[("double", double)]).process()
        await job.refresh()
        assert job.result == 42

    asyncio.run(use())


def test_taskiq(url):
    from taskiq.api import run_receiver_task
    from taskiq_redis import ListQueueBroker, RedisAsyncResultBackend

    broker = ListQueueBroker(url).with_result_backend(RedisAsyncResultBackend(url))

    @broker.task
    async def double(number):
        return number * 2

    async def use():
        await broker.startup()
        worker = asyncio.create_task(run_receiver_task(broker))
        assert (await (await double.kiq(21)).wait_result(timeout=20)).return_value == 42
        worker.cancel()

    asyncio.run(use())


def test_cashews(url):
    from cashews import cache

    async def use():
        cache.setup(url, suppress=False)
        await cache.set("cashew", "nut", expire=100, tags=["food"])
        assert await cache.get("cashew") == "nut"
        await cache.delete_tags("food")
        assert await cache.get("cashew") is None

    asyncio.run(use())


def test_redbeat(url):
    from celery import Celery, schedules
    from redbeat import RedBeatScheduler, RedBeatSchedulerEntry

    app = Celery(broker=f"{url}/9")
    entry = RedBeatSchedulerEntry("sweep", "tasks.sweep", schedules.schedule(60), app=app).save()
    scheduler = RedBeatScheduler(app)
    assert "sweep" in scheduler.schedule
    entry.delete()
    assert "sweep" not in scheduler.schedule


def test_valkey(port):
    from valkey import Valkey

    client = Valkey("127.0.0.1", port, protocol=3)
    with client.lock("valkey:lock", timeout=10):
        assert client.pipeline().hset("valkey", "a", 1).hgetall("valkey").execute() == [1, {b"a": b"1"}]
