"""What the checks of a single node's data directory share. The program is the second argument of each."""

import socket
import subprocess
import sys
import tempfile

from store import HERE, NEWEST_FORMAT, disk_format, gyre, serving

PROGRAM = sys.argv[2]


def live(home, talk, *commands):
    """Runs commands of the owner, and then a conversation in which each reply begins as is said. Returns the format of the directory."""
    with serving(PROGRAM, f"{home}/n1", "n1", "--listen=127.0.0.1:0", "--replicas=1") as (_, words):
        for command in commands:
            gyre(PROGRAM, f"{home}/n1/admin.sock", *command.split())
        host, port = words["resp"].split(":")
        with socket.create_connection((host, int(port)), timeout=20) as connection, connection.makefile("r") as answers:
            for step in talk.split("|"):
                command, reply = step.split(" -> ")
                connection.sendall(f"{command}\r\n".encode())
                assert (line := answers.readline()).startswith(reply), (command, line)
    return disk_format(f"{home}/n1")


def pack(home, archive):
    subprocess.run(
        ["tar", "--create", "--xz", "--file", archive, "--owner=0", "--group=0", "--exclude=*.sock", "--directory", home, "n1"],
        check=True,
    )


def lua(expression, result):
    """A step whose reply has one line."""
    return f'EVAL "local r = redis.call return {{ok = tostring({expression})}}" 2 short long -> +{result}\n'


def record_or_check(step, name, version, recorded, talks):
    """Keeps the directory that one conversation leaves, or has the others with a copy of it, each in a life of its own."""
    archive = f"{HERE}/{name}.tar.xz"
    with tempfile.TemporaryDirectory(prefix="gyre-store-") as home:
        if step == "record":
            live(home, recorded)
            return pack(home, archive)
        subprocess.run(["tar", "--extract", "--file", archive, "--directory", home], check=True)
        assert [live(home, talk) for talk in talks] == [NEWEST_FORMAT] * len(talks)
        print(f"a store of {version}: {len(talks)} passed, 0 failed")
