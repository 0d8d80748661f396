"""A crowd reads long values through a node that does not own them: no answer is lost between the nodes.

With memory enough all get their values; with little, each gets its value or a refusal. Afterwards nothing is kept.

usage: far_values.py GYRE
"""

import contextlib
import re
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request

KEYS = 32


def value(key):
    return b"$1000000\r\n" + bytes([65 + key]) * 1_000_000 + b"\r\n"


def start(stack, home, name, *flags):
    places = [f"--{kind}=127.0.0.1:0" for kind in ("listen", "resp", "http")]
    command = [sys.argv[1], "serve", f"--name={name}", "--replicas=1", f"--data={home}/{name}", *places, *flags]
    node = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
    stack.callback(node.kill)
    return {kind: int(port) for kind, port in re.findall(r"(\w+)=127.0.0.1:(\d+)", node.stdout.readline())}


def metric(node, name):
    with urllib.request.urlopen(f"http://127.0.0.1:{node['http']}/metrics") as page:
        return sum(float(number) for number in re.findall(rf"^gyre_{name}\b\S* (\S+)$", page.read().decode(), re.MULTILINE))


def until(what, condition):
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end, what
        time.sleep(0.2)


def is_normal(node):
    status = subprocess.run([sys.argv[1], "status", f"--node=127.0.0.1:{node['listen']}"], check=False, capture_output=True)
    return status.stdout.count(b" normal ") == 2


def refusals(stack, near, far):
    until("both nodes serve", lambda: is_normal(near) and is_normal(far))
    connections = [stack.enter_context(socket.create_connection(("127.0.0.1", near["resp"]), 30)) for _ in range(100)]
    readers = [connection.makefile("rb") for connection in connections]
    for key in range(KEYS):
        connections[0].sendall(b"*3\r\n$3\r\nSET\r\n$2\r\n%02d\r\n" % key + value(key))
        assert readers[0].readline() == b"+OK\r\n"
    dropped = metric(far, "peer_messages_dropped_total")
    wishes = [[(first + step) % KEYS for step in range(4)] for first in range(len(connections))]
    for connection, keys in zip(connections, wishes, strict=True):
        connection.sendall(b"".join(b"GET %02d\r\n" % key for key in keys))
    refused = 0
    for reader, keys in zip(readers, wishes, strict=True):
        for key in keys:
            line = reader.readline()
            if line.startswith(b"-OVERLOADED"):
                refused += 1
            else:
                assert line.startswith(b"$") and line + reader.read(1_000_002) == value(key), line
    # Metrics are sampled once a second.
    time.sleep(1.5)
    assert metric(far, "peer_messages_dropped_total") == dropped
    until("memory is given back", lambda: metric(far, "client_memory_bytes") == 0)
    return refused


for memory in "2GiB", "32MiB":
    with tempfile.TemporaryDirectory() as home, contextlib.ExitStack() as stack:
        near = start(stack, home, "n1", "--memory=2GiB")
        far = start(stack, home, "n2", f"--memory={memory}", f"--seed=127.0.0.1:{near['listen']}")
        refused = refusals(stack, near, far)
        print(f"owner with --memory {memory}: {refused} of 400 refused")
        assert refused == 0 or memory == "32MiB"
