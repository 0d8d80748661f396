"""Moves keys between a real server and three nodes: DUMP, RESTORE, MIGRATE, gyre import and gyre export.

usage: transfer.py GYRE REDIS_SERVER [TEST …]; RDB_MUTATIONS and GYRE_TEST_SEED say how many and which payloads are damaged.
"""

import contextlib
import json
import os
import random
import signal
import subprocess
import sys
import tempfile
import threading
from functools import reduce
from pathlib import Path

from nodes import Error, is_error, run_tests, settle, together, until
from servers import FAR, BinaryClient, assert_same, contents, fill, free_port, paired, redis_server

GYRE, SERVER = sys.argv[1:3]
CRC = [reduce(lambda crc, _: crc >> 1 ^ (crc & 1) * 0x95AC9329AC4BC9B5, range(8), byte) for byte in range(256)]
LIBRARY = "#!lua name=lib\nredis.register_function('answer', function() return 42 end)"


def sealed(body):
    return body + reduce(lambda crc, byte: CRC[crc & 255 ^ byte] ^ crc >> 8, body, 0).to_bytes(8, "little")


def line(nodes, *words):
    return [GYRE, *map(str, words), "--timeout=10s", f"--node=127.0.0.1:{nodes[0].ports['listen']}"]


def gyre(nodes, *words, code=0, **more):
    done = subprocess.run(line(nodes, *words), capture_output=True, check=False, timeout=300, **more)
    said = (done.stdout + done.stderr).decode()
    assert done.returncode == code, (done.returncode, said[:450])
    return json.loads(done.stdout) if "--json" in words else said


def emptied(nodes):
    client = BinaryClient(nodes[0].ports["resp"])
    client.do("FLUSHALL")
    return client


@contextlib.contextmanager
def running(nodes, *words, code=0):
    """A command in the background, with what it has `said`; at the end it must exit with this code."""
    with (
        tempfile.NamedTemporaryFile() as log,
        subprocess.Popen(line(nodes, *words), stdout=log, stderr=log) as process,
    ):
        process.said = Path(log.name).read_text
        try:
            yield process
            assert process.wait(120) == code, (process.returncode, process.said()[-450:])
        finally:
            process.kill()


@contextlib.contextmanager
def following(nodes, *words, code=0):
    """An import that follows; at the end it gets Ctrl-C."""
    with running(nodes, "import", "--follow", *words, code=code) as process:
        until(lambda: "following" in process.said() or process.poll() is not None, "it follows")
        assert process.poll() is None, process.said()
        yield process
        process.send_signal(signal.SIGINT)


def says(process, text):
    """Waits until the process prints this text from now on."""
    start = len(process.said())
    until(lambda: text in process.said()[start:] or process.poll() is not None, f"it says '{text}'")
    assert text in process.said()[start:], process.said()[-450:]


def a_file_goes_in_and_comes_out(nodes):
    ours = emptied(nodes)
    with redis_server(SERVER, "--list-compress-depth", 1, "--maxmemory-policy", "allkeys-lfu") as theirs:
        fill(theirs)
        theirs.do(["XADD", "ambiguous", "*", "f", "x" * 16378], "SAVE")
        wanted, out = contents(theirs), theirs.dump.with_name("out.rdb")
        assert gyre(nodes, "import", theirs.dump, "--dry-run", "--json")["dry_run"]["written"] == len(wanted)
        assert gyre(nodes, "import", theirs.url, "--dry-run", "--json")["dry_run"]["written"] == len(wanted)
        assert ours("DBSIZE") == 0
        assert f"compared: {len(wanted)} equal\n" in gyre(nodes, "import", theirs.dump)
        assert_same(wanted, ours)
        assert ours.do("PEXPIRETIME set:small", "PFCOUNT visitors") == [FAR + 1, 3]
        assert f"copied: {len(wanted)} equal\n" in gyre(nodes, "import", "-", input=theirs.dump.read_bytes())
        out.write_text("precious")
        gyre(nodes, "export", out, code=64)
        assert "servers differ" in gyre(nodes, "export", out, "--overwrite", code=64)
        assert out.read_text() == "precious"
        gyre(nodes, "export", out, "--overwrite", "--rdb-version", int(theirs.dump.read_bytes()[6:9]))
        with redis_server(SERVER, loads=out) as back:
            assert_same(wanted, back)
        ours.do("HEXPIRE hash:small 100 FIELDS 1 0")
        assert "have TTLs" in gyre(nodes, "export", out, "--overwrite", "--rdb-version=11", code=64)
        assert not list(out.parent.glob("*.part"))


def keys_migrate_in_and_are_dumped_out(nodes):
    ours = emptied(nodes)
    with redis_server(SERVER) as theirs:
        fill(theirs)
        wanted = contents(theirs)
        newest = theirs("DUMP", "visitors")[-10]
        for database in (15, 0):
            keys = theirs.do(["SELECT", database], "KEYS *")[1]
            theirs.do(["MIGRATE", "127.0.0.1", nodes[1].ports["resp"], "", database, 60000, "COPY", "KEYS", *keys])
        assert_same(wanted, ours)
        for key in keys:
            payload, end = ours.do(["DUMP", key], ["PEXPIRETIME", key])
            again = ["RESTORE", key, max(0, end), payload, "ABSTTL", "REPLACE"]
            ours.do(again)
            if payload[-10] <= (11 if newest >= 80 else newest):
                theirs.do(again)
            else:
                assert key.startswith(b"hash:") if newest >= 80 else key in (b"stream:small", b"emptied"), key
        assert_same(wanted, ours)
        assert_same(wanted, theirs)


def other_keys_stay_unless_told(nodes):
    ours = emptied(nodes)
    ours.do("INCRBY taken 5", "HINCRBY hash old 1", "EXPIRE hash 1000", "SET extra 1", "SELECT 1", "SET apart 1", "SELECT 0")
    with redis_server(SERVER, "--repl-diskless-sync", "no") as theirs:
        theirs.do("MSET taken 1 new 1", "HSET hash new 1")
        assert "kept with another value: 'taken'" in gyre(nodes, "import", theirs.url, code=1)
        assert ours("MGET", "taken", "new") == [b"5", b"1"]
        assert "only in Gyre: 'extra'" in gyre(nodes, "import", theirs.url, "--overwrite")
        assert "1 deleted" in gyre(nodes, "import", theirs.url, "--prune", "--scan")
        theirs.do("SELECT 1", "SET apart 1")
        assert_same(theirs, ours)
        assert ours.do("INCR taken", "HINCRBY hash old 1") == [2, 1]


def what_does_not_fit_is_named_before_anything_is_written(nodes):
    ours = emptied(nodes)
    with redis_server(SERVER, "--databases", 20) as theirs:
        theirs.do(
            "SET fits 1",
            f"SETRANGE long {8 << 20} x",
            ["SADD", "wide", *(f"{n:01048576}" for n in range(33))],
            ["MSET", "", 1, "k" * 4097, 1],
        )
        others = [
            words for words in ("VADD vector VALUES 2 1 2 a", "ARSET array 0 a 1 2.5 a-long-string") if theirs.knows(words.split()[0])
        ]
        theirs.do(*others, "SELECT 19", "SET beyond 1", "SELECT 0")
        for way in ([], ["--scan"]):
            said = gyre(nodes, "import", theirs.url, *way, code=64)
            assert f"cannot hold {5 + len(others)} of" in said and "'wide' in database 0 (too large" in said, said
        assert is_error(ours("RESTORE", "wide", 0, theirs("DUMP", "wide")), "TOOLARGE")
        assert ours("DBSIZE") == 0
        gyre(nodes, "import", theirs.url, "--skip-unsupported")
        assert ours("KEYS", "*") == [b"fits"]
        # What fits by itself also fits beside the tombstone of its key.
        theirs.do("FLUSHALL", ["RPUSH", "fits", *["x" * (1 << 20)] * 10], "SAVE")
        ours.do("DEL fits")
        assert "compared: 1 equal" in gyre(nodes, "import", theirs.dump)
        assert ours("LLEN", "fits") == 10


def damaged_input_writes_nothing(nodes):
    ours, chance = emptied(nodes), random.Random(int(os.environ.get("GYRE_TEST_SEED", "1")))
    with redis_server(SERVER) as theirs:
        fill(theirs)
        theirs.do("SAVE")
        whole = theirs.dump.read_bytes()
        files = {
            "no RDB file": b"hello",
            "cut off": whole[:-20],
            "checksum": whole.replace(b"visitors", b"visiters"),
            "follow": whole + b"*",
        }
        for cause, file in files.items():
            assert cause in gyre(nodes, "import", "-", input=file, code=74)
        assert ours("DBSIZE") == 0
        dumps = [["DUMP", key] for key in sorted(theirs("KEYS", "*")) if not key.startswith(b"string")]
        payloads = [*theirs.do(*dumps), *theirs.do("CONFIG SET rdbcompression no", *dumps)[1:]]
    payloads, outcomes = [payload for payload in payloads if len(payload) < 2000], set()
    for _ in range(int(os.environ.get("RDB_MUTATIONS", "3000")) // 100):
        commands = []
        for key, payload in enumerate(chance.choices(payloads, k=100)):
            body = bytearray(payload[:-10])
            for _ in range(chance.randint(1, 3)):
                place = chance.randrange(len(body) + 1)
                body[place : place + 1] = chance.choice([b"", b"\x81" + b"\xff" * 8, b"\0", b"\xff", *[chance.randbytes(1)] * 4])
            commands += [["RESTORE", key, 0, sealed(bytes(body) + payload[-10:-8])], ["DUMP", key], ["DEL", key]]
        replies = ours.pipeline(commands)
        for command, reply, stored in zip(commands[::3], replies[::3], replies[1::3], strict=True):
            outcomes.add(type(reply))
            assert isinstance(stored, bytes) if reply == "OK" else is_error(reply, ("ERR Bad", "TOOLARGE")) and not stored, (command, reply)
    assert outcomes == {str, Error}


def changes_are_followed_through_faults(nodes):
    ours, is_over, stopped = emptied(nodes), threading.Event(), threading.Semaphore(0)
    changes = """INCR n# | HINCRBY h f# 2 | RPUSH q #|LMOVE q r# LEFT RIGHT | DEL r# | ZINCRBY z 1.5 # | SADD s# a b # | SPOP s# | APPEND t# x
        | RENAME t# t# | MOVE t# 1 | COPY z c# DB 1 REPLACE | SUNIONSTORE u s# s# | SORT q STORE sorted | PEXPIREAT s# 4102444800000
        | XADD x MAXLEN 50 * f # | XREADGROUP GROUP g c COUNT 1 STREAMS x > | EVAL redis.call('INCR','n#') 0"""

    def write(seed):
        client, chance = BinaryClient(theirs.port), random.Random(seed)
        while not is_over.wait(0.01):
            client.multi(
                ["INCR", "all"],
                *([word.replace("#", str(chance.randrange(9))) for word in one.split()] for one in chance.sample(changes.split("|"), 4)),
            )
        stopped.release()

    def goes_on():
        mark = theirs("INCR", "all") + 20
        until(lambda: int(ours("GET", "all") or 0) > mark, "changes arrive")

    def copy():
        try:
            with following(nodes, theirs.url, code=-signal.SIGKILL) as first:
                goes_on()
                nodes[2].stop(signal.SIGKILL)
                goes_on()
                nodes[2].start()
                settle(GYRE, nodes)
                first.kill()
            gyre(nodes, "repair")
            with following(nodes, theirs.url, "--overwrite", "--prune"):
                for gap in (1, 200_000):
                    theirs.multi(["CLIENT", "KILL", "TYPE", "replica"], *[["SET", f"gap{gap}", "x" * gap]] * 3)
                    goes_on()
                theirs.do("SWAPDB 1 15")
                goes_on()
                is_over.set()
                assert all(stopped.acquire(timeout=60) for _ in range(2))
                assert theirs.do("INCR all", "WAIT 1 30000")[1] == 1
                assert_same(theirs, ours)
        finally:
            is_over.set()

    with redis_server(SERVER, "--repl-backlog-size", 16384) as theirs:
        theirs.do("XGROUP CREATE x g $ MKSTREAM")
        together(lambda: write(1), lambda: write(2), copy)
        assert_same(theirs, ours)


def following_spares_what_clients_write_and_ends_with_its_server(nodes):
    ours = emptied(nodes)
    with contextlib.ExitStack() as stack:
        theirs = stack.enter_context(redis_server(SERVER))
        theirs.do("MSET session old count 1 plain 1 kept 1", "SADD set a b")
        with following(nodes, theirs.url, "--overwrite", code=74) as process:
            ours.do("SET session new", "INCR count", "SREM set a")
            assert theirs.do("DEL session plain set", "SET count 7", "WAIT 1 30000")[-1] == 1
            assert ours.do("MGET session count plain", "SMEMBERS set") == [[b"new", b"2", None], [b"b"]]
            stack.close()
            with redis_server(SERVER, port=theirs.port):
                process.wait(60)
            assert "restarted" in process.said() and ours("GET", "kept") == b"1", process.said()


def a_hosted_server_is_scanned(nodes):
    ours, port = emptied(nodes), free_port()
    with tempfile.TemporaryDirectory() as certs:
        for words in (["init"], ["node", "redis"]):
            subprocess.run([GYRE, "certs", *words, f"--dir={certs}"], check=True, capture_output=True)
        tls = f"--tls-port {port} --tls-cert-file {certs}/redis.pem --tls-key-file {certs}/redis-key.pem --tls-auth-clients no"
        with redis_server(SERVER, *tls.split()) as theirs:
            fill(theirs)
            theirs.do("ACL SETUSER app on >p@ss/% ~* +@all -@admin -@write -memory")
            url, trust = f"rediss://app:p%40ss/%25@127.0.0.1:{port}", f"--source-ca={certs}/ca.pem"
            gyre(nodes, "import", url, code=74)
            said = gyre(nodes, "import", url.replace("p%40ss", "mistyped"), trust, code=74)
            assert "WRONGPASS" in said and "mistyped" not in said, said
            assert "compared: 1 equal\n" in gyre(nodes, "import", f"{url}/15", trust)
            with following(nodes, url, trust) as process:
                assert "refuses PSYNC" in process.said()
                theirs.do("CLIENT KILL USER app", "DEL list:large")
                until(lambda: not ours("EXISTS", "list:large"), "the delete arrives")
                until(lambda: "following: in sync" in process.said(), "it is in sync")
                theirs.do("INCR last")
            assert_same(theirs, ours)


def what_only_later_servers_have(nodes):
    ours = emptied(nodes)
    with redis_server(SERVER) as theirs:
        theirs.do("XADD s 1-1 f v", "XADD s 2-1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >", "XDEL s 2-1")
        if theirs.knows("XNACK"):
            theirs.do("XNACK s g FAIL IDS 1 1-1", "XADD s IDMP producer one * f v")
        if has_functions := theirs.knows("FUNCTION"):
            theirs.do(["FUNCTION", "LOAD", LIBRARY])
        for way in ([], ["--scan"]):
            assert ("name=lib' is not imported" in gyre(nodes, "import", theirs.url, *way)) == has_functions
        assert ours("XCLAIM", "s", "g", "d", 0, "1-1", "JUSTID") == [b"1-1"]
        if has_functions:
            ours.do(["FUNCTION", "RESTORE", theirs("FUNCTION", "DUMP")])
            gyre(nodes, "export", theirs.dump, "--overwrite")
            with redis_server(SERVER, loads=theirs.dump) as back:
                assert paired(back("XINFO", "STREAM", "s"))[b"max-deleted-entry-id"] == b"2-1"
                assert paired(back("XINFO", "GROUPS", "s")[0])[b"entries-read"] == 2
                assert back("FCALL", "answer", 0) == 42
            assert "libraries are left out" in gyre(nodes, "export", theirs.dump, "--overwrite", "--rdb-version=9")
            ours.do("FUNCTION FLUSH")


TESTS = [
    a_file_goes_in_and_comes_out,
    keys_migrate_in_and_are_dumped_out,
    other_keys_stay_unless_told,
    what_does_not_fit_is_named_before_anything_is_written,
    damaged_input_writes_nothing,
    following_spares_what_clients_write_and_ends_with_its_server,
    a_hosted_server_is_scanned,
    what_only_later_servers_have,
    changes_are_followed_through_faults,
]

if __name__ == "__main__":
    sys.exit(run_tests(GYRE, 3, TESTS, sys.argv[3:]))
