"""Status, reads, exports and `gyre can-stop` take into account what each replica lacks."""

import json

import pytest
from harness import until
from harness.mounts import Mounts
from store_damage import (
    assert_served,
    corrupt_large_values,
    files_of,
    fill_disk,
    flip_bit,
    in_batches,
    large_values,
    members,
    object_blocks,
    problem,
    small_values,
    store,
    wait_until_connected,
    wrong_replies,
)

VALUES = small_values(400)
# A read repairs its key, so each test has its own Redis database.
READ, LISTED, EXPORTED = range(3)


def client_of(node, database):
    client = node.client()
    assert client("SELECT", database) == "OK"
    return client


def start_with_backlog(cluster, databases, absent=2):
    """Returns five nodes, of which the last ones have just returned and missed all writes. Hints are delivered very slowly."""
    nodes = cluster(5, strict_redis="off")
    nodes[0].gyre("settings", "set", "pace=1%")
    for node in nodes[-absent:]:
        node.stop()
        node.configure(pace="1%")
    until(lambda: all([row["state"] for row in members(node).values()].count("down") == absent for node in nodes.running), "they are down")
    for database in databases:
        assert set(in_batches(client_of(nodes[0], database), [("SET", *pair) for pair in VALUES.items()])) == {"OK"}
    nodes.start(wait=False)
    wait_until_connected(nodes)
    return nodes


def hints(nodes):
    return sum(row["hints_pending"] for row in members(nodes[0]).values())


@pytest.fixture(scope="module")
def shared_nodes(module_cluster):
    return start_with_backlog(module_cluster, [READ, LISTED, EXPORTED])


@pytest.fixture
def behind(shared_nodes):
    yield shared_nodes
    assert hints(shared_nodes) > len(VALUES), "the backlog has not lasted as long as the test"


def test_reads_find_the_keys_that_two_owners_have_missed(behind):
    pairs = list(VALUES.items())
    for place, node in enumerate([behind[4], behind[0]]):
        assert wrong_replies(client_of(node, READ), dict(pairs[place::2])) == {}, node.name


def test_listings_and_counts_include_the_keys_that_two_owners_have_missed(behind):
    for node in behind:
        client = client_of(node, LISTED)
        assert (len(set(client("KEYS", "*"))), client("DBSIZE")) == (len(VALUES), len(VALUES)), node.name


def test_an_export_includes_the_keys_that_two_owners_have_missed(behind):
    export = behind[4].gyre("export", "-", "--format=jsonl", f"--bucket=redis:{EXPORTED}")
    assert len({json.loads(line)["key"] for line in export.stdout.splitlines()}) == len(VALUES)


def test_the_only_current_owner_cannot_stop(behind):
    answer = behind[0].json("can-stop", "n1", code=1)
    assert answer["blockers"] == [{"name": name, "cause": "catching up"} for name in ("n4", "n5")]


def test_the_cluster_is_healthy_only_after_the_backlog_is_delivered(cluster):
    nodes = start_with_backlog(cluster, [READ])
    for node in nodes:
        assert "is catching up on writes that it missed" in node.gyre("status", "--check", code=1).stdout
    until(lambda: [node.metric("gyre_catching_up") for node in nodes] == [0, 0, 0, 1, 1], "the metric shows which nodes catch up")

    nodes[0].gyre("settings", "set", "pace=1000%")
    nodes.wait_until_healthy()
    assert hints(nodes) == 0
    nodes[0].gyre("can-stop", "n1")
    until(lambda: not any(node.metric("gyre_catching_up") for node in nodes), "the metric shows that no node catches up")


@pytest.mark.long
def test_an_export_waits_for_the_keys_that_exist_only_in_hints(cluster):
    nodes = start_with_backlog(cluster, [EXPORTED], absent=3)
    file = cluster.directory / "export.jsonl"
    export = cluster.spawn(cluster.binary, "export", file, f"--bucket=redis:{EXPORTED}", f"--node={nodes[0].address}", "--timeout=20s")
    until(lambda: not export.is_running or "waiting: all owners of" in export.log(), "the export waits, or has ended")
    nodes[0].gyre("settings", "set", "pace=1000%")
    assert export.wait_for_exit() == 0
    assert len({json.loads(line)["key"] for line in file.read_text().splitlines()}) == len(VALUES)


@pytest.mark.parametrize("names", [["n1"], ["n1", "n3"]], ids="+".join)
def test_a_node_can_stop_only_when_the_others_have_recovered_their_value_files(cluster, names):
    nodes = cluster(3)
    values = store(nodes, large_values(300))
    for node in nodes:
        if node.name in names:
            node.stop()
            for file in files_of(node, "values"):
                file.unlink()
    nodes.start(wait=False)
    until(lambda: nodes[1].gyre("can-stop", "n2", code=None).code == 0, "n2 can stop")
    nodes[1].kill()
    assert_served(nodes.running, values)


def test_status_names_the_node_that_is_down_instead_of_giving_up_its_copies(cluster):
    nodes = cluster(3)
    values = store(nodes, large_values(5))
    nodes[2].stop()
    for node in nodes.running:
        corrupt_large_values(node, values)
        node.restart()
    wait_until_connected(nodes)
    assert len(wrong_replies(nodes[0].client(), values)) == len(values)
    report = problem(nodes[0], r"(?s).*n1 has lost 5 keys \([^)]*\), and (?!is fetching).*")[0]
    assert "--accept-loss" not in report
    assert "cannot recover the data while n3 does not respond" in report
    # All users share the cached status of the HTTP listener, so it names no keys.
    assert all(key in report for key in values)
    shared = until(lambda: "n1 has lost 5 keys" in (text := nodes[0].http("GET", "/v1/status").text) and text, "HTTP reports the loss")
    assert not any(key in shared for key in values)
    nodes.start()
    assert_served(nodes, values)


def test_status_does_not_advise_giving_up_data_because_of_a_full_disk(cluster):
    mounts = Mounts(cluster)
    nodes = cluster(3, start=False)
    first = nodes[0]
    mounts.mount(first.data, "--types=tmpfs", "--options=size=130m", "gyre-test")
    first.configure(wrapper=mounts.wrapper)
    disk = mounts.path(first.data)
    nodes.start()
    values = store(nodes, small_values(300))
    first.stop()
    table, offset, keys = list(object_blocks(first, disk))[2]
    flip_bit(table, offset + 20)
    filler = fill_disk(disk, 4 << 20)
    first.start()
    wait_until_connected(nodes)
    nodes[1].gyre("get", min(keys), "--bucket=redis", "--r=all", code=None)
    until(lambda: "salvaged damaged tables" in first.log(), "n1 has salvaged the table")
    wait_until_connected(nodes)

    def has_healed_or_stalled():
        report = "\n".join(nodes[1].json("status")["problems"])
        assert "--accept-loss" not in report
        return "the disk of n1 is full: free up space" in report or not ("has lost" in report or "searching" in report)

    until(has_healed_or_stalled, "n1 has healed, or status names the full disk")
    filler.unlink()
    until(lambda: nodes[1].is_healthy(3), "the cluster is healthy")
    nodes[1].stop()
    assert_served(nodes.running, values)
