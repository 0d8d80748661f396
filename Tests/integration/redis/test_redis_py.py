"""Python's redis package against a cluster, in its current and its previous major version."""

import importlib
import os
import sys
import time
from pathlib import Path

import pytest


@pytest.fixture(scope="module", params=["8", "7"], ids=["redis-py8", "redis-py7"])
def redis(request):
    """The package. `use_python` in Tests/lib.sh installs version 7 in a directory of its own."""

    def imported():
        return [name for name in sys.modules if name.partition(".")[0] == "redis"]

    with pytest.MonkeyPatch.context() as patch:
        for name in imported():
            patch.delitem(sys.modules, name)
        if request.param == "7":
            patch.syspath_prepend(Path(sys.prefix, "redis-7"))
        package = importlib.import_module("redis")
        assert package.__version__.split(".")[0] == request.param
        yield package
        for name in imported():
            del sys.modules[name]


@pytest.fixture(params=[2, 3], ids=["resp2", "resp3"])
def protocol(request):
    return request.param


@pytest.fixture
def clients(nodes, redis, protocol):
    """One client for each of the three nodes."""
    return [redis.Redis("127.0.0.1", node.ports["resp"], protocol=protocol, socket_timeout=60) for node in nodes]


def test_basic_commands(clients):
    first, second, third = clients
    assert first.ping()
    assert first.set("k", "v") is True
    assert second.get("k") == b"v"
    assert third.exists("k", "missing") == 1
    assert first.set("k", "w", nx=True) is None
    assert first.set("k", "w", xx=True, get=True) == b"v"
    assert first.getset("k", "x") == b"w"
    assert first.strlen("k") == 1 and first.type("k") == b"string"
    assert first.mset({"a": "1", "b": "2"}) is True
    assert second.mget("a", "missing", "b") == [b"1", None, b"2"]
    assert first.setnx("k", "y") is False
    assert first.delete("a", "b", "missing") == 2
    assert first.getdel("k") == b"x" and third.get("k") is None
    assert first.client_setname("tester") is True and first.client_getname() in ("tester", b"tester")
    assert isinstance(first.client_id(), int)
    assert "gyre_version" in first.info() and third.info("replication")["role"] == "master"
    assert first.config_get("appendonly") == {"appendonly": "yes"}
    assert first.command_count() > 30
    assert first.echo("x") == b"x"


def test_binary_keys_and_the_largest_value(clients, redis):
    first, second, _ = clients
    key, value = bytes(range(256)), os.urandom(32 << 20)
    assert first.set(key, value) is True
    assert second.get(key) == value
    with pytest.raises(redis.ResponseError, match="TOOLARGE"):
        first.set(key, value + b"1")
    assert first.get(key) == value
    assert first.delete(key) == 1


def test_pipelines(clients):
    first = clients[0]
    with first.pipeline(transaction=False) as pipe:
        for index in range(500):
            pipe.set(f"p{index}", index).get(f"p{index}")
        pipe.delete(*[f"p{index}" for index in range(0, 500, 2)])
        pipe.exists(*[f"p{index}" for index in range(500)])
        answers = pipe.execute()
    assert answers[0:1000:2] == [True] * 500
    assert answers[1:1000:2] == [str(index).encode() for index in range(500)]
    assert answers[1000:] == [250, 250]


def test_transactions_and_watch(clients, redis):
    first, second, third = clients
    # A pipeline is a transaction by default.
    assert first.pipeline().set("tx", "1").incr("tx").get("tx").execute() == [True, 2, b"2"]
    assert second.get("tx") == b"2"

    def double(pipe):
        value = int(pipe.get("tx"))
        pipe.multi()
        pipe.set("tx", value * 2)

    # Another client changes the watched key before EXEC.
    watched = second.pipeline()
    watched.watch("tx")
    third.incr("tx")
    watched.multi()
    watched.set("tx", "lost")
    with pytest.raises(redis.WatchError):
        watched.execute()
    third.transaction(double, "tx")
    assert first.get("tx") == b"6" and first.delete("tx") == 1


def test_scripts_and_locks(clients):
    first, second, third = clients
    add = first.register_script("return redis.call('INCRBY', KEYS[1], ARGV[1])")
    assert add(keys=["sum"], args=[40]) == 40
    # The script is known on every node.
    assert second.evalsha(add.sha, 1, "sum", 2) == 42 and second.delete("sum") == 1
    with first.lock("lock", timeout=10, blocking_timeout=1):
        assert not second.lock("lock", timeout=10).acquire(blocking=False)
    assert second.lock("lock", timeout=10).acquire(blocking=False)
    assert third.delete("lock") == 1


def test_expiration(clients):
    first, second, third = clients
    assert first.set("t", "v", px=60_000) is True
    assert 0 < second.pttl("t") <= 60_000
    assert first.set("t", "v", px=100) is True
    time.sleep(0.2)
    assert third.get("t") is None and third.ttl("t") == -2
    assert first.setex("t", 100, "v") is True and 90 <= second.ttl("t") <= 100
    assert first.persist("t") in (1, True) and second.ttl("t") == -1
    assert first.expire("t", 50) in (1, True) and 40 <= second.ttl("t") <= 50
    assert first.set("t", "w", keepttl=True) is True and 40 <= second.ttl("t") <= 50
    assert first.expire("t", 0) in (1, True) and second.get("t") is None


def test_scans_and_databases(clients, nodes, redis, protocol):
    first, second, third = clients
    names = {f"scan:{index}".encode() for index in range(300)}
    with first.pipeline(transaction=False) as pipe:
        for name in names:
            pipe.set(name, "v")
        pipe.execute()
    assert set(second.scan_iter(match="scan:*", count=50)) == names
    assert set(third.keys("scan:1?")) == {f"scan:1{index}".encode() for index in range(10)}
    other = redis.Redis("127.0.0.1", nodes[0].ports["resp"], db=5, protocol=protocol)
    assert other.dbsize() == 0
    other.set("only", "here")
    assert other.dbsize() == 1 and list(other.scan_iter()) == [b"only"]
    assert other.delete("only") == 1


def test_siblings(clients, protocol):
    first, second, third = clients
    name = f"cart-{protocol}-{time.time()}"
    for value in ("apples", "pears"):
        first.execute_command("GYRE.PUT", "carts", name, value)
    context, both = second.execute_command("GYRE.GET", "carts", name)
    assert sorted(sibling[0] for sibling in both) == [b"apples", b"pears"]
    third.execute_command("GYRE.PUT", "carts", name, "both", context)
    _, left = first.execute_command("GYRE.GET", "carts", name)
    assert [sibling[0] for sibling in left] == [b"both"]
