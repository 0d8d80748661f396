"""Runs a command, and writes the CPU seconds of all its processes to a file:  cpu_seconds.py FILE COMMAND...

The shell's `time` would miss the nodes of cluster/up, which outlive their parent. This process adopts them.
"""

import ctypes
import os
import signal
import sys
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36


def main(report: Path, command: list[str]) -> int:
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1)) != 0:
        raise OSError(ctypes.get_errno(), "cannot become a subreaper")
    # The command receives these signals too. Stay until it has cleaned up, because Tests/run waits for this process.
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: None)
    # Python ignores these two signals, and the command would inherit that.
    child = os.posix_spawn(command[0], command, os.environ, setsigdef=[signal.SIGPIPE, signal.SIGXFSZ])
    while True:
        pid, status = os.wait()
        if pid == child:
            break
    times = os.times()
    report.write_text(f"{times.children_user + times.children_system:.0f}\n")
    code = os.waitstatus_to_exitcode(status)
    return code if code >= 0 else 128 - code


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), sys.argv[2:]))
