"""A SET replaces the writes that its node has missed, and a flush deletes the writes before it and none after it."""

import time

from concurrent_clients import repeating, tally
from harness import served, until


def after_an_absence(nodes, name, missed, then):
    """What all nodes show a second after the last one has missed one command and taken the other. Many keys, to outrun the hints."""
    keys = [f"{name}:{number}" for number in range(50)]
    nodes[2].stop()
    client = nodes[0].client()
    for key in keys:
        assert (reply := client(*missed(key))) in ("OK", 50), reply
    nodes[2].start()
    client = nodes[2].client()
    assert served(lambda: client("SET", name, 1)) == "OK"
    assert (replies := tally(client.pipeline([then(key) for key in keys]))) == {"OK": len(keys)}, replies
    time.sleep(1)
    nodes.wait_until_healthy()
    return tally([value for node in nodes for value in node.client()("MGET", *keys)])


def test_expired_set_uncovers_no_older_value(nodes):
    values = after_an_absence(nodes, "brief", lambda key: ["SET", key, "v1"], lambda key: ["SET", key, "v2", "PX", 300])
    assert set(values) == {None}, values


def test_set_replaces_earlier_increments(nodes):
    values = after_an_absence(nodes, "reset", lambda key: ["INCRBY", key, 50], lambda key: ["SET", key, 0])
    assert set(values) == {"0"}, values


def flush_beside(nodes, first, change, is_gone):
    """Flushes through each node in turn, while a client changes the key every 2 ms."""

    def work(client):
        time.sleep(0.002)
        return int(client(*change))

    for node in nodes:
        client = node.client()
        client("DEL", "hot")
        assert isinstance(reply := client(*first), int), reply
        with repeating([(nodes[0], work)]) as changes:
            until(lambda: len(changes) > 5, "the key is being changed")
            assert (reply := client("FLUSHDB")) == "OK", reply
            assert is_gone(client), f"{first} has outlived the flush"
        assert is_gone(client), f"{first} is back"


def test_flush_deletes_the_old_fields_of_a_busy_hash(nodes):
    flush_beside(nodes, ["HSET", "hot", "old", 1], ["HSET", "hot", "new", 1], lambda client: client("HGET", "hot", "old") is None)


def test_flush_deletes_the_old_sum_of_a_busy_field(nodes):
    first, change = ["HINCRBY", "hot", "sum", 10**9], ["HINCRBY", "hot", "sum", 1]
    flush_beside(nodes, first, change, lambda client: 0 <= int(client("HGET", "hot", "sum") or 0) < 10**9)


def test_flush_deletes_the_old_sum_of_a_busy_counter(nodes):
    flush_beside(nodes, ["INCRBY", "hot", 10**9], ["INCR", "hot"], lambda client: 0 <= int(client("GET", "hot") or 0) < 10**9)


def write_after(nodes, *flush):
    """Keys of all types get a 1 before the flush and a 2 right after its reply."""
    kinds = [
        ("SET {} {}", "GET {}", "2"),
        ("INCRBY {} {}", "GET {}", "2"),
        ("HINCRBY {} sum {}", "HVALS {}", ["2"]),
        ("SADD {} {}", "SMEMBERS {}", ["2"]),
        ("ZADD {} 0 {}", "ZRANGE {} 0 -1", ["2"]),
        ("RPUSH {} {}", "LRANGE {} 0 -1", ["2"]),
    ]
    keys = {f"after:{number}": kind for number, kind in enumerate(kinds * 30)}
    flusher = nodes[0].client()
    for writer in (flusher, nodes[1].client()):
        writer.pipeline([write.format(key, 1).split() for key, (write, _, _) in keys.items()])
        assert (reply := flusher(*flush)) == "OK", reply
        writer.pipeline([write.format(key, 2).split() for key, (write, _, _) in keys.items()])
        # Time for a flush that goes on behind its reply.
        time.sleep(0.5)
        values = nodes[2].client().pipeline([read.format(key).split() for key, (_, read, _) in keys.items()])
        wrong = [f"{write.split()[0]}: {got}" for (write, _, wanted), got in zip(keys.values(), values, strict=True) if got != wanted]
        assert not wrong, tally(wrong)


def test_only_writes_after_a_flush_survive(nodes):
    write_after(nodes, "FLUSHDB")


def test_only_writes_after_an_async_flush_survive(nodes):
    write_after(nodes, "FLUSHDB", "ASYNC")
