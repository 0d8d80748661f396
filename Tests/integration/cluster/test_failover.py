"""Redis clients continue to work while their node is killed, and while all nodes restart in turn.

The clients are the programs in failover/. Each may send a command twice, and exits at any other failure.
"""

import contextlib
import itertools
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest
from harness import SECRET, is_error, until
from harness.cli import ROOT
from harness.process import DIE_WITH_PARENT

CLIENTS = Path(__file__).with_name("failover")
# No certificate has this address unless it is asked for.
BALANCER = "127.0.0.100"
# The pause that clients see is the promise under test.
MAX_PAUSE_SECONDS = 2
# A queue may stay locked for 1.7 s after a crash, and Celery pauses before it connects again.
CELERY_MAX_PAUSE_SECONDS = 8


class ClientProgram:
    """A client process. `times` records when it printed each line, which stands for one round of requests."""

    def __init__(self, cluster, name, *command):
        self.name = name
        self.times = []
        self.log = cluster.directory / f"{name}.txt"
        # Loading the system's authorities takes a client 0.1 s of processor time for each TLS connection, which would count as a pause.
        env = os.environ | {"SSL_CERT_FILE": os.devnull}
        with self.log.open("w") as log:
            self.process = subprocess.Popen([*DIE_WITH_PARENT, *map(str, command)], stdout=subprocess.PIPE, stderr=log, env=env)
        cluster.cleanup.callback(self.stop)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for _ in self.process.stdout:
            self.times.append(time.monotonic())

    def has_worked(self, since):
        assert self.process.poll() is None, f"{self.name} has exited: {self.log.read_text()[-1500:]}"
        return sum(one > since for one in self.times) >= 3

    def stop(self):
        self.process.kill()
        self.process.wait()


def python_client(cluster, name, kind, ports, **options):
    return ClientProgram(cluster, name, sys.executable, CLIENTS / "client.py", kind, json.dumps(options), *ports)


@pytest.fixture
def nodes(cluster):
    """Three nodes that accept connections with and without TLS, and whose certificates include the load balancer."""
    certificates = cluster.certificates()
    for name in "n1", "n2", "n3":
        certificates.node(name, f"--host={BALANCER}")
    return cluster(3, partitions=16, tls="prefer", certificates=certificates)


def start_haproxy(cluster, nodes, is_encrypted):
    """Starts HAProxy with the configuration in docs/using/failover.md, and returns its port."""
    port = cluster.port()
    page = (ROOT / "docs/using/failover.md").read_text()
    text = re.search(r"```haproxy\n(.*?)```", page, re.DOTALL)[1].replace("10.0.0.100:6379", f"{BALANCER}:{port}")
    for number, node in enumerate(nodes, 1):
        text = text.replace(f"10.0.0.{number}:6379 port 7401", f"127.0.0.1:{node.ports['resp']} port {node.ports['http']}")
    assert set(re.findall(r"(?:bind|server n\d) ([^:]*)", text)) == {BALANCER, "127.0.0.1"}, text
    if is_encrypted:
        options = re.search(r"`(check-ssl .*?) /etc", page)[1]
        text = text.replace("default-server", f"default-server {options} {nodes[0].certificates.ca}")
    configuration = cluster.directory / "haproxy.cfg"
    configuration.write_text(text)
    program = shutil.which("haproxy", path=os.environ["PATH"] + ":/usr/sbin")
    assert program, "haproxy is not installed"
    cluster.spawn(program, "-db", "-n", 100, "-f", configuration)

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex((BALANCER, port)) == 0

    until(listens, "HAProxy listens")
    return port


def wait_for_progress(clients):
    now = time.monotonic()
    for client in clients:
        until(lambda client=client: client.has_worked(now), f"{client.name} works")


@contextlib.contextmanager
def short_pauses(what, clients):
    """Asserts that no client pauses for too long during the block."""
    wait_for_progress(clients)
    began = time.monotonic()
    yield
    wait_for_progress(clients)
    pauses = {one.name: max(b - a for a, b in itertools.pairwise(one.times) if b > began) for one in clients}
    print(f"{what}, longest pauses:", ", ".join(f"{name} {pause:.2f} s" for name, pause in pauses.items()))
    for name, pause in pauses.items():
        assert pause < (CELERY_MAX_PAUSE_SECONDS if "Celery" in name else MAX_PAUSE_SECONDS), f"{name} during {what}"


def sentinel_master(nodes, user=None):
    """The node that all Sentinels name as the master."""
    # A node takes its share of the clients after it has served for 3 s, and no reply shows whether that has happened.
    time.sleep(3.5)

    def agreed():
        ports = set()
        for node in nodes:
            with node.client(user, tls=None) as client:
                ports.add(int(client("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "gyre")[1]))
        return len(ports) == 1 and next(node for node in nodes if node.ports["resp"] in ports)

    return until(agreed, "all nodes name the same master")


@pytest.mark.timed
def test_clients_survive_a_killed_node_and_a_rolling_restart(cluster, nodes):
    ports = [node.ports["resp"] for node in nodes]
    master = sentinel_master(nodes)
    balancer = start_haproxy(cluster, nodes, is_encrypted=False)
    clients = [
        python_client(cluster, "redis-py", "sentinel", ports),
        python_client(cluster, "+switch-master alone", "listener", ports),
        python_client(cluster, "Celery's producer", "producer", ports),
        python_client(cluster, "Celery's worker", "worker", ports),
        ClientProgram(cluster, "redis-rb", "ruby", CLIENTS / "client.rb", *ports),
        ClientProgram(cluster, "Predis", "php", CLIENTS / "client.php", *ports),
        *(python_client(cluster, f"HAProxy {number}", "balanced", [balancer], host=BALANCER) for number in range(3)),
    ]
    with short_pauses("kill -9", clients):
        assert master.client(tls=None)("CLIENT", "LIST").count("\n") > 6
        master.kill()
    nodes.start()
    with short_pauses("a rolling restart", clients):
        for node in sorted(nodes, key=lambda node: node is master):
            node.stop()
            wait_for_progress(clients)
            nodes.start()
            wait_for_progress(clients)
    for client in clients:
        client.stop()
    assert nodes[0].client(tls=None).pipeline([["SET", "k", 1], ["WAIT", 2, 0], ["WAITAOF", 1, 1, 0]]) == ["OK", 2, [1, 1]]


@pytest.mark.timed
def test_clients_with_tls_and_users_survive_a_killed_node(cluster, nodes):
    ports = [node.ports["resp"] for node in nodes]
    nodes[0].add_user("shop", "read,write:redis")
    nodes[0].require_login()
    balancer = start_haproxy(cluster, nodes, is_encrypted=True)
    master = sentinel_master(nodes, "shop")
    assert is_error(master.client(tls=None)("SENTINEL", "MASTERS"), "NOAUTH")
    secure = {"ssl": True, "ssl_ca_certs": str(master.certificates.ca), "ssl_check_hostname": True, "username": "shop", "password": SECRET}
    clients = [
        python_client(cluster, "redis-py", "sentinel", ports, protocol=2, **secure),
        python_client(cluster, "+switch-master alone", "listener", ports, **secure),
        *(python_client(cluster, f"HAProxy {number}", "balanced", [balancer], host=BALANCER, **secure) for number in range(3)),
    ]
    with short_pauses("kill -9", clients):
        master.kill()


def test_sentinels_name_the_advertised_address_of_a_node_behind_nat(cluster):
    node, other = cluster(2, partitions=16)
    client = other.client()
    until(lambda: client("SENTINEL", "SENTINELS", "gyre"), "the first address is known")
    node.restart(signal.SIGKILL, resp_advertise="localhost:1")
    wanted = ["ip", "localhost", "port", "1"]
    until(lambda: wanted in [one[2:6] for one in client("SENTINEL", "SENTINELS", "gyre")], "the advertised address is known")
