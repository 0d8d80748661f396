"""Two regions, 100 ms apart, that write the same large sorted set."""

import time

import pytest
from harness.regions import Leaderboard, Network, wait_for_regions
from harness.wait import until

LINK_BYTES_PER_COMMAND_MAX = 2_000
# The setting --memory, and what a node may use beyond it.
MEMORY_BYTES_MAX = (256 + 128) << 20


def check_memory(nodes):
    peak = max(node.memory_bytes("VmHWM") for node in nodes)
    print(f"  {peak >> 20} MiB at most")
    assert peak < MEMORY_BYTES_MAX


def check_deletion(board):
    eu, us = board.regions
    assert us[1].client()("DEL", board.key) == 1
    wait_for_regions(us[0])
    for node in eu + us:
        assert node.client()("EXISTS", board.key) == 0
        assert node.client()("KEYS", "*") == []


@pytest.mark.parametrize(("size", "seconds"), [(5_000, 3), pytest.param(100_000, 30, marks=pytest.mark.long)], ids=["small", "large"])
def test_the_cost_of_a_command_does_not_depend_on_the_size_of_the_set(cluster, size, seconds):
    eu, us = Network(cluster).linked_regions()
    board = Leaderboard("board", [eu, us], size)
    bytes_before = board.sent_bytes()
    with board.writing():
        board.wait_for_commands(2 * board.COMMANDS_PER_SECOND * seconds)
    bytes_per_command = (board.sent_bytes() - bytes_before) / board.command_count
    print(f"  {board.command_count} commands, {bytes_per_command:.0f} bytes each")
    assert board.failures == []
    assert 0 < bytes_per_command <= LINK_BYTES_PER_COMMAND_MAX
    board.check_scores()
    check_deletion(board)
    check_memory(eu + us)


def remove_a_concurrent_score(network, eu, us, score):
    """One region sets and increments a score, while the other sets it to `score` and removes it."""
    Leaderboard("board", [eu, us], 5_000)
    with network.cut():
        assert eu[0].client()("ZADD", "board", 300, "ada") == 1
        # Closer writes can have their timestamps in either order.
        time.sleep(1.1)
        assert us[0].client()("ZADD", "board", score, "ada") == 1
        time.sleep(1.1)
        assert eu[1].client()("ZINCRBY", "board", 5, "ada") == "305"
        assert us[1].client()("ZREM", "board", "ada") == 1
    wait_for_regions(eu[0])


def test_a_removal_does_not_affect_a_score_that_it_has_not_seen(cluster):
    network = Network(cluster)
    eu, us = network.linked_regions(5)
    remove_a_concurrent_score(network, eu, us, 100)
    assert [node.client()("ZSCORE", "board", "ada") for node in eu + us] == ["305"] * 10


@pytest.mark.long
def test_a_comparison_settles_a_fractional_score_that_was_removed_during_an_increment(cluster):
    network = Network(cluster)
    eu, us = network.linked_regions(anti_entropy="20s")
    remove_a_concurrent_score(network, eu, us, "1.5")

    def scores():
        return {node.client()("ZSCORE", "board", "ada") for node in eu + us}

    print(f"  before the comparison: {scores()}")
    until(lambda: scores() in ({None}, {"305"}), "the regions agree", 120, interval=1)


@pytest.mark.long
def test_the_average_cost_includes_the_rewrites_of_the_journal(cluster):
    eu, us = Network(cluster).linked_regions()
    board = Leaderboard("board", [eu, us], 100_000)
    bytes_before = board.sent_bytes()
    board.write_until_rewritten()
    bytes_per_command = (board.sent_bytes() - bytes_before) / board.command_count
    print(f"  {board.command_count} commands, {bytes_per_command:.0f} bytes each")
    assert board.failures == []
    assert bytes_per_command <= LINK_BYTES_PER_COMMAND_MAX
    board.check_scores()
    check_memory(eu + us)


@pytest.mark.long
@pytest.mark.parametrize("strict_redis", ["off", "on"])
def test_five_nodes_per_region_lose_no_acknowledged_change_when_an_owner_is_killed(cluster, strict_redis):
    eu, us = Network(cluster).linked_regions(5, strict_redis=strict_redis)
    board = Leaderboard("board", [eu, us], 100_000)
    with board.writing():
        board.wait_for_commands(200)
        assert board.failures == []
        for nodes in eu, us:
            first_owner = nodes[0].json("ring", "--bucket=redis", board.key)["owners"][0]["name"]
            next(node for node in nodes if node.name == first_owner).kill()
            board.wait_for_commands(200)
            nodes.start()
        failure_count = len(board.failures)
        board.wait_for_commands(200)
    print(f"  {failure_count} of {board.command_count} commands failed: {board.failures[:5]}")
    assert len(board.failures) == failure_count < board.command_count / 10
    board.check_scores()
    check_deletion(board)
    check_memory(eu + us)
