"""Upgrades two linked regions, one after the other. GYRE_OLD_BINARY is the earlier version."""

import pytest
from harness import served, until
from stores import BALLOTS_FORMAT, DISK_FORMAT, ballots, change_large_values, check_large_values, disk_format, wait_for_ballots


def upgrade(nodes, binary):
    for node in nodes:
        node.restart(binary=binary)


@pytest.mark.long
def test_region_with_a_node_down_adopts_the_format_of_the_records_that_it_receives(cluster, old):
    eu = cluster(1, prefix="eu", region="eu", partitions=8, binary=old)
    us = cluster(3, prefix="us", region="us", partitions=8, binary=old)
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
    assert max(disk_format(node.data) for node in us) < DISK_FORMAT

    us[2].kill()
    until(lambda: "down" in [member["state"] for member in us[0].json("status", code=None)["nodes"]], "us3 is down")
    upgrade(eu, cluster.binary)
    wait_for_ballots(eu[0])
    assert eu[0].client()("INCR", "count") == 2
    until(lambda: us[0].client()("GET", "count") == "2", "the record with a ballot has arrived")
    until(lambda: {disk_format(node.data) for node in us.running} == {BALLOTS_FORMAT}, "the directories have the format of ballots")
    until(lambda: disk_format(eu[0].data) == DISK_FORMAT, "the complete region has the newest format")
    change_large_values(eu[0].client(), range(5, 10))
    until(lambda: {disk_format(node.data) for node in us.running} == {DISK_FORMAT}, "the directories have the format of string journals")

    us.start()
    wait_for_ballots(us[0])
    assert us[0].client()("INCR", "count") == 3
    until(lambda: eu[0].client()("GET", "count") == "3", "the first region has the increments of both")
    assert [len(owner) for owner in ballots(eu[0], "count")] == [2]
    eu[0].gyre("region", "wait")
    check_large_values(us[2].client(), 10)
