"""What a sorted set costs a link of 100 ms, if one or two regions change it 20 times a second."""

import statistics
import time

from support.rig import Launcher, Leaderboard, Network, until
from support.workload import Report, Setup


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
                bytes_per_command = (board.sent_bytes() - bytes_before) / board.command_count
                board.check_scores()
                figures = size, writer_count, bytes_per_command, statistics.median(board.lags) * 1e3, max(board.lags) * 1e3
                table.append([f"{figure:,.0f}" for figure in figures] + [f"{len(board.failures)} of {board.command_count:,}"])
    return Report(table)
