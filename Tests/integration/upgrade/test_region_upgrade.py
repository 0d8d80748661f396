"""Upgrades two linked regions of the previous release, one after the other, and rolls them back."""

import pytest
from harness import served, until
from harness.formats import CURRENT_FORMAT, PREVIOUS_FORMAT, disk_format
from harness.regions import Leaderboard, Network
from stores import change_large_values, check_every_type, check_large_values, write_every_type

pytestmark = pytest.mark.long


def disk_formats(nodes):
    return {disk_format(node.data) for node in nodes}


def test_region_with_a_node_down_exchanges_writes_during_the_upgrade(cluster, previous):
    (eu,) = cluster(1, prefix="eu", region="eu", partitions=8, binary=previous)
    us = cluster(3, prefix="us", region="us", partitions=8, binary=previous)
    eu.gyre("region", "add", "us", us[0].address)
    eu.gyre("region", "wait")

    # While one region runs the previous release, the other does not adopt the current format, even without `hold-format`.
    for node in us:
        node.restart(binary=cluster.binary)
    us.wait_until_healthy()
    write_every_type(us[0].client())
    change_large_values(us[0].client(), range(5))
    us[0].gyre("region", "wait")
    check_every_type(eu.client())
    check_large_values(eu.client(), 5)
    assert disk_formats(us) == {PREVIOUS_FORMAT}

    us[2].kill()
    eu.restart(binary=cluster.binary)
    assert served(lambda: eu.client()("INCR", "visits")) == 1
    change_large_values(eu.client(), range(5, 10))
    until(lambda: us[0].client()("GET", "visits") == "1", "the write has arrived")

    us.start()
    until(lambda: disk_formats([eu, *us]) == {CURRENT_FORMAT}, "both regions have the current format")
    eu.gyre("region", "wait")
    check_large_values(us[2].client(), 10)


def test_regions_that_write_the_same_sorted_set_lose_nothing_during_an_upgrade_and_a_rollback(cluster, previous):
    eu, us = Network(cluster).linked_regions(binary=previous)
    board = Leaderboard("board", [eu, us], 5_000)

    def restart_regions(**options):
        for nodes in us, eu:
            for node in nodes:
                node.restart(**options)
                nodes.wait_until_healthy()
                board.wait_for_commands(40)
        assert disk_formats(eu + us) == {PREVIOUS_FORMAT}

    with board.writing():
        board.wait_for_commands(80)
        restart_regions(binary=cluster.binary, hold_format="on")
        restart_regions(binary=previous, hold_format=None)
        restart_regions(binary=cluster.binary, hold_format="on")
        for nodes in us, eu:
            nodes[0].gyre("settings", "set", "hold-format=off")
        until(lambda: disk_formats(eu + us) == {CURRENT_FORMAT}, "all directories have the current format")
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
