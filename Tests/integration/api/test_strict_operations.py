"""Over every protocol, an operation on a strict key takes effect and gets its reply in one step."""

import contextlib
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest
from harness import is_error, served, together, until

BUCKET = ("--bucket", "redis")
TIMEOUT = ("--timeout", "20s")
ROUNDS = 3


@pytest.fixture(scope="module")
def nodes(module_cluster):
    nodes = module_cluster(3, partitions=8)
    until(lambda: all(node.json("bucket", "show", "redis")["strict"] == "in_force" for node in nodes), "database 0 is strict")
    for node in nodes:
        assert not is_error(served(partial(node.client(), "INCR", "started")))
    return nodes


@pytest.fixture
def client(nodes):
    with nodes[0].client() as client:
        assert client("FLUSHALL") == "OK"
        yield client


@contextlib.contextmanager
def repeating(nodes, *command):
    """Sends the command through two nodes until the block ends."""
    stopping = threading.Event()

    def repeat(node):
        with node.client() as client:
            while not stopping.is_set():
                reply = client(*command)
                assert not is_error(reply) or is_error(reply, "WRONGTYPE"), reply

    with ThreadPoolExecutor(2) as pool:
        futures = [pool.submit(repeat, node) for node in nodes[1:]]
        try:
            yield
        finally:
            stopping.set()
        for future in futures:
            future.result()


@pytest.mark.parametrize("words", [("delete", "k"), ("delete", "--prefix", "k"), ("put", "k", "new")], ids=" ".join)
@pytest.mark.parametrize(
    ("create", "change"),
    [(("SET", "k", "old"), ("EXPIRE", "k", 1000)), (("RPUSH", "k", "old", "x" * 3000), ("RPUSH", "k", "new"))],
    ids=["string", "list"],
)
def test_a_concurrent_write_does_not_preserve_the_old_contents(nodes, client, words, create, change):
    for _ in range(ROUNDS):
        assert not any(map(is_error, client.pipeline([("DEL", "k"), create])))
        with repeating(nodes, *change):
            nodes[0].gyre(*words, *BUCKET, *TIMEOUT)
        assert (client("LINDEX", "k", 0) if client("TYPE", "k") == "list" else client("GET", "k")) in (None, "new")


def test_a_delete_with_a_context_spares_a_later_write(nodes, client):
    context = nodes[0].json("put", "k", "old", *BUCKET, *TIMEOUT)["context"]
    assert client("SET", "k", "new") == "OK"
    nodes[0].gyre("delete", "k", "--context", context, *BUCKET, *TIMEOUT)
    assert client("GET", "k") == "new"


def test_http_increments_return_distinct_numbers(nodes):
    def increment(node):
        return [node.http("POST", "/buckets/redis/counters/ids?returnbody=true&timeout=20000", "1").json()["value"] for _ in range(50)]

    assert sorted(number for some in together(*[partial(increment, node) for node in nodes]) for number in some) == list(range(1, 151))


def test_gyre_incr_returns_its_own_result(nodes, client):
    # The other clients keep resetting the counter, so a second read would mostly return 0.
    assert client("SET", "k", 0) == "OK"
    with repeating(nodes, "SET", "k", 0, "XX"):
        assert all(nodes[0].json("incr", "k", *BUCKET, *TIMEOUT)["value"] > 0 for _ in range(2 * ROUNDS))


def test_http_put_returns_its_own_value(nodes, client):
    path = "/buckets/redis/keys/k?returnbody=true&timeout=20000"
    with repeating(nodes, "APPEND", "k", "x"):
        assert [nodes[0].http("PUT", path, "mine").text for _ in range(20)] == ["mine"] * 20

    written = nodes[0].http("PUT", path + "&ttl=1h", "last", {"Content-Type": "text/plain", "X-Riak-Meta-Shop": "north"})
    read = nodes[1].http("GET", path)
    for header in ("ETag", "Last-Modified", "X-Riak-Vclock", "Content-Type", "X-Riak-Meta-Shop"):
        assert written.headers[header] == read.headers[header], header
    assert 3000 < client("TTL", "k") <= 3600
    assert nodes[0].http("PUT", path, "lost", {"If-None-Match": "*"}).json()["error"] == "exists"


def test_a_typed_delete_never_removes_another_type(nodes, client):
    def delete():
        return nodes[1].http("DELETE", "/types/sets/buckets/redis/keys/k?timeout=20000").status

    for _ in range(30):
        assert not any(map(is_error, client.pipeline([("DEL", "k"), ("SADD", "k", "a")])))
        status, _ = together(
            delete, partial(client.pipeline, [("TYPE", "k"), ("MULTI",), ("DEL", "k"), ("HSET", "k", "f", "v"), ("EXEC",)])
        )
        assert status in (204, 400)
        assert client("HGET", "k", "f") == "v"


@pytest.fixture(params=["backup", "keys.rdb", "keys.jsonl"])
def save(request, nodes, tmp_path):
    """Saves database 0, and returns a function that loads it again."""
    path = tmp_path / request.param
    out, back = ("backup", "restore") if request.param == "backup" else ("export", "import")
    options = BUCKET if path.suffix == ".jsonl" else ()

    def run():
        nodes[0].gyre(out, path, *options)
        return partial(nodes[0].gyre, back, path, *options, "--json", code=None)

    return run


def test_a_load_with_overwrite_replaces_a_busy_key(nodes, client, save):
    assert client("RPUSH", "k", "saved") == 1
    load = save()
    for _ in range(ROUNDS):
        assert not is_error(client("LPUSH", "k", "old", "x" * 3000))
        with repeating(nodes, "RPUSH", "k", "new"):
            load("--overwrite")
        first, *rest = client("LRANGE", "k", 0, -1)
        assert first == "saved" and set(rest) <= {"new"}


def test_a_load_does_not_merge_into_a_key_that_a_client_has_just_created(nodes, client, save):
    keys = [f"k{number}" for number in range(40)]
    assert client.pipeline([("RPUSH", key, "saved") for key in keys]) == [1] * len(keys)
    load = save()
    assert client("FLUSHALL") == "OK"
    lengths = {}
    with ThreadPoolExecutor(1) as pool:
        loading = pool.submit(load)
        for key in keys:
            lengths[key] = client("RPUSH", key, "new")
        assert json.loads(loading.result().stdout)
    expected = [["saved", "new"][-lengths[key] :] for key in keys]
    assert nodes[1].client().pipeline([("LRANGE", key, 0, -1) for key in keys]) == expected


def test_a_restore_does_not_replace_an_outdated_key_that_a_client_has_just_changed(nodes, client, cluster, tmp_path):
    store = tmp_path / "backup"
    target = cluster(1, partitions=8)[0]
    until(lambda: target.json("bucket", "show", "redis")["strict"] == "in_force", "database 0 is strict")

    def back_up(member):
        assert client.pipeline([("SADD", key, member) for key in ("busy", "idle")]) == [1, 1]
        nodes[0].gyre("backup", store)

    back_up("first")
    target.gyre("restore", store)
    back_up("second")

    # The script holds the key's lock while the restore compares the key, and so writes before the restore does.
    script = "for i = 1, 3e7 do end redis.call('SADD', KEYS[1], 'new') return redis.call('SMEMBERS', KEYS[1])"
    writer = target.client()
    seen, _ = together(partial(writer, "EVAL", script, 1, "busy"), partial(target.gyre, "restore", store, code=None))
    assert set(writer("SMEMBERS", "busy")) == set(seen)
    assert set(writer("SMEMBERS", "idle")) == {"first", "second"}


def test_a_delete_of_a_missing_key_drops_a_failed_write(cluster):
    nodes = cluster(3, partitions=8)
    first, *others = nodes
    until(lambda: all(node.json("bucket", "show", "redis")["strict"] == "in_force" for node in nodes), "database 0 is strict")
    for node in nodes:
        assert not is_error(served(partial(node.client(), "INCR", "started")))
    keys = ["control", "redis", "transaction", "http", "cli"]
    writes = [partial(first.client(), "SET", key, "failed") for key in keys]
    for node in others:
        node.pause()
    replies = together(*writes)
    assert all(is_error(reply, "UNKNOWN") for reply in replies), replies
    # After a restart, every key counts as having an open promise until the first node is back.
    nodes.kill()
    for node in others:
        node.start()

    client = others[0].client()
    assert served(partial(client, "DEL", "redis")) == 0
    assert client("DEL", "transaction", "other") == 0
    assert others[0].http("DELETE", "/buckets/redis/keys/http").status == 404
    others[0].gyre("delete", "cli", *BUCKET, *TIMEOUT)

    first.start()
    nodes.wait_until_healthy()
    statuses = [first.http("GET", f"/buckets/redis/keys/{key}?r=all").status for key in keys]
    assert statuses == [200, 404, 404, 404, 404]
