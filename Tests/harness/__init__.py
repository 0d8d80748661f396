"""Starts real nodes for the integration tests and the benchmarks. docs/internals/testing.md describes how to use it.

Tests get a `Launcher` from the `cluster` fixture (plugin.py). Other programs use it as a context manager:

    with Launcher() as cluster:
        nodes = cluster(3, partitions=64)
        assert nodes[0].client()("SET", "key", "value") == "OK"

- Send Redis commands: `node.client()`. An error reply is returned as a value; test for it with
  `harness.resp.is_error`.
- Use the other interfaces: `node.gyre("status")`, `node.json("usage")`, `node.http("GET", path)`,
  `node.metric(name)`
- Cause a fault: `node.stop()`, `node.kill()`, `node.restart(binary=…)`, `with node.paused():`
- Make a node sick: `faults = Faults(cluster)`, `cluster(5, env=faults.env)`, `with faults.slow_disk(node):`
- Give a node its own file system: `harness.mounts.Mounts(cluster)`
- Change the cluster: `nodes.add(zone="b")`, `nodes.start()`, `nodes.wait_until_healthy()`
- Test TLS and users: `cluster(3, certificates=True)`, `node.require_login()`, `node.client("ops")`
- Start other servers: `cluster(…)` again, `cluster.redis()`, `cluster.spawn(…)`, `cluster.port()`
- Wait for a condition: `harness.wait.until(condition, "what it waits for")`
- Share nodes between the tests of a file: `module_cluster`, in a fixture with module scope

A test fails if a process crashes or exits with an error, unless the test expects this with `node.wait_for_exit()`
or `pytest.raises(harness.process.StartupError)`. The report of a failed test shows the end of each log. The
complete logs are saved in `.build/test-logs/nodes`, or in `NODE_LOGS_DIR` if that is set.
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
