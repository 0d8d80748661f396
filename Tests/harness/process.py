"""A server process that writes to a log file, ends with the test process, and records its crashes."""

import contextlib
import os
import re
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .cli import environment
from .wait import until

DIE_WITH_PARENT = ["setpriv", "--pdeathsig=KILL"]
# The parent-death signal is sent when the parent *thread* ends, so one long-lived thread starts all processes.
_spawner = ThreadPoolExecutor(1, thread_name_prefix="spawner")


class StartupError(Exception):
    """The process exited before it was ready. A test that expects this catches it with `pytest.raises`."""

    def __init__(self, name: str, code: int, output: str) -> None:
        super().__init__(f"{name} {describe_exit(code)} before it was ready:\n{output[-2000:]}")
        self.code = code
        self.output = output


def describe_exit(code: int) -> str:
    return f"was killed by {signal.Signals(-code).name}" if code < 0 else f"exited with code {code}"


class Process:
    """Subclasses provide `command`. Changes to `env`, `wrapper` and `pass_fds` take effect at the next start."""

    # Matches the line that the process prints when it accepts connections.
    ready_pattern = ""

    def __init__(self, name: str, log_path: Path) -> None:
        self.name = name
        self.log_path = log_path
        self.env: Mapping[str, object] = {}
        self.wrapper: Sequence[object] = ()
        self.pass_fds: Sequence[int] = ()
        self._child: subprocess.Popen[bytes] | None = None
        self._log_offset = 0
        self._exit_is_handled = False
        self._crashes: list[str] = []
        log_path.touch()

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name}>"

    def command(self) -> list[str]:
        raise NotImplementedError

    @property
    def process(self) -> subprocess.Popen[bytes]:
        assert self._child, f"{self.name} has not been started"
        return self._child

    @property
    def pid(self) -> int:
        return self.process.pid

    @property
    def processor_seconds(self) -> float:
        fields = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    @property
    def is_running(self) -> bool:
        return self._child is not None and self._child.poll() is None

    def log(self, *, since_start: bool = False) -> str:
        """The standard output and standard error of all runs, or of the latest one."""
        with self.log_path.open("rb") as file:
            file.seek(self._log_offset if since_start else 0)
            return file.read().decode(errors="replace")

    def memory_bytes(self, field: str = "VmRSS") -> int:
        """A figure of /proc/PID/status. VmHWM is the peak resident size."""
        return int(Path(f"/proc/{self.pid}/status").read_text().split(f"{field}:")[1].split()[0]) * 1024

    def launch(self) -> None:
        """Starts the process without waiting until it is ready."""
        assert not self.is_running, f"{self.name} is already running"
        self._record_crash()
        # A wrapper that forks or changes the user loses the parent-death signal, so it is set again after the wrapper.
        wrapper = [*DIE_WITH_PARENT, *map(str, self.wrapper)] if self.wrapper else []
        command = [*wrapper, *DIE_WITH_PARENT, *self.command()]
        with self.log_path.open("ab") as log:
            self._log_offset = log.tell()
            self._child = _spawner.submit(
                lambda: subprocess.Popen(
                    command,
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    env=environment(self.env),
                    pass_fds=self.pass_fds,
                    process_group=0,
                )
            ).result()
        self._exit_is_handled = False

    def wait_until_ready(self, seconds: float = 120) -> None:
        def is_ready() -> bool:
            code = self.process.poll()
            output = self.log(since_start=True)
            if re.search(self.ready_pattern, output, re.MULTILINE):
                return True
            if code is not None:
                # Refusing to start is an orderly exit. Death by a signal is a crash even if the test catches the error.
                self._exit_is_handled = code >= 0
                raise StartupError(self.name, code, output)
            return False

        until(is_ready, f"{self.name} is ready", seconds, interval=0.005)

    def start(self) -> None:
        self.launch()
        self.wait_until_ready()

    def send_signal(self, number: int) -> None:
        """Signals the process and its wrapper. Use `stop` for a signal that ends the process."""
        os.killpg(self.pid, number)

    def stop(self, how: int = signal.SIGTERM, seconds: float = 120) -> int | None:
        """Sends the signal and returns the exit code. Does nothing if the process is not running."""
        if not self.is_running:
            return None
        self._exit_is_handled = True
        with contextlib.suppress(ProcessLookupError):
            self.send_signal(how)
            self.send_signal(signal.SIGCONT)
        code = self.process.wait(seconds)
        if code not in (0, -how):
            self._crashes.append(f"{self.name} {describe_exit(code)} while it was being stopped")
        return code

    def kill(self) -> None:
        self.stop(signal.SIGKILL)

    def restart(self, how: int = signal.SIGTERM) -> None:
        self.stop(how)
        self.start()

    def wait_for_exit(self, seconds: float = 60) -> int:
        """Returns the exit code of a process that the test expects to end by itself. That exit does not count as a crash."""
        code = self.process.wait(seconds)
        self._exit_is_handled = True
        return code

    def pause(self) -> None:
        self.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        if self.is_running:
            self.send_signal(signal.SIGCONT)

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        self.pause()
        try:
            yield
        finally:
            self.resume()

    def take_crashes(self) -> list[str]:
        """Describes the unexpected exits since the last call. Exit code 0, as after `gyre leave`, is not a crash."""
        self._record_crash()
        crashes = self._crashes
        self._crashes = []
        return crashes

    def _record_crash(self) -> None:
        if self._child and not self._exit_is_handled and (code := self._child.poll()):
            self._exit_is_handled = True
            self._crashes.append(f"{self.name} {describe_exit(code)}")


class Program(Process):
    """Any other long-running program that a test needs, such as a proxy or a worker."""

    def __init__(self, name: str, log_path: Path, words: Sequence[object], ready_pattern: str) -> None:
        super().__init__(name, log_path)
        self.words = words
        self.ready_pattern = ready_pattern

    def command(self) -> list[str]:
        return [str(word) for word in self.words]
