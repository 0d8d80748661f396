"""The options and the report of gyre bench."""

import signal
from functools import partial

import pytest
from cluster_clients import agreed_map
from harness import gyre, served, until

SHORT_RUN = "bench", "--keys=9", "--ops=20"


@pytest.fixture(scope="module")
def node(module_cluster):
    return module_cluster(3, partitions=8)[0]


@pytest.mark.parametrize(("reads", "writes"), [("--r", "--w"), ("--reads", "--writes")])
def test_quorums_have_two_spellings(node, reads, writes):
    result = node.json(*SHORT_RUN, reads, "1", writes, "all")
    assert (result["n"], result["r"], result["w"]) == (3, 1, 3)


def test_report_states_the_workload_and_the_unit(node):
    lines = node.gyre(*SHORT_RUN, "--workload=b").stdout.splitlines()
    assert lines[:2] == ["workload  b: 95% gets, 5% puts", "keys      9, zipfian distribution, 100-byte values"]
    assert lines[3].startswith("cluster   N=3 R=2 W=2, gyre ") and "microseconds" in lines[4]
    assert lines[-1].startswith("total: ") and lines[-1].endswith(" operations/s")


def test_a_fixed_rate_loads_the_keys_and_misses_are_counted(node):
    run = *SHORT_RUN, "--rate=1000"
    assert node.json(*run, "--bucket=loaded")["operations"]["get"]["not_found"] == 0
    gets = node.json(*run, "--bucket=empty", "--workload=get", "--no-load")["operations"]["get"]
    assert gets["count"] == gets["not_found"] == 20 and gets["p50_us"] > 0


def test_value_size_takes_a_unit(node):
    assert node.json(*SHORT_RUN, "--value-size=1KB")["value_size"] == 1024
    for size in ("1GB", "-1", "large"):
        node.gyre(*SHORT_RUN, f"--value-size={size}", code=64)


def test_keys_of_an_application_are_neither_overwritten_nor_deleted(node):
    run = "bench", "--ops=20", "--bucket=default"
    node.gyre("put", "key1", "mine")
    assert "key1 in bucket default" in node.gyre(*run, "--workload=d", "--keys=1", code=64).stderr
    node.gyre(*run, "--keys=1", "--clean")
    run = *run, "--keys=9"
    for flags in (["--clean"], ["--workload=put"], ["--workload=get", "--load"]):
        assert "key1 in bucket default" in node.gyre(*run, *flags, code=64).stderr
    node.gyre(*run, "--workload=get", "--clean")
    assert node.gyre("keys").stdout == "key1\n" and node.gyre("get", "key1", "--raw").stdout == "mine"

    # A later run recognizes the values of an earlier one.
    node.gyre(*run, "--overwrite", "--seed=1", "--value-size=7")
    node.gyre(*run, "--clean")
    assert node.gyre("keys").stdout == ""


@pytest.mark.parametrize(("prefix", "command"), [("bench", "SET"), ("a[b]\\", "RPUSH")])
def test_resp_does_not_replace_or_delete_the_keys_of_an_application(node, prefix, command):
    run = *SHORT_RUN, f"--resp={node.host}:{node.ports['resp']}", f"--bucket={prefix}", "--timeout=20s"
    client = node.client()
    inside, outside = f"{prefix}:key8", f"{prefix}:key9"
    for key in (inside, outside):
        assert served(partial(client, command, key, "mine")) in ("OK", 1)
    before = client("DUMP", inside)
    assert f"{inside} at " in gyre(*run, "--clean", code=64).stderr
    assert client("DUMP", inside) == before

    gyre(*run, "--overwrite")
    gyre(*run, "--clean")
    assert [client("EXISTS", key) for key in (inside, outside)] == [0, 1]


def test_resp_reaches_and_protects_the_keys_of_every_primary(cluster):
    nodes = cluster(2, replicas=2, partitions=8, resp_cluster="redirect")
    agreed_map(nodes)
    runs = [(*SHORT_RUN, f"--resp={node.host}:{node.ports['resp']}", "--timeout=20s") for node in nodes]
    gyre(*runs[0], "--workload=f")
    assert len(nodes[0].gyre("keys", "--bucket=redis").stdout.split()) == 9
    nodes[0].gyre("put", "--bucket=redis", "bench:key0", "mine")
    for run in runs:
        assert "bench:key0 at " in gyre(*run, code=64).stderr


def test_resp_follows_a_slot_that_moves_during_the_run(cluster):
    bus_ports = [cluster.port(), cluster.port()]
    servers = [cluster.redis("--cluster-enabled", "yes", "--cluster-port", port) for port in bus_ports]
    old, new = (server.client() for server in servers)
    assert old("CLUSTER", "ADDSLOTSRANGE", 0, 16383) == old("CLUSTER", "MEET", "127.0.0.1", servers[1].port, bus_ports[1]) == "OK"
    until(lambda: all("cluster_state:ok" in client("CLUSTER", "INFO") for client in (old, new)), "the Redis cluster has formed")
    words = "--workload=get", "--no-load", "--keys=1", "--rate=100", "--duration=600s", "--timeout=20s", "--json"
    run = cluster.spawn(cluster.binary, "bench", f"--resp=127.0.0.1:{servers[0].port}", *words)
    until(lambda: "cmdstat_get" in old("INFO", "commandstats"), "the run has begun")
    for client in new, old:
        assert client("CLUSTER", "SETSLOT", old("CLUSTER", "KEYSLOT", "bench:key0"), "NODE", new("CLUSTER", "MYID")) == "OK"
    until(lambda: "cmdstat_get" in new("INFO", "commandstats"), "the run has followed the slot")
    run.send_signal(signal.SIGINT)
    assert run.wait_for_exit() == 130 and '"moved"' not in run.log()
