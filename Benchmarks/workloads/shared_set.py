"""What a sorted set costs a link of 100 ms, if one or two regions change it 20 times a second, and during a rewrite."""

import statistics
import time

from support.rig import Launcher, Leaderboard, Network, until
from support.workload import Report, Setup

# Runs with fewer keys omit the rewrite, which takes minutes.
REWRITTEN_SIZE = 100_000


def measure(setup: Setup) -> Report:
    table = [["Members", "Writing regions", "Link bytes per command", "Median lag (ms)", "Longest lag (ms)", "Failed commands"]]
    with Launcher(setup.gyre) as launcher:
        regions = Network(launcher).linked_regions()
        for size in sorted({100, 1_000, setup.keys}):
            for writer_count in 1, 2:
                board = Leaderboard(f"board:{size}:{writer_count}", regions, size)
                bytes_before = board.sent_bytes()
                with board.writing(writer_count, measures_lag=True):
                    time.sleep(setup.seconds)
                    # The lag is sampled once a second, so a short round may have no sample yet.
                    until(board.lags.copy, "the lag has been sampled")
                table.append([f"{size:,}", str(writer_count), *results(board, bytes_before)])
        if setup.keys >= REWRITTEN_SIZE:
            board = Leaderboard("board:rewritten", regions, REWRITTEN_SIZE)
            bytes_before = board.sent_bytes()
            board.write_until_rewritten(measures_lag=True)
            table.append([f"{REWRITTEN_SIZE:,}, with a rewrite", "2", *results(board, bytes_before)])
    return Report(table)


def results(board: Leaderboard, bytes_before: int) -> list[str]:
    bytes_per_command = (board.sent_bytes() - bytes_before) / board.command_count
    board.check_scores()
    figures = bytes_per_command, statistics.median(board.lags) * 1e3, max(board.lags) * 1e3
    return [f"{figure:,.0f}" for figure in figures] + [f"{len(board.failures)} of {board.command_count:,}"]
