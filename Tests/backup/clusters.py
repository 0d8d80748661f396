"""What the tests of backups share: clusters on loopback, the command line, and the count of checks."""

import ctypes
import json
import os
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "redis"))
from nodes import Client

GYRE, HOME = sys.argv[1], Path(sys.argv[2])
PADDING = "." * 200
# Permissions of files hold for root too, once it has given up passing them by.
PLAIN_USER = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
clusters: list["Cluster"] = []
passed = failed = 0


def check(what: str, holds: bool, seen: object = "") -> None:
    global passed, failed
    passed, failed = passed + holds, failed + (not holds)
    if not holds:
        print(f"FAILED: {what}: {seen}")


def free_ports(count: int) -> list[int]:
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [one.getsockname()[1] for one in sockets]
    for one in sockets:
        one.close()
    return ports


def offline(*words: str) -> subprocess.CompletedProcess[str]:
    """Runs the program with just these words."""
    return subprocess.run([*PLAIN_USER, GYRE, *words], check=False, input="", capture_output=True, text=True, timeout=300)


def document(done: subprocess.CompletedProcess[str]) -> dict:
    if done.returncode != 0:
        raise SystemExit(f"failed: {done}")
    return json.loads(done.stdout)


class Cluster:
    """Nodes with their Redis ports; stopped by their process ids."""

    def __init__(
        self, name: str, count: int, replicas: int, *flags: str, partitions: int = 64, cluster: str = "", tls: bool = False
    ) -> None:
        ports = free_ports(2 * count)
        self.nodes, self.redis, self.name = ports[:count], ports[count:], name
        self.flags = ["--cluster", cluster or name, "--replicas", str(replicas), "--partitions", str(partitions), *flags]
        self.flags += [word for port in self.nodes for word in ("--seed", f"127.0.0.1:{port}")]
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.certs = HOME / f"{name}-certs" if tls else None
        # What `run` says besides its own words, such as a login.
        self.client = [f"--tls-ca={self.certs}/ca.pem"] if tls else []
        for words in [["init"], *(["node", f"{name}{place + 1}"] for place in range(count))] if tls else []:
            assert offline("certs", *words, f"--dir={self.certs}").returncode == 0
        clusters.append(self)
        self.start(*range(count))

    def start(self, *places: int) -> None:
        """Starts nodes, and waits until the first of them hears from all that run."""
        for place in places:
            name = f"{self.name}{place + 1}"
            command = [GYRE, "serve", "--name", name, "--data", str(HOME / name), "--listen", f"127.0.0.1:{self.nodes[place]}"]
            command += ["--resp", f"127.0.0.1:{self.redis[place]}", *self.flags]
            if self.certs:
                command += [
                    f"--tls-cert={self.certs}/{name}.pem",
                    f"--tls-key={self.certs}/{name}-key.pem",
                    f"--tls-ca={self.certs}/ca.pem",
                ]
            with (HOME / f"{name}.log").open("a") as log:
                self.processes[place] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            status = self.run("status", "--json", place=places[0])
            members = json.loads(status.stdout or "{}").get("nodes", [])
            if sum(one["state"] == "normal" for one in members) >= len(self.processes):
                return
            time.sleep(0.05)
        raise SystemExit(f"cluster {self.name} did not start: {status}")

    def halt(self, *places: int) -> None:
        processes = [self.processes.pop(place) for place in places]
        for process in processes:
            process.terminate()
        for process in processes:
            process.wait(30)

    def forget_missed_writes(self, place: int) -> None:
        """Deletes the record by which a stopped node knows that it has to compare with another, so that their data stays different."""
        leveldb, error = ctypes.CDLL("libleveldb.so"), ctypes.c_char_p()

        def call(name: str, *arguments: object) -> ctypes.c_void_p:
            function = getattr(leveldb, f"leveldb_{name}")
            function.restype = ctypes.c_void_p
            result = ctypes.c_void_p(function(*arguments))
            assert error.value is None, error.value
            return result

        store = call("open", call("options_create"), bytes(HOME / f"{self.name}{place + 1}" / "store"), ctypes.byref(error))
        call("delete", store, call("writeoptions_create"), b"\x00\x1c", ctypes.c_size_t(2), ctypes.byref(error))
        call("close", store)

    def run(self, *words: str, place: int = 0) -> subprocess.CompletedProcess[str]:
        return offline(*words, "--timeout", "10s", "--node", f"127.0.0.1:{self.nodes[place]}", *self.client)

    def as_owner(self, *words: str, place: int = 0) -> subprocess.CompletedProcess[str]:
        """Over a node's admin.sock."""
        return offline(*words, "--timeout", "10s", "--node", str(HOME / f"{self.name}{place + 1}" / "admin.sock"))

    def call(self, *commands: tuple[str, ...]) -> list:
        return Redis(self.redis[min(self.processes)]).call(*commands)

    def fill(self, keys: list[str], suffix: str = "") -> None:
        answers = self.call(*(("SET", key, f"value of {key}{PADDING}{suffix}") for key in keys))
        assert answers == ["OK"] * len(keys), answers

    def report(self, *words: str) -> dict:
        return document(self.run(*words, "--json"))

    def stop(self) -> None:
        self.halt(*self.processes)
        for number in range(1, len(self.nodes) + 1):
            shutil.rmtree(HOME / f"{self.name}{number}", ignore_errors=True)


class Redis(Client):
    def call(self, *commands: tuple[str, ...]) -> list:
        return self.pipeline(commands)


def missing(cluster: Cluster, keys: list[str], suffix: str = "") -> int:
    redis, count = Redis(cluster.redis[-1]), 0
    for start in range(0, len(keys), 500):
        some = keys[start : start + 500]
        answers = redis.call(*(("GET", key) for key in some))
        count += sum(answer != f"value of {key}{PADDING}{suffix}" for key, answer in zip(some, answers, strict=True))
    return count


def wait_for(holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < deadline, "waited for a minute"
        time.sleep(0.05)


def single(name: str) -> Cluster:
    """One node, in a cluster that has the same name as all others of its kind."""
    return Cluster(name, 1, 1, partitions=8, cluster="gyre")


def named(prefix: str, count: int) -> list[str]:
    return [f"{prefix}:{number}" for number in range(count)]


def listed(store: Path) -> list[str]:
    return sorted(receipt.parent.name for receipt in store.glob("*/receipt.json"))


def flip(file: Path, place: int) -> None:
    content = bytearray(file.read_bytes())
    content[place] ^= 1
    file.write_bytes(content)


def copy_of(store: Path, name: str) -> Path:
    return Path(shutil.copytree(store, HOME / name))


def run_parts(parts: list[Callable[[], None]], *others: Callable[[], None]) -> None:
    """Runs the parts that the command line names, or all but `others`, and ends the process."""
    try:
        for part in [{one.__name__: one for one in [*parts, *others]}[name] for name in sys.argv[3:]] or parts:
            part()
    finally:
        for cluster in clusters:
            cluster.stop()
    print(f"{passed} passed, {failed} failed")
    sys.exit(failed > 0)
