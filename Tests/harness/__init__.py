"""Starts real nodes for the integration tests and the benchmarks. docs/internals/testing.md describes how to use it.

Tests get a `Launcher` from the `cluster` fixture (plugin.py). Other programs use it as a context manager:

    with Launcher() as cluster:
        nodes = cluster(3, partitions=64)
        assert nodes[0].client()("SET", "key", "value") == "OK"
"""

from .cli import Result, default_binary, gyre
from .cluster import Cluster, Launcher
from .node import SECRET, Node, Response
from .process import Process, StartupError
from .redis_server import RedisServer
from .resp import Client, Error, encoded, is_error
from .tls import Certificates
from .wait import served, together, until

__all__ = [
    "SECRET",
    "Certificates",
    "Client",
    "Cluster",
    "Error",
    "Launcher",
    "Node",
    "Process",
    "RedisServer",
    "Response",
    "Result",
    "StartupError",
    "default_binary",
    "encoded",
    "gyre",
    "is_error",
    "served",
    "together",
    "until",
]
