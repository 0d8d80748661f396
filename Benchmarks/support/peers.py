"""Starts the systems that Gyre is compared with. Each has three servers, and acknowledges a write after two have synced it."""

import json
import subprocess
from pathlib import Path

from .paired import System
from .rig import Client, Rig, until

PROGRAMS = {"Valkey": "valkey-server", "etcd": "etcd", "Kvrocks": "kvrocks", "Garage": "garage"}
VALKEY_SYNC = ("--appendonly", "yes", "--appendfsync", "always")
# A replica acknowledges a write only after it has synced it, so WAIT is sufficient. Valkey's WAITAOF gives the same guarantee but also
# waits for a timer, which would understate its rate.
WAIT_FOR_REPLICA = "|WAIT 1 0"


def wait_for_replicas(primary_port: int) -> None:
    with Client(primary_port) as client:
        assert client("SET", "ready", 1) == "OK"
        until(lambda: client("WAIT", 2, 100) == 2, "both replicas have acknowledged a write")


def start_valkey(rig: Rig, program: str) -> System:
    primary = rig.redis(*VALKEY_SYNC, "--repl-diskless-sync-delay", 0, binary=program)
    replicas = [rig.redis(*VALKEY_SYNC, "--replicaof", "127.0.0.1", primary.port, binary=program) for _ in range(2)]
    wait_for_replicas(primary.port)
    return System([primary.port], [primary, *replicas], WAIT_FOR_REPLICA)


def start_kvrocks(rig: Rig, program: str) -> System:
    ports = [rig.port() for _ in range(3)]
    servers = []
    for port in ports:
        settings = {
            "--bind": "127.0.0.1",
            "--port": port,
            "--dir": rig.directory / f"kvrocks-{port}",
            "--log-dir": "stdout",
            "--rocksdb.write_options.sync": "yes",
            # A replica then syncs once for all changes that it has received, and still does so before it acknowledges them.
            "--replication-group-sync": "yes",
        }
        flags = [word for setting in settings.items() for word in setting]
        servers.append(rig.spawn(program, *flags, ready="Ready to accept connections"))
    for port in ports[1:]:
        with Client(port) as client:
            assert client("REPLICAOF", "127.0.0.1", ports[0]) == "OK"
    wait_for_replicas(ports[0])
    # Kvrocks 2.14.0 occasionally stops answering a connection that uses WAIT. More `workers` than the default make that more frequent.
    return System(ports[:1], servers, WAIT_FOR_REPLICA, loses_replies=True)


def start_etcd(rig: Rig, program: str) -> System:
    ports = {f"etcd{number}": rig.port() for number in (1, 2, 3)}
    peer_urls = {name: f"http://127.0.0.1:{rig.port()}" for name in ports}
    members = [
        rig.spawn(
            program,
            f"--name={name}",
            f"--data-dir={rig.directory / name}",
            f"--listen-client-urls=http://127.0.0.1:{port}",
            f"--advertise-client-urls=http://127.0.0.1:{port}",
            f"--listen-peer-urls={peer_urls[name]}",
            f"--initial-advertise-peer-urls={peer_urls[name]}",
            "--initial-cluster=" + ",".join(f"{member}={url}" for member, url in peer_urls.items()),
        )
        for name, port in ports.items()
    ]
    # A member is ready only after an election, so all must run before the first is awaited.
    for member in members:
        member.ready_pattern = "ready to serve client requests"
        member.wait_until_ready()

    def is_leader(port: int) -> bool:
        words = ["endpoint", "status", f"--endpoints=127.0.0.1:{port}", "--write-out=json"]
        status = json.loads(subprocess.check_output([Path(program).with_name("etcdctl"), *words]))[0]["Status"]
        return bool(status["leader"] == status["header"]["member_id"])

    # Clients use the leader, because another member would have to consult it for every request.
    (leader,) = filter(is_leader, ports.values())
    return System([leader], members, protocol="etcd")
