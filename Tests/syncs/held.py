"""While a sync is under way nobody is told or shown what it carries, and reads go on. When it fails, nobody ever is.

usage: held.py GYRE DISK_LIBRARY
"""

import contextlib
import errno
import os
import re
import select
import socket
import subprocess
import sys
import tempfile


def ask(connection, command, wanted):
    connection.sendall(command + b"\r\n")
    got = connection.makefile("rb").read(len(wanted))
    assert got == wanted, f"{command}: {got}"


def check(node, disk, others, verdict):
    address = ("127.0.0.1", int(re.search(r"resp=\S*:(\d+)", node.stdout.readline())[1]))
    writer, reader = (socket.create_connection(address, timeout=20) for _ in range(2))
    ask(writer, b"SET k old", b"+OK\r\n")
    # Behind this one the others gather for one commit.
    reader.sendall(b"SET first held\r\n")
    assert disk.recv(1)
    writer.sendall(b"SET k held\r\n" + b"".join(b"SET other%d x\r\n" % number for number in range(others)))
    assert not select.select([writer, reader], [], [], 1)[0], "answered before the disk"
    disk.send(bytes([0]))
    assert reader.recv(5) == b"+OK\r\n"
    assert disk.recv(1)
    assert not select.select([writer], [], [], 0.3)[0], "answered before the disk"
    ask(reader, b"GET k", b"$3\r\nold\r\n")
    ask(reader, b"GET other0", b"$-1\r\n")
    disk.send(bytes([verdict]))
    if verdict == 0:
        ask(writer, b"GET k", b"+OK\r\n" * (1 + others) + b"$4\r\nheld\r\n")
        ask(reader, b"DBSIZE", b":%d\r\n" % (2 + others))
        return
    with contextlib.suppress(ConnectionResetError):
        assert b"+OK" not in writer.makefile("rb").read()
    assert os.strerror(verdict) in node.communicate(timeout=20)[1]
    assert node.returncode > 0


for others in 0, 100:
    for verdict in 0, errno.EIO:
        disk, theirs = socket.socketpair()
        disk.settimeout(20)
        with tempfile.TemporaryDirectory() as home, disk, theirs:
            flags = ["--name=n1", "--replicas=1", f"--data={home}/n1", "--listen=127.0.0.1:0", "--resp=127.0.0.1:0"]
            with subprocess.Popen(
                [sys.argv[1], "serve", *flags],
                env={**os.environ, "LD_PRELOAD": sys.argv[2], "TEST_DISK": str(theirs.fileno())},
                pass_fds=[theirs.fileno()],
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                text=True,
            ) as node:
                try:
                    check(node, disk, others, verdict)
                finally:
                    node.kill()
        print(f"ok: a sync of {1 + others} writes that {'fails' if verdict else 'is slow'}")
