"""The data directory of a killed node of 0135c06, with large values and collections as format 6 has them.

format6.py record OLD   makes format6.tar.xz anew
format6.py check NEW    serves a copy with another program, which shows the same, changes it, and is killed in between
"""

import json
import socket
import subprocess
import sys
import tempfile
import time

from store import HERE, NEWEST_FORMAT, disk_format, serving

ARCHIVE = f"{HERE}/format6.tar.xz"
TEXT = "0123456789" * 10
# What the first so many changes leave, as a script finds it.
SHOW = (
    "return cjson.encode({redis.call('GET','text'), redis.call('GET','count'), redis.call('LRANGE','list',0,-1),"
    " redis.call('SMEMBERS','set'), redis.call('ZRANGE','sorted',0,-1), redis.call('HVALS','hash')})"
)


def live(program, home, first, end, least_format=0):
    """Finds the changes before `first`, and makes those up to `end`. Ends when the directory has that format."""
    with serving(program, f"{home}/n1", "n1", "--listen=127.0.0.1:0", "--replicas=1") as (_, words):
        host, port = words["resp"].split(":")
        with socket.create_connection((host, int(port)), timeout=20) as connection, connection.makefile("r") as answers:
            if first:
                connection.sendall(f'EVAL "{SHOW}" 6 text count list set sorted hash\r\n'.encode())
                assert (line := answers.readline()).startswith("$"), line
                names = [str(1000 + number) for number in range(first)]
                assert json.loads(answers.readline()) == [TEXT * first, str(first), names, names, names[::-1], names]
            for name in range(1000 + first, 1000 + end):
                changes = (
                    f"APPEND text {TEXT}|INCR count|RPUSH list {name}|SADD set {name}|ZADD sorted -{name} {name}|HINCRBY hash {name} {name}"
                )
                for change in changes.split("|"):
                    connection.sendall(f"{change}\r\n".encode())
                    assert (line := answers.readline()).startswith(":"), line
        deadline = time.monotonic() + 10
        while disk_format(f"{home}/n1") < least_format and time.monotonic() < deadline:
            time.sleep(0.05)
    return disk_format(f"{home}/n1")


with tempfile.TemporaryDirectory(prefix="gyre-store-") as home:
    if sys.argv[1] == "record":
        live(sys.argv[2], home, 0, 200)
        subprocess.run(["tar", "--create", "--xz", "--file", ARCHIVE, "--owner=0", "--group=0", "--directory", home, "n1"], check=True)
    else:
        subprocess.run(["tar", "--extract", "--file", ARCHIVE, "--directory", home], check=True)
        formats = [live(sys.argv[2], home, first, end, NEWEST_FORMAT) for first, end in ((200, 200), (200, 300), (300, 301), (301, 301))]
        assert formats == [NEWEST_FORMAT] * 4, f"the only member raises its format by itself, also without a write: {formats}"
        print(f"a store of 0135c06: {len(formats)} passed, 0 failed")
