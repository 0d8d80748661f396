"""The pytest fixtures. Tests/pytest.ini loads this module."""

import os
import re
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest

from .cli import ROOT
from .cluster import Launcher

_active: list[Launcher] = []


def _launcher() -> Iterator[Launcher]:
    launcher = Launcher()
    _active.append(launcher)
    yield launcher
    _active.remove(launcher)
    launcher.close()


@pytest.fixture
def cluster() -> Iterator[Launcher]:
    """Starts clusters that last for one test: `nodes = cluster(3, partitions=64)`."""
    yield from _launcher()


@pytest.fixture(scope="module")
def module_cluster() -> Iterator[Launcher]:
    """Like `cluster`, for module-scoped fixtures whose nodes are shared by the tests of a file."""
    yield from _launcher()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Fails a test during which a process crashed, and attaches the logs to the report of a failed test."""
    report = yield
    if crashes := "; ".join(crash for launcher in _active for crash in launcher.take_crashes()):
        if report.failed:
            report.sections.append(("crashes", crashes))
        else:
            report.outcome = "failed"
            report.longrepr = crashes
    if report.failed and _active:
        logs = Path(os.environ.get("NODE_LOGS_DIR") or ROOT / ".build/test-logs/nodes")
        destination = logs / re.sub(r"[^\w.-]+", "-", f"{item.path.stem}.{item.name}")[:200]
        for launcher in _active:
            launcher.save_logs(destination / launcher.directory.name)
            report.sections += [(f"end of {name}", tail) for name, tail in launcher.log_tails().items()]
        report.sections.append(("complete logs", str(destination)))
    return report
