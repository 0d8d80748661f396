"""Clients work side by side while their node is killed, and while all nodes restart in turn. Each may send a command twice, and ends at any other failure.

python3 failover.py GYRE FOLDER FIRST_PORT
"""

import contextlib
import itertools
import json
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

from nodes import Node, is_error, settle, until

GYRE, HOME, FIRST_PORT, HERE = sys.argv[1], Path(sys.argv[2]), int(sys.argv[3]), Path(__file__).parent
BOUND = ["setpriv", "--pdeathsig=KILL"]
CA, SECRET = f"{HOME}/certs/ca.pem", "gyre_" + "5e" * 32
# No certificate has this address unless it is asked for.
BALANCER = "127.0.0.100"
PAUSE_MOST = 2
# A queue may stay locked for 1.7 s after a crash, and Celery pauses before it connects again.
CELERY_PAUSE_MOST = 8


def gyre(*words):
    subprocess.run([GYRE, *words], input=SECRET, text=True, check=True, stdout=subprocess.DEVNULL)


class Member(Node):
    """It has ports that no client's socket takes while it is down."""

    def __init__(self, number):
        name = f"n{number}"
        gyre("certs", "node", name, f"--host={BALANCER}", f"--dir={HOME}/certs")
        self.command = [*BOUND, GYRE, "serve", f"--name={name}", f"--data={HOME}/{name}", "--partitions=16", "--tls=prefer"]
        self.command += [f"--tls-ca={CA}", f"--tls-cert={HOME}/certs/{name}.pem", f"--tls-key={HOME}/certs/{name}-key.pem"]
        self.command += [f"--seed=127.0.0.1:{FIRST_PORT}"]
        self.ports = {kind: FIRST_PORT + 10 * number + place for place, kind in enumerate(("listen", "http", "resp"))}
        self.start()

    def ask(self, *words):
        with contextlib.closing(self.client()) as client:
            return client.pipeline([["AUTH", "shop", SECRET], words])[1]


class Program:
    """A process, and when it has printed its lines."""

    def __init__(self, name, *command):
        self.name, self.times, self.log = name, [], HOME / f"{name}.txt"
        with self.log.open("w") as log:
            self.process = subprocess.Popen([*BOUND, *map(str, command)], stdout=subprocess.PIPE, stderr=log)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for _ in self.process.stdout:
            self.times.append(time.monotonic())

    def has_worked(self, since):
        assert self.process.poll() is None, f"{self.name} has ended: {self.log.read_text()[-1500:]}"
        return sum(one > since for one in self.times) >= 3

    def stop(self):
        self.process.kill()
        self.process.wait()


def python(name, kind, ports, **options):
    return Program(name, sys.executable, HERE / "client.py", kind, json.dumps(options), *ports)


def haproxy(nodes, port, is_encrypted):
    """It runs with the configuration of the page."""
    page = (HERE / "../../docs/failover.md").read_text()
    text = re.search(r"```haproxy\n(.*?)```", page, re.DOTALL)[1].replace("10.0.0.100:6379", f"{BALANCER}:{port}")
    for number, node in enumerate(nodes, 1):
        text = text.replace(f"10.0.0.{number}:6379 port 7401", f"127.0.0.1:{node.ports['resp']} port {node.ports['http']}")
    assert set(re.findall(r"(?:bind|server n\d) ([^:]*)", text)) == {BALANCER, "127.0.0.1"}, text
    if is_encrypted:
        text = text.replace("default-server", f"default-server {re.search(r'`(check-ssl .*?) /etc', page)[1]} {CA}")
    (HOME / f"{port}.cfg").write_text(text)
    program = Program(f"haproxy-{port}", "haproxy", "-db", "-n", 100, "-f", HOME / f"{port}.cfg")

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex((BALANCER, port)) == 0

    until(listens, "HAProxy listens")
    return program


def all_work(clients):
    now = time.monotonic()
    for client in clients:
        until(lambda client=client: client.has_worked(now), f"{client.name} works")


@contextlib.contextmanager
def watched(what, clients):
    all_work(clients)
    began = time.monotonic()
    yield
    all_work(clients)
    pauses = {one.name: max(b - a for a, b in itertools.pairwise(one.times) if b > began) for one in clients}
    print(f"{what}, longest pauses:", ", ".join(f"{name} {pause:.2f} s" for name, pause in pauses.items()), flush=True)
    assert all(pause < (CELERY_PAUSE_MOST if "Celery" in name else PAUSE_MOST) for name, pause in pauses.items())


def named_node(nodes):
    """The one that all name, once the last that has started takes clients."""
    time.sleep(3.5)
    answers = {int(node.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "gyre")[1]) for node in nodes}
    (named,) = (node for node in nodes if node.ports["resp"] in answers)
    return named


def in_clear_text(nodes, ports):
    named = named_node(nodes)
    balancer = haproxy(nodes, FIRST_PORT + 40, is_encrypted=False)
    clients = [
        python("redis-py", "sentinel", ports),
        python("+switch-master alone", "listener", ports),
        python("Celery's producer", "producer", ports),
        python("Celery's worker", "worker", ports),
        Program("redis-rb", "ruby", HERE / "client.rb", *ports),
        Program("Predis", "php", HERE / "client.php", *ports),
        *(python(f"HAProxy {number}", "balanced", [FIRST_PORT + 40], host=BALANCER) for number in range(3)),
    ]
    with watched("kill -9", clients):
        assert named.ask("CLIENT", "LIST").count("\n") > 6
        named.stop(signal.SIGKILL)
    named.start()
    settle(GYRE, nodes)
    with watched("rolling restart", clients):
        for node in sorted(nodes, key=lambda node: node is named):
            node.stop()
            all_work(clients)
            node.start()
            settle(GYRE, nodes)
            all_work(clients)
    for program in *clients, balancer:
        program.stop()


def with_tls_and_users(nodes, ports):
    owner = f"--node={HOME}/n0/admin.sock"
    for name, grant in ("ops", "admin:*"), ("shop", "read,write:redis"):
        gyre("user", "add", name, "--password-file=-", f"--grant={grant}", owner)
    gyre("auth", "on", owner)
    balancer = haproxy(nodes, FIRST_PORT + 41, is_encrypted=True)
    named = named_node(nodes)
    assert is_error(named.client()("SENTINEL", "MASTERS"), "NOAUTH")
    secure = {"ssl": True, "ssl_ca_certs": CA, "ssl_check_hostname": True, "username": "shop", "password": SECRET}
    clients = [
        python("redis-py", "sentinel", ports, protocol=2, **secure),
        python("+switch-master alone", "listener", ports, **secure),
        *(python(f"HAProxy {number}", "balanced", [FIRST_PORT + 41], host=BALANCER, **secure) for number in range(3)),
    ]
    with watched("kill -9 with TLS and users", clients):
        named.stop(signal.SIGKILL)
    for program in *clients, balancer:
        program.stop()
    return named


def behind_nat(node, other):
    node.command.append("--resp-advertise=localhost:1")
    node.start()
    wanted = ["ip", "localhost", "port", "1"]
    until(lambda: wanted in [one[2:6] for one in other.ask("SENTINEL", "SENTINELS", "gyre")], "the advertised address is known")


def main():
    gyre("certs", "init", "--cluster=gyre", f"--dir={HOME}/certs")
    nodes = [Member(number) for number in range(3)]
    ports = [node.ports["resp"] for node in nodes]
    settle(GYRE, nodes)
    in_clear_text(nodes, ports)
    assert nodes[0].client().pipeline([["SET", "k", 1], ["WAIT", 2, 0], ["WAITAOF", 1, 1, 0]]) == ["OK", 1, [1, 1]]
    killed = with_tls_and_users(nodes, ports)
    behind_nat(killed, nodes[nodes.index(killed) - 1])
    for node in nodes:
        node.stop(signal.SIGKILL)


main()
