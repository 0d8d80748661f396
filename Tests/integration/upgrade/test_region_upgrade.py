"""Upgrades two linked regions, one after the other. GYRE_OLD_BINARY is the earlier version."""

import pytest
from harness import served, until
from harness.regions import Leaderboard, Network
from stores import (
    BALLOTS_FORMAT,
    DISK_FORMAT,
    LARGE_VALUES_FORMAT,
    ballots,
    change_large_values,
    check_large_values,
    disk_format,
    wait_for_ballots,
)


def upgrade(nodes, binary):
    for node in nodes:
        node.restart(binary=binary)


def disk_formats(nodes):
    return {disk_format(node.data) for node in nodes if node.is_running}


@pytest.mark.long
def test_region_with_a_node_down_adopts_the_format_of_the_records_that_it_receives(cluster, old):
    eu = cluster(1, prefix="eu", region="eu", partitions=8, binary=old)
    us = cluster(3, prefix="us", region="us", partitions=8, binary=old)
    if eu[0].json("status")["format"]["read_by_all"] >= DISK_FORMAT:
        pytest.skip("the upgrade does not change the format on disk")
    eu[0].gyre("region", "add", "us", us[0].address)
    eu[0].gyre("region", "wait")

    old_has_ballots = eu[0].json("status")["format"]["read_by_all"] >= BALLOTS_FORMAT

    # While one region runs the old program, neither writes a newer format.
    upgrade(us, cluster.binary)
    us.wait_until_healthy()
    assert served(lambda: us[0].client()("INCR", "count")) == 1
    until(lambda: eu[0].client()("GET", "count") == "1", "the old program has the write")
    assert old_has_ballots or ballots(us[0], "count") == [[], [], []]
    change_large_values(us[0].client(), range(5))
    us[0].gyre("region", "wait")
    check_large_values(eu[0].client(), 5)
    old_disk_format = max(disk_format(node.data) for node in us)
    assert old_disk_format < DISK_FORMAT

    us[2].kill()
    until(lambda: "down" in [member["state"] for member in us[0].json("status", code=None)["nodes"]], "us3 is down")
    upgrade(eu, cluster.binary)
    wait_for_ballots(eu[0])
    assert eu[0].client()("INCR", "count") == 2
    until(lambda: us[0].client()("GET", "count") == "2", "the record with a ballot has arrived")
    until(lambda: disk_formats(us) == {max(old_disk_format, BALLOTS_FORMAT)}, "the directories have the format of ballots")
    until(lambda: disk_format(eu[0].data) == DISK_FORMAT, "the complete region has the newest format")
    change_large_values(eu[0].client(), range(5, 10))
    until(lambda: disk_formats(us) == {max(old_disk_format, LARGE_VALUES_FORMAT)}, "the directories have the format of string journals")

    us.start()
    until(lambda: disk_formats(us) == {DISK_FORMAT}, "the second region has the newest format")
    wait_for_ballots(us[0])
    assert us[0].client()("INCR", "count") == 3
    until(lambda: eu[0].client()("GET", "count") == "3", "the first region has the increments of both")
    assert [len(owner) for owner in ballots(eu[0], "count")] == [2]
    eu[0].gyre("region", "wait")
    check_large_values(us[2].client(), 10)


@pytest.mark.long
def test_regions_that_write_the_same_sorted_set_lose_nothing_during_an_upgrade(cluster, old):
    eu, us = Network(cluster).linked_regions(binary=old)
    old_format = eu[0].json("status")["format"]["read_by_all"]
    board = Leaderboard("board", [eu, us], 5_000)

    def move(nodes, node, binary):
        node.restart(binary=binary)
        nodes.wait_until_healthy()
        board.wait_for_commands(40)

    with board.writing():
        board.wait_for_commands(80)
        for node in us:
            move(us, node, cluster.binary)
        move(us, us[0], old)
        for node in eu:
            move(eu, node, cluster.binary)
        assert old_format >= DISK_FORMAT or max(disk_formats(eu + us)) < DISK_FORMAT
        move(us, us[0], cluster.binary)
        until(lambda: disk_formats(eu + us) == {DISK_FORMAT}, "all directories have the newest format")
        board.wait_for_commands(200)
    print(f"  {len(board.failures)} of {board.command_count} commands failed: {board.failures[:5]}")
    board.check_scores()

    # The limit allows for a rewrite of each journal, after which the whole set is sent.
    bytes_before = board.sent_bytes()
    count_before = board.command_count
    board.failures.clear()
    with board.writing():
        board.wait_for_commands(600)
    bytes_per_command = (board.sent_bytes() - bytes_before) / (board.command_count - count_before)
    print(f"  {bytes_per_command:.0f} bytes per command after the upgrade")
    assert board.failures == []
    assert bytes_per_command < 4_000
    board.check_scores()
