"""A node listens on an address other than loopback only after a decision on authentication and TLS."""

import os
import re
import shlex
import subprocess

import pytest
from harness import SECRET, gyre

# The tests add this address to the loopback device of a network namespace of their own.
HOST = "192.0.2.1"


@pytest.fixture
def network(cluster):
    """The command prefix that runs a program in a new network namespace."""
    if subprocess.run(["unshare", "--net", "true"], check=False).returncode != 0:
        pytest.skip("creating a network namespace is not permitted")
    script = f"ip link set lo up && ip address add {HOST}/32 dev lo && echo ready && exec sleep infinity"
    return ["nsenter", f"--target={cluster.spawn('unshare', '--net', 'sh', '-c', script, ready='^ready').pid}", "--net"]


@pytest.mark.parametrize(
    ("flags", "missing"),
    [
        (f"--listen={HOST}", "--auth and --tls"),
        ("--listen=0.0.0.0 --advertise=a --auth=on", "--tls"),
        ("--resp=[::]:6379 --tls=off", "--auth"),
        ("--http=127.example:7401", "--auth and --tls"),
        (f"--listen={HOST} --auth=off --tls=off", None),
        ("--listen=127.0.0.2 --http=localhost:7401 --resp=[::1]:6379", None),
    ],
)
def test_the_check_names_the_missing_decisions(tmp_path, flags, missing):
    result = gyre("serve", "--check", "--name=n1", f"--data={tmp_path}", *flags.split(), code=64 if missing else 0)
    assert re.findall(r"you must set (.*?)\. ", result.stderr) == ([missing] if missing else [])


def test_the_commands_in_the_refusal_start_a_secure_node(cluster, network):
    directory = cluster.directory
    words = "serve", "--name=n1", "--data=my data", "--cluster=shop", f"--listen={HOST}", "--replicas=1"
    refusal = gyre(*words, wrapper=network, cwd=directory, code=64).stderr
    assert not (directory / "my data").exists()
    *prepare, serve, add_user = re.findall(r"^  (.*)", refusal, re.MULTILINE)
    shell = [*network, "env", f"--chdir={directory}", "sh", "-ec"]
    cluster.spawn(*shell, "\n".join([*prepare, f"exec {serve}"]), ready="^ready name=")

    def run(*words, **options):
        return gyre(*words, "--timeout=20s", wrapper=network, cwd=directory, **options)

    secret = run(*shlex.split(add_user)[1:], "--json").json()["secret"]
    put = "put", "k", "v", f"--node={HOST}"
    assert run(*put, "--user=ops", env={"GYRE_SECRET": secret}, code=None).code != 0
    assert "authentication required" in run(*put, "--tls-ca=certs/ca.pem", code=64).stderr
    run(*put, "--tls-ca=certs/ca.pem", "--user=ops", env={"GYRE_SECRET": secret})


def test_an_open_cluster_keeps_its_stored_mode_and_can_be_secured_node_by_node(cluster, network):
    """With GYRE_PREVIOUS_BINARY, the cluster begins as one of that release, without either setting."""
    previous = os.environ.get("GYRE_PREVIOUS_BINARY")
    decisions = {"auth": "off", "tls": "off"}
    nodes = cluster(0, partitions=8, wrapper=network, **({"binary": previous} if previous else decisions))
    for _ in range(3):
        nodes.add(host=HOST, wait=False)
    nodes.wait_until_healthy()
    nodes[0].require_login()
    login = {"GYRE_USER": "ops", "GYRE_SECRET": SECRET}
    nodes[0].gyre("put", "k", "v", wrapper=network, env=login)

    def roll(options_of):
        for node in nodes:
            node.configure(binary=cluster.binary, **options_of(node))
            gyre(*node.command()[1:], "--check")
            node.restart()
            nodes.wait_until_healthy()
            assert node.gyre("get", "k", wrapper=network, env=login).stdout == "v\n"

    roll(lambda _: decisions)
    assert "authentication required" in nodes[0].gyre("get", "k", wrapper=network, code=64).stderr
    certificates = cluster.certificates()
    roll(lambda node: {"tls": "prefer", **certificates.node(node.name, f"--host={HOST}")})
    login["GYRE_TLS_CA"] = certificates.ca
    roll(lambda _: {"tls": None, "auth": "on"})
    assert nodes[0].gyre("get", "k", wrapper=network, user="ops", code=None).code != 0
