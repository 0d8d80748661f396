"""Nodes on loopback that a test starts, stops and pauses, and a client that shows errors as values."""

import contextlib
import re
import signal
import socket
import subprocess
import tempfile
import time
import traceback
from concurrent.futures import ThreadPoolExecutor


class Error(str):
    """An error reply."""


def is_error(reply, code):
    return isinstance(reply, Error) and reply.startswith(code)


def encoded(words):
    words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)


class Client:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")

    def __call__(self, *words):
        return self.pipeline([words])[0]

    def send(self, commands):
        self.socket.sendall(b"".join(map(encoded, commands)))

    def pipeline(self, commands):
        self.send(commands)
        return [self.reply() for _ in commands]

    def multi(self, *commands):
        """The reply of EXEC."""
        return self.pipeline([["MULTI"], *commands, ["EXEC"]])[-1]

    def reply(self):
        line = self.file.readline()
        if not line:
            raise ConnectionError("the node closed the connection")
        kind, rest = line[:1], line[1:-2].decode(errors="replace")
        if kind in b"$*" and rest == "-1":
            return None
        if kind == b"$":
            return self.file.read(int(rest) + 2)[:-2].decode(errors="replace")
        if kind == b"*":
            return [self.reply() for _ in range(int(rest))]
        return int(rest) if kind == b":" else Error(rest) if kind == b"-" else rest

    def close(self):
        self.file.close()
        self.socket.close()


class Node:
    def __init__(self, command):
        self.command = command
        self.ports = dict.fromkeys(("listen", "resp", "http"), 0)
        self.start()

    def start(self):
        places = [f"--{kind}=127.0.0.1:{port}" for kind, port in self.ports.items()]
        self.process = subprocess.Popen([*self.command, *places], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        self.ports = {kind: int(port) for kind, port in re.findall(r"(\w+)=127.0.0.1:(\d+)", self.process.stdout.readline())}

    def stop(self, how=signal.SIGTERM):
        self.process.send_signal(how)
        if not self.process.stdout.closed:
            self.process.communicate()

    @contextlib.contextmanager
    def paused(self):
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def client(self):
        return Client(self.ports["resp"])


def together(*jobs):
    with ThreadPoolExecutor(len(jobs)) as pool:
        return [future.result() for future in [pool.submit(job) for job in jobs]]


def until(condition, what, seconds=60):
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(0.05)


def served(ask, seconds=10):
    """The first reply of `ask` that is not the refusal of a node that has yet to find the others. Such a refusal has no effect."""
    end = time.monotonic() + seconds
    while is_error(reply := ask(), ("UNAVAILABLE", "NOTMEMBER")) and time.monotonic() < end:
        time.sleep(0.002)
    return reply


@contextlib.contextmanager
def cluster(gyre, home, count, *flags):
    """Nodes that have formed one cluster."""
    with contextlib.ExitStack() as stack:
        nodes = []
        for number in range(1, count + 1):
            seeds = [f"--seed=127.0.0.1:{nodes[0].ports['listen']}"] if nodes else []
            nodes.append(Node([gyre, "serve", f"--name=n{number}", f"--data={home}/n{number}", *seeds, *flags]))
            stack.callback(nodes[-1].stop, signal.SIGKILL)
        settle(gyre, nodes)
        yield nodes


def settle(gyre, nodes, seconds=60):
    """Waits until every node says that the cluster is healthy, with all of them in it."""

    def is_healthy(node):
        said = subprocess.run(
            [gyre, "status", "--check", f"--node=127.0.0.1:{node.ports['listen']}"], check=False, capture_output=True, text=True
        )
        return said.stdout.startswith(f"healthy: {len(nodes)} node")

    until(lambda: all(map(is_healthy, nodes)), "the cluster is healthy", seconds)


def run_tests(gyre, count, tests, names, *flags):
    """Runs the tests with these names, or all, on one cluster. Says whether any has failed."""
    tests = [test for test in tests if test.__name__ in names] or tests
    failed = 0
    with tempfile.TemporaryDirectory() as home, cluster(gyre, home, count, *flags) as nodes:
        for test in tests:
            began = time.monotonic()
            try:
                test(nodes)
                print(f"ok: {test.__name__} ({time.monotonic() - began:.1f} s)")
            except (AssertionError, OSError, TypeError, ValueError):
                failed += 1
                print(f"FAILED: {test.__name__}\n{traceback.format_exc()[-600:]}")
    print(f"{len(tests) - failed} passed, {failed} failed")
    return failed > 0
