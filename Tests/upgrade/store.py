"""The data directory of a node of 8569ea5, killed in the middle of a write, and what that program says is in it.

store.py record OLD   makes store.tar.xz and store.json anew; as root, because the nodes are at port 9, where later nobody answers
store.py check NEW    serves a copy of the directory with another program, which must give the same answers
"""

import base64
import contextlib
import hashlib
import http.client
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time

# The newest one that data directories take by themselves.
NEWEST_FORMAT = 16
HERE = os.path.dirname(os.path.abspath(__file__))
ARCHIVE, ANSWERS = f"{HERE}/store.tar.xz", f"{HERE}/store.json"
ADDRESSES = {"n1": "127.0.0.11:9", "n2": "127.0.0.12:9", "n3": "127.0.0.13:9"}


@contextlib.contextmanager
def serving(program, data, name="n1", *flags):
    """A node; nothing of it is left afterwards."""
    with open(f"{data}.log", "ab") as log:
        process = subprocess.Popen(
            ["setpriv", "--pdeathsig=KILL", program, "serve", "--name", name, "--data", data, "--partitions=8"]
            + ["--http=127.0.0.1:0", "--resp=127.0.0.1:0", *flags],
            stdout=subprocess.PIPE,
            stderr=log,
            text=True,
        )
    try:
        line = process.stdout.readline()
        if not line.startswith("ready "):
            with open(f"{data}.log") as log:
                sys.exit(f"{program} does not serve the directory: {log.read()}")
        yield process, dict(word.split("=", 1) for word in line.split()[1:])
    finally:
        process.kill()
        process.wait()


def disk_format(data):
    """The format that a program must read to open the directory."""
    with open(f"{data}/identity.json") as file:
        return json.load(file)["format_version"]


def gyre(program, node, *words, codes=(0,)):
    said = subprocess.run([program, *words, "--node", node, "--timeout=10s"], check=False, capture_output=True, text=True, timeout=60)
    if said.returncode not in codes:
        sys.exit(f"gyre {' '.join(words)}: {said.returncode} {said.stdout}{said.stderr}")
    return said.stdout


def answers(program, node, names):
    """What the program says of each key, of the buckets and of the hints."""
    found = {}
    for bucket, key in names:
        answer = json.loads(gyre(program, node, "get", "--json", "--bucket", bucket, key, codes=(0, 1)))
        for sibling in answer.get("siblings", []):
            # What is left of it.
            sibling["ttl_s"] = sibling["ttl_s"] is not None
            if len(sibling["value_base64"]) > 1_000:
                sibling["value_base64"] = hashlib.sha256(sibling["value_base64"].encode()).hexdigest()
        found[f"{bucket}/{key}"] = answer
    status = json.loads(gyre(program, node, "status", "--json"))
    found["hints"] = {node["name"]: [node["hints_pending"], node["hint_bytes"]] for node in status["nodes"]}
    found["buckets"] = json.loads(gyre(program, node, "bucket", "list", "--json"))
    for bucket in sorted({bucket for bucket, _ in names}):
        listing = json.loads(gyre(program, node, "keys", "--json", "--bucket", bucket))
        found[f"keys of {bucket}"] = sorted(key["key"] for key in listing["keys"])
    return found


def served_alone(program, archive, names):
    """The answers of a node that has the directory and nobody else."""
    with tempfile.TemporaryDirectory(prefix="gyre-store-") as home:
        subprocess.run(["tar", "--extract", "--file", archive, "--directory", home], check=True)
        before = disk_format(f"{home}/n1")
        with serving(program, f"{home}/n1", "n1", "--listen=127.0.0.1:0", "--reads=1", "--writes=1") as (_, words):
            node = words["listen"]
            found = answers(program, node, names)
            gyre(program, node, "put", "--blind", "new", "value")
            assert gyre(program, node, "get", "--raw", "new") == "value", "what is written is not there"
        assert disk_format(f"{home}/n1") == before, "the way back is closed, though the other members have the old program"
        return found


def record(old):
    with tempfile.TemporaryDirectory(prefix="gyre-store-") as home, contextlib.ExitStack() as nodes:
        seeds = [f"--seed={address}" for address in ADDRESSES.values()]
        names, running = [], {}

        def start(name):
            node = serving(old, f"{home}/{name}", name, f"--listen={ADDRESSES[name]}", *seeds)
            running[name] = nodes.enter_context(node)

        for name in ADDRESSES:
            start(name)
        node = ADDRESSES["n1"]
        deadline = time.monotonic() + 30
        while not json.loads(status := gyre(old, node, "status", "--json"))["healthy"]:
            assert time.monotonic() < deadline, status
            time.sleep(0.1)

        def put(bucket, key, value, *flags):
            gyre(old, node, "put", "--bucket", bucket, *flags, key, value)
            names.append((bucket, key))

        put("default", "plain", "apples")
        put("default", "clé ☃", "a key beyond ASCII")
        put("default", "empty", "")
        put("default", "long", "0123456789abcdef" * 8_000)
        put("default", "for years", "value", "--ttl", "36500d", "--content-type", "text/plain")
        put("default", "siblings", "first")
        for value in ("second", "third"):
            gyre(old, node, "put", "siblings", value, "--blind")
        for bucket in ("default", "carts"):
            put(bucket, "deleted", "gone")
            gyre(old, node, "delete", "--bucket", bucket, "deleted")
        gyre(old, node, "bucket", "set", "latest", "conflicts=lww", "ttl=36500d", "r=1", "w=2")
        put("latest", "key", "first")
        gyre(old, node, "put", "--bucket", "latest", "key", "second", "--blind")
        gyre(old, node, "put", "expired", "value", "--ttl", "1s")
        names.append(("default", "expired"))
        host, port = running["n1"][1]["http"].split(":")
        connection = http.client.HTTPConnection(host, int(port))
        fields = {"Content-Type": "application/json", "X-Riak-Meta-Shop": "north"}
        connection.request("PUT", "/buckets/carts/keys/fields", "{}", fields)
        assert connection.getresponse().status == 204
        names.append(("carts", "fields"))

        running["n3"][0].kill()
        time.sleep(3)
        for number in range(5):
            put("default", f"hinted{number}", "value")
        gyre(old, node, "delete", "hinted0")

        # The node dies while it writes; what it had said before is in the answers, or they are not kept.
        host, port = running["n1"][1]["resp"].split(":")
        with socket.create_connection((host, int(port))) as redis:
            redis.sendall("".join(f"SET busy{number % 8} {number}\r\n" for number in range(4_000)).encode())
            told = b""
            while len(told) < 5 * 500:
                told += redis.recv(4_096)
            running["n1"][0].send_signal(signal.SIGKILL)
            with contextlib.suppress(ConnectionError):
                while more := redis.recv(4_096):
                    told += more
        count = told.count(b"+OK\r\n")
        assert 500 <= count < 4_000, f"{count} writes were answered"
        names += [("redis", f"busy{number}") for number in range(8)]
        running["n1"][0].wait()
        running["n2"][0].kill()
        subprocess.run(["tar", "--create", "--xz", "--file", ARCHIVE, "--owner=0", "--group=0", "--directory", home, "n1"], check=True)
    found = served_alone(old, ARCHIVE, names)
    assert found["hints"]["n3"][0] > 0, f"no hints: {found['hints']}"
    for number in range(count - 8, count):
        [sibling] = found[f"redis/busy{number % 8}"]["siblings"]
        kept = int(base64.b64decode(sibling["value_base64"]))
        assert kept >= number, f"busy{number % 8} has {kept}, and {number} was written"
    with open(ANSWERS, "w") as file:
        json.dump(found, file, indent=1, ensure_ascii=False, sort_keys=True)
        file.write("\n")
    print(f"{len(names)} keys, {os.path.getsize(ARCHIVE)} bytes")


def lacks(old, new):
    """What the old answer has and the new one does not; new fields are welcome."""
    if isinstance(old, dict) and isinstance(new, dict):
        return [f"{name}: {what}" for name in old for what in lacks(old[name], new.get(name))]
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return [what for pair in zip(old, new) for what in lacks(*pair)]
    return [] if old == new else [f"{new!r} instead of {old!r}"]


def check(new):
    with open(ANSWERS) as file:
        old = json.load(file)
    names = [tuple(name.split("/", 1)) for name in old if "/" in name]
    found = served_alone(new, ARCHIVE, names)
    wrong = {name: lacks(old[name], found[name]) for name in old}
    for name, what in wrong.items():
        for line in what:
            print(f"{name}: {line[:300]}")
    failed = sum(bool(what) for what in wrong.values())
    print(f"a store of 8569ea5: {len(old) - failed} passed, {failed} failed")
    sys.exit(bool(failed))


if __name__ == "__main__":
    {"record": record, "check": check}[sys.argv[1]](os.path.abspath(sys.argv[2]))
