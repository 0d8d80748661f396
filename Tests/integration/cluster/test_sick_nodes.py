"""One sick node of five causes no errors at the other nodes, and is reported. A cluster that is uniformly slow sheds no clients.

`Benchmarks/run tail-latency` measures the latencies under the same faults.
"""

import contextlib
import select
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from checked_load import CheckedLoad
from harness import encoded, until
from harness.faults import SLOW_SYNC_MILLISECONDS, Faults

COMMANDS_PER_SECOND = 120
# These two bounds are the guarantees under test.
NO_ERRORS_AFTER_SECONDS = 1
NAMED_WITHIN_SECONDS = 15
# A node would shed its clients 11 s after its peers began to find it slow.
FALSE_ALARM_SECONDS = 13

CAUSES = {"hung_disk": "stalled-disk", "slow_disk": "slow-disk", "slow_link": "slow-network", "pauses": "pauses"}
CI_CASE = ("hung_disk", "off")
CASES = [
    pytest.param(fault, strict, marks=() if (fault, strict) == CI_CASE else pytest.mark.long, id=f"{fault}-strict_{strict}")
    for strict in ("off", "on")
    for fault in CAUSES
]


@pytest.fixture
def faults(cluster):
    return Faults(cluster)


def is_ready(node):
    return node.http("GET", "/readyz").status == 200


def is_offered(node, sentinels):
    """For each of the `sentinels`, whether it would direct clients to `node`."""

    def offered_ports(sentinel):
        with sentinel.client() as client:
            return [int(fields[fields.index("port") + 1]) for fields in client("SENTINEL", "SENTINELS", "gyre")]

    return [node.ports["resp"] in offered_ports(sentinel) for sentinel in sentinels]


def reported_faults(node):
    """The series on which the alert GyreNodeDegraded is based, if they are set."""
    return [labels for labels, value in node.metrics("gyre_health_fault").items() if value]


def open_idle_connection(node):
    client = node.client()
    assert client("PING") == "PONG"
    return client


def is_closed(idle_client):
    return bool(select.select([idle_client.socket], [], [], 0)[0])


def wait_until_status_names(observer, sick, cause, fault_began):
    while True:
        result = observer.gyre("status", "--check", code=None)
        elapsed = time.monotonic() - fault_began
        assert elapsed < NAMED_WITHIN_SECONDS, f"{elapsed:.1f} s after the fault began, the status is: {result.output}"
        if result.stdout.startswith(f"not healthy: {sick.name} is degraded ({cause})"):
            assert result.code != 0
            print(f"the status named {cause} after {elapsed:.1f} s")
            return
        time.sleep(0.25)


@pytest.mark.parametrize(("fault", "strict"), CASES)
@pytest.mark.timed
def test_a_sick_node_is_avoided_and_reported_and_recovers(cluster, faults, fault, strict):
    nodes = cluster(5, partitions=64, strict_redis=strict, env=faults.env)
    *healthy, sick = nodes
    until(lambda: all(is_offered(sick, healthy)), "all Sentinels offer the node")
    sick_connection = open_idle_connection(sick)
    healthy_connections = [open_idle_connection(node) for node in healthy]

    with CheckedLoad(healthy, COMMANDS_PER_SECOND) as load:
        until(lambda: len(load.requests) > COMMANDS_PER_SECOND, "the load has run for a second")
        with getattr(faults, fault)(sick):
            fault_began = time.monotonic()
            wait_until_status_names(healthy[0], sick, CAUSES[fault], fault_began)
            until(lambda: not is_ready(sick), "/readyz fails")
            until(lambda: not any(is_offered(sick, healthy)), "no Sentinel offers the node")
            until(lambda: is_closed(sick_connection), "the node closes its Redis connections")
            until(lambda: reported_faults(sick) == [f'{{fault="{CAUSES[fault]}"}}'], "the metric names the cause")
            assert all(is_ready(node) for node in healthy)
        until(lambda: is_ready(sick), "/readyz succeeds again", interval=0.25)
        until(lambda: all(is_offered(sick, healthy)), "all Sentinels offer the node again")
        until(lambda: not reported_faults(sick), "the metric is reset")

    load.assert_no_errors(fault_began + NO_ERRORS_AFTER_SECONDS)
    assert not any(map(is_closed, healthy_connections)), "a healthy node has shed its clients"
    nodes.wait_until_healthy()
    load.assert_writes_are_kept(sick)
    if strict == "on":
        load.assert_reads_are_current()


def assert_no_node_sheds_clients(nodes):
    connections = {node: open_idle_connection(node) for node in nodes}
    deadline = time.monotonic() + FALSE_ALARM_SECONDS
    while time.monotonic() < deadline:
        time.sleep(0.5)
        for node, connection in connections.items():
            readiness = node.http("GET", "/readyz")
            assert readiness.status == 200, f"{node.name}: {readiness.text}"
            assert not is_closed(connection), f"{node.name} has closed its Redis connections"


def test_no_node_sheds_clients_if_all_disks_are_slow(cluster, faults):
    nodes = cluster(5, partitions=64, env=faults.env)
    with contextlib.ExitStack() as slow_disks:
        for node in nodes:
            slow_disks.enter_context(faults.slow_disk(node))
        began = time.monotonic()
        with CheckedLoad(nodes, COMMANDS_PER_SECOND) as load:
            assert_no_node_sheds_clients(nodes)
    fastest_write = min(request.latency_seconds for request in load.requests if request.command[0] == "SET")
    assert fastest_write * 1000 >= SLOW_SYNC_MILLISECONDS, "the disks were not slow"
    load.assert_no_errors(began)
    load.assert_writes_are_kept(nodes[0])


def flood(node, name, is_over):
    """Sends long pipelines of writes without a pause. Refusals are ignored, because they are the correct response to an overload."""
    commands = [command for number in range(100) for command in (["SET", f"{name}:{number}", "v" * 100], ["INCR", f"{name}:n{number}"])]
    pipeline = b"".join(map(encoded, commands))
    with node.client() as client:
        while not is_over.is_set():
            client.socket.sendall(pipeline)
            for _ in commands:
                assert client.file.readline(), f"{node.name} has closed a connection"


@pytest.mark.long
def test_no_node_sheds_clients_if_the_cluster_is_overloaded(cluster):
    nodes = cluster(5, partitions=64)
    flooded = nodes * 4
    is_over = threading.Event()
    with ThreadPoolExecutor(len(flooded)) as pool:
        floods = [pool.submit(flood, node, f"flood{number}", is_over) for number, node in enumerate(flooded)]
        try:
            with CheckedLoad(nodes, COMMANDS_PER_SECOND) as load:
                for _ in range(2):
                    assert_no_node_sheds_clients(nodes)
        finally:
            is_over.set()
    for future in floods:
        future.result()
    # A peer can be found slow only if its requests take more than 50 ms.
    latencies = sorted(request.latency_seconds for request in load.requests)
    assert latencies[len(latencies) // 2] > 0.05, "the cluster was not overloaded"
    load.assert_writes_are_kept(nodes[0])
