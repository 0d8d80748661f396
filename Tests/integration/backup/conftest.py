"""The fixtures of the tests that need an S3 store."""

import pytest
from garage import Garage, garage_binary


@pytest.fixture(scope="module")
def garage(tmp_path_factory):
    if not garage_binary():
        pytest.skip("Garage is not installed; `Tests/run pytest-backup` installs it")
    with Garage(tmp_path_factory.mktemp("garage")) as server:
        yield server


@pytest.fixture
def bucket(garage):
    return garage.create_bucket()
