"""A crowd asks for four times `--memory` at once, and reads slowly: it is made to wait, and nobody is refused.

usage: crowd.py GYRE
"""

import re
import socket
import subprocess
import sys
import tempfile
import time

VALUE = b"$100000\r\n" + b"x" * 100_000 + b"\r\n"


def refusals(port):
    connections = [socket.create_connection(("127.0.0.1", port), timeout=20) for _ in range(100)]
    readers = [connection.makefile("rb") for connection in connections]
    connections[0].sendall(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n" + VALUE)
    assert readers[0].readline() == b"+OK\r\n"
    for connection in connections:
        connection.sendall(b"GET k\r\n" * 40)
    time.sleep(1)
    refused = 0
    for reader in readers * 40:
        line = reader.readline()
        if line.startswith(b"-OVERLOADED"):
            refused += 1
        else:
            assert line + reader.read(len(VALUE) - len(line)) == VALUE
    return refused


for threads in (0, 1):
    with tempfile.TemporaryDirectory() as home:
        flags = ["--name=n1", "--replicas=1", f"--data={home}/n1", "--listen=127.0.0.1:0", "--resp=127.0.0.1:0"]
        command = [sys.argv[1], "serve", *flags, "--memory=100000000", f"--io-threads={threads}"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as node:
            try:
                refused = refusals(int(re.search(r"resp=\S*:(\d+)", node.stdout.readline())[1]))
                assert refused == 0, f"{refused} of 4,000 were refused with {threads} threads for sockets"
            finally:
                node.terminate()
