"""Runs `gyre import` and `gyre export`, in the foreground or in the background."""

import contextlib
import os
import signal

from harness import until


class Commands:
    def __init__(self, launcher, node):
        self._launcher = launcher
        self._node = node

    def __call__(self, *words, code=0, input=b""):
        """Returns the output of the command, or its document if it has `--json`."""
        result = self._node.gyre(*words, code=code, input=os.fsdecode(input))
        return result.json() if "--json" in words else result.output

    @contextlib.contextmanager
    def running(self, *words, code=0):
        """Runs a command in the background. After the block, it must exit with `code`."""
        process = self._launcher.spawn(self._node.binary, *words, "--timeout=20s", f"--node={self._node.address}")
        yield process
        assert (actual := process.wait_for_exit(120)) == code, f"expected exit code {code}, not {actual}:\n{process.log()[-1000:]}"

    @contextlib.contextmanager
    def following(self, *words, code=0):
        """Runs `gyre import --follow`, and interrupts it after the block."""
        with self.running("import", "--follow", *words, code=code) as process:
            until(lambda: "following" in process.log() or not process.is_running, "the import follows its source")
            assert process.is_running, process.log()
            yield process
            if process.is_running:
                process.send_signal(signal.SIGINT)


def wait_for_output(process, text):
    """Waits until the process prints `text`. What it has printed before does not count."""
    start = len(process.log())
    until(lambda: text in process.log()[start:] or not process.is_running, f"the command prints '{text}'")
    assert text in process.log()[start:], process.log()[-1000:]
