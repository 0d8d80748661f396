"""Client-side caching on five nodes, with redis-py's cache and with raw connections."""

import random
import threading

import pytest
import redis
from harness import SECRET, served, until
from redis.cache import CacheConfig


@pytest.fixture(scope="module")
def shared_nodes(module_cluster):
    return module_cluster(5)


def caching_client(node):
    return redis.Redis(node.host, node.ports["resp"], protocol=3, cache_config=CacheConfig(), decode_responses=True, socket_timeout=60)


def tracking_client(node, *options, user=None):
    client = node.client(user)
    client("HELLO", 3)
    assert client("CLIENT", "TRACKING", "ON", *options) == "OK"
    return client


def next_keys(client):
    """The keys of the next invalidation. On a loaded machine, an invalidation of everything can come at any time."""
    while (keys := client.reply()[1]) is None:
        pass
    return keys


def wait_until_cached(client, node, key, value):
    """Waits until the client returns the value without asking its node."""
    observer = node.client()

    def is_cached():
        client.get(key)
        client.ping()
        if client.get(key) != value:
            return False
        (line,) = [line for line in observer("CLIENT", "LIST").splitlines() if "flags=t" in line]
        return "cmd=ping" in line

    until(is_cached, f"{key} is cached as {value}")


def test_writes_through_every_protocol_reach_the_cache(nodes):
    writer = nodes[1].client()
    writes = [
        ("redis", lambda: served(lambda: writer("SET", "page", "redis"))),
        ("http", lambda: nodes[2].http("PUT", "/buckets/redis/keys/page", "http")),
        ("cli", lambda: nodes[3].gyre("put", "--bucket=redis", "page", "cli")),
        (None, lambda: nodes[4].gyre("delete", "--bucket=redis", "page")),
        ("multi", lambda: served(lambda: writer.multi(["SET", "page", "multi"], ["SET", "other", "multi"]))),
        (None, lambda: writer("FLUSHALL")),
        ("script", lambda: served(lambda: writer("EVAL", "return redis.call('SET', 'page', 'script')", 0))),
        (None, lambda: nodes[2].gyre("bucket", "clear", "redis")),
        ("short", lambda: served(lambda: writer("SET", "page", "short"))),
        (None, lambda: served(lambda: writer("PEXPIRE", "page", 300))),
    ]
    with caching_client(nodes[0]) as client:
        for value, write in writes:
            write()
            until(lambda value=value: client.get("page") == value, f"the cache shows {value}")
            if value:
                wait_until_cached(client, nodes[0], "page", value)


def test_fields_expire_in_the_cache(nodes):
    writer = nodes[1].client()
    served(lambda: writer("HSET", "fields", "long", 2))
    with caching_client(nodes[0]) as client:

        def sees_both_fields():
            writer.multi(["HSET", "fields", "short", 1], ["HPEXPIRE", "fields", 1000, "FIELDS", 1, "short"])
            return client.hgetall("fields") == {"short": "1", "long": "2"}

        until(sees_both_fields, "both fields are read before the expiry")
        until(lambda: client.hgetall("fields") == {"long": "2"}, "the field has expired in the cache")


def test_info_and_client_list_show_tracking(nodes):
    observer = nodes[4].client()
    with tracking_client(nodes[4], "BCAST", "PREFIX", "a:", "PREFIX", "b:"):
        assert "flags=tB " in observer("CLIENT", "LIST")
        assert {"tracking_clients:1", "tracking_total_prefixes:2", "tracking_total_keys:0"} <= set(observer("INFO").split())
    until(lambda: "tracking_clients:0" in observer("INFO"), "the client is gone")
    assert observer("CONFIG", "GET", "tracking-table-max-keys") == ["tracking-table-max-keys", "1000000"]


@pytest.mark.parametrize("rounds", [1, pytest.param(5, marks=pytest.mark.long)])
def test_caches_converge_after_a_node_is_killed_under_writes(nodes, rounds):
    keys = [f"hot:{number}" for number in range(8)]
    clients = [caching_client(node) for node in nodes[:3]]
    for round_number in range(rounds):
        victim = nodes[3 + round_number % 2]
        done = threading.Event()
        written = []

        def write(node, done=done, written=written):
            with node.client() as writer:
                try:
                    while not done.is_set():
                        written.append(writer("SET", random.choice(keys), random.random()))
                except OSError:
                    pass  # Its node was killed.

        def read_until(count, written=written):
            def has_read():
                for client in clients:
                    for key in keys:
                        served_get(client, key)
                return len(written) >= count

            until(has_read, f"{count} writes are done", interval=0.001)

        writers = [threading.Thread(target=write, args=[node]) for node in (nodes[0], victim)]
        for writer in writers:
            writer.start()
        try:
            read_until(150)
            victim.kill()
            read_until(len(written) + 100)
            victim.start()
            read_until(len(written) + 100)
        finally:
            done.set()
            for writer in writers:
                writer.join()
        reader = nodes[1].client()

        def have_converged(reader=reader):
            stored = [reader("GET", key) for key in keys]
            return all([served_get(client, key) for key in keys] == stored for client in clients)

        until(have_converged, "every cache equals the store")
        nodes.wait_until_healthy()
    for client in clients:
        client.close()


def served_get(client, key):
    """Reads through the cache. A read may fail while a node dies."""
    try:
        return client.get(key)
    except redis.ResponseError as error:
        return error


def test_broadcasts_hide_keys_that_the_user_may_not_read(cluster):
    node = cluster(1)[0]
    node.require_login()
    admin = node.client("ops")
    assert admin("ACL", "SETUSER", "team", "on", f">{SECRET}", "~team:*", "+@all") == "OK"
    client = tracking_client(node, "BCAST", user="team")
    admin("SET", "payroll", 1)
    admin("SET", "team:plan", 1)
    assert next_keys(client) == ["team:plan"]
    assert client("CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", admin("CLIENT", "ID")).startswith("NOPERM")
    assert client("CONFIG", "SET", "tracking-table-max-keys", 1).startswith("NOPERM")
    assert admin("ACL", "SETUSER", "team", "resetkeys", "~other:*") == "OK"
    assert client.reply() == ["invalidate", None]
