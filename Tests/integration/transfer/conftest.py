"""Fixtures of the import and export tests. REDIS_SERVER names the Redis or Valkey program, if it is not redis-server."""

import os
import shutil

import pytest
from commands import Commands
from keyspace import KeyspaceClient, SourceClient


@pytest.fixture(scope="module")
def shared_nodes(module_cluster):
    return module_cluster(3, partitions=64)


@pytest.fixture
def nodes(shared_nodes):
    """Three nodes whose Redis databases are empty. The tests of a file share them, and may leave some of them stopped."""
    if not all(node.is_running for node in shared_nodes):
        shared_nodes.start()
    assert shared_nodes[0].client()("FLUSHALL") == "OK"
    return shared_nodes


@pytest.fixture
def ours(nodes):
    """A client of the first node."""
    with KeyspaceClient(nodes[0].ports["resp"]) as client:
        yield client


@pytest.fixture
def gyre(cluster, nodes):
    """Runs commands against the first node."""
    return Commands(cluster, nodes[0])


@pytest.fixture
def redis_server(cluster):
    """Starts a Redis server and returns a client of it. The server loads the RDB file `loads`, and is ready when it logs `ready`."""

    def start(*options, loads=None, port=None, ready=None):
        defaults = "--repl-diskless-sync-delay", 0, "--sanitize-dump-payload", "yes"
        server = cluster.redis(*defaults, *options, binary=os.environ.get("REDIS_SERVER", "redis-server"), start=False)
        server.port = port or server.port
        server.ready_pattern = ready or server.ready_pattern
        if loads:
            shutil.copy(loads, server.data / "dump.rdb")
        server.start()
        return SourceClient(server)

    return start
