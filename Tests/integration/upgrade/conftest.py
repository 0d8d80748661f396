"""The programs of earlier releases, which Tests/long/rolling-upgrade builds."""

import os

import pytest


def program(variable):
    if not os.environ.get(variable):
        pytest.skip(f"needs {variable}; run by Tests/long/rolling-upgrade")
    return os.path.abspath(os.environ[variable])


@pytest.fixture
def previous():
    """The path of the previous release, with which the current program works in one cluster."""
    return program("GYRE_PREVIOUS_BINARY")


@pytest.fixture
def unsupported():
    """The path of a release before the previous one, which the current program refuses."""
    return program("GYRE_UNSUPPORTED_BINARY")
