"""What a sorted set costs a link of 100 ms, if one or two regions change it 20 times a second.

usage: shared_set.py GYRE [SECONDS]
"""

import statistics
import sys
import time

from rig import Launcher, Leaderboard, Network, Table, markdown


def shared_set_table(program: str, seconds: float = 15) -> Table:
    table = [["Members", "Writing regions", "Link bytes per command", "Median lag (ms)", "Longest lag (ms)", "Failed commands"]]
    with Launcher(program) as launcher:
        regions = Network(launcher).linked_regions()
        for size in 100, 1_000, 100_000:
            for writer_count in 1, 2:
                board = Leaderboard(f"board:{size}:{writer_count}", regions, size)
                bytes_before = board.sent_bytes()
                with board.writing(writer_count, measures_lag=True):
                    time.sleep(seconds)
                bytes_per_command = (board.sent_bytes() - bytes_before) / board.command_count
                board.check_scores()
                figures = size, writer_count, bytes_per_command, statistics.median(board.lags) * 1e3, max(board.lags) * 1e3
                table.append([f"{figure:,.0f}" for figure in figures] + [f"{len(board.failures)} of {board.command_count:,}"])
    return table


if __name__ == "__main__":
    print(markdown(shared_set_table(sys.argv[1], *map(float, sys.argv[2:]))))
