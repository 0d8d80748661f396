"""Caches, sessions, rate limiters and locks, used as their documentation shows, with a node in the place of Redis."""

import asyncio
import uuid


def test_cachelib(port):
    from cachelib.redis import RedisCache

    cache = RedisCache(host="127.0.0.1", port=port, key_prefix="cachelib:")
    assert cache.set("a", {"n": 1}, timeout=100) and cache.get("a") == {"n": 1}
    assert cache.set_many({"b": 2, "c": 3}) and cache.get_many("b", "c", "none") == [2, 3, None]
    assert cache.inc("count", 2) == 2 and cache.dec("count") == 1
    assert cache.add("a", 5) is False and cache.delete_many("a", "b") and cache.has("c")
    assert cache.clear() and cache.get("c") is None


def test_aiocache(port):
    from aiocache import Cache
    from aiocache.lock import RedLock

    async def use():
        async with Cache(Cache.REDIS, endpoint="127.0.0.1", port=port, namespace="aio:") as cache:
            await cache.set("a", "1", ttl=100)
            assert await cache.get("a") == "1" and await cache.exists("a")
            await cache.multi_set([("b", "2"), ("c", "3")])
            assert await cache.multi_get(["b", "c"]) == ["2", "3"]
            assert await cache.increment("count") == 1 and await cache.increment("count", 4) == 5
            async with RedLock(cache, "lock", lease=2):
                assert await cache.expire("a", 10)
            assert await cache.delete("a") == 1

    asyncio.run(use())


def test_beaker(url):
    from beaker.cache import CacheManager
    from beaker.util import parse_cache_config_options

    manager = CacheManager(**parse_cache_config_options({"cache.type": "ext:redis", "cache.url": url}))
    calls = []

    @manager.cache("beaker", expire=100)
    def double(number):
        calls.append(number)
        return number * 2

    assert double(4) == 8 and double(4) == 8 and calls == [4]


def test_dogpile(port):
    from dogpile.cache import make_region

    region = make_region().configure(
        "dogpile.cache.redis",
        expiration_time=100,
        arguments={"host": "127.0.0.1", "port": port, "distributed_lock": True, "redis_expiration_time": 200},
    )
    calls = []

    @region.cache_on_arguments()
    def double(number):
        calls.append(number)
        return number * 2

    assert double(4) == 8 and double(4) == 8 and calls == [4]
    region.set_multi({"x": 1, "y": 2})
    assert region.get_multi(["x", "y"]) == [1, 2]
    region.delete_multi(["x", "y"])
    assert not region.get("x")


def test_django(url):
    import django as library
    from django.conf import settings

    settings.configure(
        CACHES={
            "default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": url + "/1"},
            "other": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url + "/2"},
        },
        SESSION_ENGINE="django.contrib.sessions.backends.cache",
        SECRET_KEY="test",
        INSTALLED_APPS=["django.contrib.sessions"],
    )
    library.setup()
    from django.contrib.sessions.backends.cache import SessionStore
    from django.core.cache import caches

    for name in ("default", "other"):
        cache = caches[name]
        cache.set_many({"a": 1, "b": [2]}, timeout=100)
        assert cache.get_many(["a", "b"]) == {"a": 1, "b": [2]}
        assert cache.incr("a", 4) == 5 and cache.decr("a") == 4 and cache.touch("a", 200)
        assert cache.get_or_set("c", 7) == 7 and cache.add("c", 8) is False
        cache.delete_many(["a", "b"])
        assert cache.get("a") is None
        cache.clear()
        assert cache.get("c") is None
    with caches["other"].lock("lock", timeout=5):
        assert caches["other"].ttl("lock") in range(1, 6)
    session = SessionStore()
    session["user"] = 42
    session.save()
    assert SessionStore(session.session_key)["user"] == 42


def test_django_ratelimit(url):
    import django as library
    from django.conf import settings

    cache = {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": url + "/5"}
    settings.configure(CACHES={"default": cache}, ROOT_URLCONF=__name__)
    library.setup()
    from django.http import HttpResponse
    from django.test import RequestFactory
    from django_ratelimit.decorators import ratelimit

    @ratelimit(key="ip", rate="2/h", block=False, group=str(uuid.uuid4()))
    def page(request):
        return HttpResponse(status=429 if request.limited else 200)

    assert [page(RequestFactory().get("/")).status_code for _ in range(4)] == [200, 200, 429, 429]


def test_flask_limiter(url):
    from flask import Flask
    from flask_limiter import Limiter
    from flask_limiter.util import get_remote_address

    for strategy in ("fixed-window", "sliding-window-counter"):
        app = Flask(__name__)
        limiter = Limiter(get_remote_address, app=app, storage_uri=url, strategy=strategy, key_prefix=f"limiter{uuid.uuid4()}")

        @app.route("/")
        @limiter.limit("3 per minute")
        def page():
            return "ok"

        client = app.test_client()
        assert [client.get("/").status_code for _ in range(5)] == [200, 200, 200, 429, 429], strategy


def test_celery_results(url):
    from celery import Celery

    app = Celery("tasks", broker="memory://", backend=url + "/3")
    name = str(uuid.uuid4())
    app.backend.store_result(name, {"answer": 42}, "SUCCESS")
    result = app.AsyncResult(name)
    assert result.get(timeout=5) == {"answer": 42} and result.successful()
    result.forget()
    assert app.AsyncResult(name).state == "PENDING"


def test_fastapi_cache(port):
    from fastapi_cache.backends.redis import RedisBackend
    from redis.asyncio import Redis

    async def use():
        backend = RedisBackend(Redis(host="127.0.0.1", port=port))
        await backend.set("fastapi:a", b"1", 100)
        assert await backend.get_with_ttl("fastapi:a") == [100, b"1"]
        assert await backend.clear(key="fastapi:a") == 1 and await backend.get("fastapi:a") is None

    asyncio.run(use())


def test_socketio(url):
    import socketio as library

    async def use():
        heard = []

        class Manager(library.AsyncRedisManager):
            async def _handle_emit(self, message):
                heard.append(message["data"])

        managers = [Manager(url), Manager(url, write_only=True)]
        server = library.AsyncServer(client_manager=managers[0], async_mode="asgi")
        managers[0].set_server(server)
        managers[0].initialize()
        for _ in range(100):
            await managers[1].emit("news", "hello", namespace="/")
            await asyncio.sleep(0.05)
            if heard:
                return
        raise AssertionError("no message has come")

    asyncio.run(use())


def test_redis_py_locks(port):
    import redis

    client = redis.Redis(port=port)
    with client.lock("lock", timeout=5) as lock:
        assert lock.owned() and lock.extend(5) and lock.reacquire()
        assert not client.lock("lock", timeout=5).acquire(blocking=False)
    assert client.lock("lock", timeout=5).acquire(blocking=False) and client.delete("lock")


def test_redlock(port):
    from pottery import Redlock
    from redis import Redis

    masters = {Redis(port=port)}
    lock = Redlock(key="printer", masters=masters, auto_release_time=5)
    assert lock.acquire(timeout=2) and lock.locked()
    assert not Redlock(key="printer", masters=masters, auto_release_time=5).acquire(blocking=False)
    lock.release()
