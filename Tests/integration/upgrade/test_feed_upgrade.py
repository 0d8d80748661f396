"""Feed tokens of the previous release."""

import json
import shutil
import urllib.request

import pytest
from harness import until


def read(node, token, count):
    """The first event, and the next `count` changes."""
    with urllib.request.urlopen(f"{node.url}/v1/changes?bucket=redis" + (f"&from={token}" if token else ""), timeout=60) as stream:
        events = (json.loads(line[5:]) for line in stream if line.startswith(b"data:"))
        first = next(events)
        changes = (event for event in events if event["event"] != "position")
        return first, [next(changes) for _ in range(count)]


def write(node, prefix, count):
    until(lambda: node.is_healthy(1), "the node serves")
    client = node.client()
    for number in range(count):
        assert client("SET", f"{prefix}{number:03}", "v") == "OK"


@pytest.mark.long
def test_old_tokens_survive_the_upgrade_unless_their_history_was_abandoned(cluster, previous):
    (node,) = cluster(1, binary=previous)
    shared = read(node, None, 0)[0]["token"]
    write(node, "a", 10)
    node.stop()
    copy = shutil.copytree(node.data, cluster.directory / "copy", ignore=shutil.ignore_patterns("*.sock"))
    node.start()
    write(node, "b", 50)
    latest = read(node, shared, 60)[1][-1]["token"]

    for round_number in range(2):
        node.restart(binary=cluster.binary)
        write(node, "cd"[round_number], 5)
        first, changes = read(node, latest, 5)
        assert first["event"] == "position" and [event["key"] for event in changes] == [f"c{number:03}" for number in range(5)]

    node.stop()
    shutil.rmtree(node.data)
    shutil.move(copy, node.data)
    node.start()
    write(node, "e", 80)
    assert read(node, latest, 0)[0]["event"] == "list_anew"
    assert len({event["key"] for event in read(node, shared, 90)[1]}) == 90
