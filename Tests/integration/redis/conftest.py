"""Fixtures that the tests of one file share. Those tests must use different keys."""

import pytest


@pytest.fixture(scope="module")
def shared_nodes(module_cluster):
    """A file that needs another cluster overrides this fixture."""
    return module_cluster(3)


@pytest.fixture
def nodes(shared_nodes):
    """The shared cluster, with all nodes running even if an earlier test stopped one or failed."""
    if shared_nodes.running != shared_nodes:
        shared_nodes.start()
    return shared_nodes


@pytest.fixture(scope="module")
def redis_server(module_cluster):
    return module_cluster.redis()
