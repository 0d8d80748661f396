"""Strings that are stored as journals, in linked regions and in the change feed."""

import json
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import is_error, served, until

LENGTH = 40_000


class Text:
    """Changes a string by parts, and knows the value that it must have."""

    def __init__(self, key, node):
        self.key = key
        self.value = "." * LENGTH
        assert node.client()("SETRANGE", key, 0, self.value) == LENGTH

    def change(self, node, number):
        client = node.client()
        word = f"<{number}>".ljust(900, "x")
        offset = number * 997 % (LENGTH - len(word))
        assert client("SETRANGE", self.key, offset, word) == len(self.value)
        self.value = self.value[:offset] + word + self.value[offset + len(word) :] + "B"
        assert client("APPEND", self.key, "@") == len(self.value)
        assert client("SETBIT", self.key, 8 * len(self.value) - 2, 1) == 0


@pytest.fixture(scope="module")
def regions(module_cluster):
    """Two linked regions. The string `before` is older than the link."""
    eu = module_cluster(3, prefix="eu", region="eu", partitions=16)
    us = module_cluster(3, prefix="us", region="us", partitions=16)
    before = Text("before", eu[0])
    before.change(eu[1], 1)
    eu[0].gyre("region", "add", "us", us[0].address, "--home=none")
    return eu, us, before


def values(regions, key):
    """The distinct values on all nodes, once the regions have exchanged their writes. GETRANGE uses the cache, and GET does not."""
    eu, us, _ = regions
    for nodes in eu, us:
        nodes[0].gyre("region", "wait")
    return {node.client()(*command) for node in eu + us for command in (["GET", key], ["GETRANGE", key, 0, -1])}


@pytest.mark.parametrize("crashes", [False, pytest.param(True, marks=pytest.mark.long)])
def test_writes_of_one_region_reach_the_other_across_rewrites(regions, crashes):
    eu, us, text = regions
    assert values(regions, text.key) == {text.value}
    for number in range(60):
        text.change(eu[number % 3], number)
        if number == 30:
            assert values(regions, text.key) == {text.value}
        if number == 45 and crashes:
            us[1].kill()
    us.start()
    served(lambda: us[1].client()("STRLEN", text.key))
    assert eu[0].client()("EXPIREAT", text.key, 4_000_000_000) == 1
    assert values(regions, text.key) == {text.value}
    assert us[2].client()("EXPIRETIME", text.key) == 4_000_000_000


def test_regions_that_write_in_turn_lose_nothing(regions):
    eu, us, _ = regions
    text = Text("turns", eu[0])
    for number in range(4):
        assert values(regions, text.key) == {text.value}
        text.change((us, eu)[number % 2][number % 3], number)
    assert values(regions, text.key) == {text.value}


def test_regions_that_write_at_the_same_time_agree_on_one_value(regions):
    eu, us, _ = regions
    text = Text("both", eu[0])
    assert values(regions, text.key) == {text.value}

    def append(node):
        client = node.client()
        return [client("APPEND", text.key, f"{node.name}:{number};") for number in range(150)]

    with ThreadPoolExecutor() as pool:
        replies = [reply for replies in pool.map(append, (eu[0], us[1])) for reply in replies]
    assert not [reply for reply in replies if is_error(reply)]
    (value,) = values(regions, text.key)
    # Concurrent appends replace each other, but the result must be a value that one of them has written.
    words = value.removeprefix(text.value).split(";")
    assert words.pop() == "" and words[-1] in ("eu1:149", "us2:149") and len(value) in replies
    for name in "eu1:", "us2:":
        numbers = [int(word.removeprefix(name)) for word in words if word.startswith(name)]
        assert numbers == sorted(set(numbers))
    assert all(word.startswith(("eu1:", "us2:")) for word in words)
    text.value = value
    text.change(us[0], 1)
    assert values(regions, text.key) == {text.value}


def test_feeds_of_both_regions_show_the_whole_string(regions):
    eu, us, _ = regions
    for node in eu[1], us[2]:
        key = f"fed-{node.name}"
        with urllib.request.urlopen(f"{node.url}/v1/changes?bucket=redis&prefix={key}", timeout=30) as stream:
            events = (json.loads(line[5:]) for line in stream if line.startswith(b"data:"))
            assert next(events)["event"] == "position"
            text = Text(key, eu[0])
            for number in range(3):
                text.change(eu[number], number)
                until(lambda events=events, text=text: shown(next(events)) == [text.value], "the feed has the value", 30, 0)
            assert eu[0].client()("DEL", key) == 1
            until(lambda events=events: next(events)["event"] == "deleted", "the feed has the deletion", 30, 0)


def shown(event):
    assert event["event"] in ("changed", "position") and "left_out" not in event, event
    return [sibling["value"] for sibling in event.get("siblings", ())]
