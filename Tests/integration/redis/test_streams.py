"""Consumer groups on three nodes: several clients, a node that is killed, a full stream, and a backup."""

import itertools
import time
from functools import partial

import pytest
from harness import Error, is_error, together, until

COUNTS = [2_000, pytest.param(6_000, marks=pytest.mark.long)]


def pass_entries(nodes, key, count, meanwhile):
    """Three producers and six consumers, who go to the next node when theirs fails. Returns the IDs that were added, and those that were got."""
    added, got, producing = [], [], {0, 1, 2}
    assert nodes[0].client()("XGROUP", "CREATE", key, "g", 0, "MKSTREAM") == "OK"
    end = time.monotonic() + 120

    def repeat(first, step):
        for node in itertools.cycle(nodes[first % 3 :] + nodes[: first % 3]):
            try:
                client = node.client()
                while time.monotonic() < end and step(client, first):
                    pass
                return
            except OSError:
                assert time.monotonic() < end

    def produce(client, number):
        added.extend(one for one in client.pipeline([["XADD", key, "*", "job", "x" * 200]] * 20) if not isinstance(one, Error))
        return len(added) < count or producing.remove(number)

    def consume(client, number):
        # What was delivered in a reply that was lost is among the consumer's pending entries.
        for start in (0, ">"):
            reply = client("XREADGROUP", "GROUP", "g", number, "COUNT", 20, "BLOCK", 100, "STREAMS", key, start)
            if isinstance(reply, list) and (ids := [entry[0] for entry in reply[0][1]]):
                got.extend(ids)
                client("XACK", key, "g", *ids)
        return producing or set(added) - set(got)

    jobs = [partial(repeat, number, produce) for number in range(3)] + [partial(repeat, number, consume) for number in range(6)]
    together(partial(meanwhile, got), *jobs)
    assert len(set(added)) == len(added) >= count
    return added, got


@pytest.mark.parametrize("count", COUNTS)
def test_each_entry_is_delivered_to_one_consumer(nodes, count):
    added, got = pass_entries(nodes, f"calm:{count}", count, lambda _: None)
    assert sorted(got) == sorted(added)
    assert nodes[1].client()("XPENDING", f"calm:{count}", "g")[0] == 0


@pytest.mark.parametrize("count", COUNTS)
def test_no_entry_is_lost_when_a_node_is_killed(nodes, count):
    def kill(got):
        until(lambda: len(got) > count // 4, "entries flow")
        nodes[1].kill()
        nodes[1].start()

    added, got = pass_entries(nodes, f"killed:{count}", count, kill)
    assert not set(added) - set(got)
    nodes.wait_until_healthy()


def test_groups_are_backed_up_and_not_shown_as_entries(nodes, tmp_path):
    client = nodes[0].client()
    client.multi(*(["XADD", "kept", number, "f", "v"] for number in (1, 2, 3)), ["XGROUP", "CREATE", "kept", "g", 0])
    assert client("XREADGROUP", "GROUP", "g", "c", "COUNT", 2, "STREAMS", "kept", ">")
    before = client("XINFO", "STREAM", "kept", "FULL")
    nodes[0].gyre("backup", tmp_path / "backup")
    assert client("DEL", "kept") == 1
    nodes[0].gyre("restore", tmp_path / "backup", "--bucket=redis", "--key=kept")
    assert client("XINFO", "STREAM", "kept", "FULL") == before
    (sibling,) = nodes[0].http("GET", "/v1/key?bucket=redis&key=kept").json()["siblings"]
    assert [member["id"] for member in sibling["members"]] == ["1-0", "2-0", "3-0"]


@pytest.mark.parametrize("writes", ["1", pytest.param("default", marks=pytest.mark.long)])
def test_full_stream_can_be_consumed(nodes, writes):
    """With W = 1 the database is not strict, and the stream is full at 32 MiB instead of 128 MiB."""
    nodes[0].gyre("bucket", "set", "redis:9", f"w={writes}")
    until(lambda: (nodes[0].json("bucket", "show", "redis:9")["strict"] == "in_force") == (writes == "default"), "the mode has changed")
    client = nodes[0].client()
    assert client("SELECT", 9) == "OK"
    for size in (1 << 20, 1 << 14, 100, 1):
        while not isinstance(reply := client("XADD", "full", "*", "f", "x" * size), Error):
            pass
        assert is_error(reply, "TOOLARGE"), reply
    assert client("XGROUP", "CREATE", "full", "g", 0) == "OK"
    ids = [entry[0] for entry in client("XREADGROUP", "GROUP", "g", "c", "STREAMS", "full", ">")[0][1]]
    assert client("XACK", "full", "g", *ids) == client("XTRIM", "full", "MAXLEN", 0) == len(ids) > 31
