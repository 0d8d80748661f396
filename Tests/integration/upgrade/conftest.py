"""The fixture for tests that run an earlier version next to the current one."""

import os

import pytest
from harness import gyre


@pytest.fixture
def old():
    """The path of the earlier program, which is at least 0.10.0."""
    if not os.environ.get("GYRE_OLD_BINARY"):
        pytest.skip("needs GYRE_OLD_BINARY; run by Tests/long/50-rolling-upgrade")
    binary = os.path.abspath(os.environ["GYRE_OLD_BINARY"])
    major, minor = gyre("--version", binary=binary).stdout.split(".")[:2]
    if (int(major), int(minor)) < (0, 10):
        pytest.skip("needs 0.10.0 or later as GYRE_OLD_BINARY")
    return binary
