"""Moves keys between a real Redis and three nodes with DUMP, RESTORE, MIGRATE, gyre import and gyre export.

RDB_MUTATIONS and GYRE_TEST_SEED determine how many and which payloads are damaged.
"""

import os
import random
import signal
import threading

from harness import Error, is_error, together, until
from keyspace import FAR, KeyspaceClient, assert_same, contents, fill, paired, sealed

LIBRARY = "#!lua name=lib\nredis.register_function('answer', function() return 42 end)"


def test_an_rdb_file_is_imported_and_exported(gyre, ours, redis_server):
    theirs = redis_server("--list-compress-depth", 1, "--maxmemory-policy", "allkeys-lfu")
    fill(theirs)
    theirs.do(["XADD", "ambiguous", "*", "f", "x" * 16378], "SAVE")
    wanted, out = contents(theirs), theirs.dump.with_name("out.rdb")
    assert gyre("import", theirs.dump, "--dry-run", "--json")["dry_run"]["written"] == len(wanted)
    assert gyre("import", theirs.url, "--dry-run", "--json")["dry_run"]["written"] == len(wanted)
    assert ours("DBSIZE") == 0
    assert f"compared: {len(wanted)} equal\n" in gyre("import", theirs.dump)
    assert_same(wanted, ours)
    assert ours.do("PEXPIRETIME set:small", "PFCOUNT visitors") == [FAR + 1, 3]
    assert f"copied: {len(wanted)} equal\n" in gyre("import", "-", input=theirs.dump.read_bytes())
    out.write_text("precious")
    gyre("export", out, code=64)
    assert "depends on the target server" in gyre("export", out, "--overwrite", code=64)
    assert out.read_text() == "precious"
    gyre("export", out, "--overwrite", "--rdb-version", int(theirs.dump.read_bytes()[6:9]))
    back = redis_server(loads=out)
    assert_same(wanted, back)
    ours.do("HEXPIRE hash:small 100 FIELDS 1 0")
    assert "has fields with TTLs" in gyre("export", out, "--overwrite", "--rdb-version=11", code=64)
    assert not list(out.parent.glob("*.part"))


def test_keys_migrate_in_and_are_dumped_out(nodes, ours, redis_server):
    theirs = redis_server()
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


def test_existing_keys_are_kept_without_overwrite_or_prune(gyre, ours, redis_server):
    ours.do("INCRBY taken 5", "HINCRBY hash old 1", "EXPIRE hash 1000", "SET extra 1", "SELECT 1", "SET apart 1", "SELECT 0")
    theirs = redis_server("--repl-diskless-sync", "no")
    theirs.do("MSET taken 1 new 1", "HSET hash new 1")
    assert "not overwritten: 'taken'" in gyre("import", theirs.url, code=1)
    assert ours("MGET", "taken", "new") == [b"5", b"1"]
    assert "only in Gyre: 'extra'" in gyre("import", theirs.url, "--overwrite")
    assert "1 deleted" in gyre("import", theirs.url, "--prune", "--scan")
    theirs.do("SELECT 1", "SET apart 1")
    assert_same(theirs, ours)
    assert ours.do("INCR taken", "HINCRBY hash old 1") == [2, 1]


def test_what_does_not_fit_is_named_before_anything_is_written(gyre, ours, redis_server):
    theirs = redis_server("--databases", 20)
    # A strict database would accept the set.
    gyre("bucket", "set", "redis:15", "w=1")
    theirs.do("SELECT 15", ["SADD", "wide", *(f"{n:01048576}" for n in range(33))])
    wide = theirs("DUMP", "wide")
    theirs.do("SELECT 0", "SET fits 1", f"SETRANGE long {32 << 20} x", ["MSET", "", 1, "k" * 4097, 1])
    others = [words for words in ("VADD vector VALUES 2 1 2 a", "ARSET array 0 a 1 2.5 a-long-string") if theirs.knows(words.split()[0])]
    theirs.do(*others, "SELECT 19", "SET beyond 1", "SELECT 0")
    for way in ([], ["--scan"]):
        said = gyre("import", theirs.url, *way, code=64)
        assert f"cannot store {5 + len(others)} of" in said and "'wide' in database 15 (the value is too large" in said, said
    assert is_error(ours("RESTORE", "wide", 0, wide), "TOOLARGE")
    assert ours("DBSIZE") == 0
    gyre("import", theirs.url, "--skip-unsupported")
    assert ours("KEYS", "*") == [b"fits"]
    gyre("bucket", "set", "redis:15", "w=default")
    # What fits by itself also fits beside the tombstone of its key.
    theirs.do("FLUSHALL", ["RPUSH", "fits", *["x" * (1 << 20)] * 10], "SAVE")
    ours.do("DEL fits")
    assert "compared: 1 equal" in gyre("import", theirs.dump)
    assert ours("LLEN", "fits") == 10


def test_damaged_input_writes_nothing(gyre, ours, redis_server):
    chance = random.Random(int(os.environ.get("GYRE_TEST_SEED", "1")))
    theirs = redis_server()
    fill(theirs)
    theirs.do("SAVE")
    whole = theirs.dump.read_bytes()
    files = {
        "not an RDB file": b"hello",
        "truncated": whole[:-20],
        "checksum": whole.replace(b"visitors", b"visiters"),
        "more data after the end": whole + b"*",
    }
    for cause, file in files.items():
        assert cause in gyre("import", "-", input=file, code=74)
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


def test_changes_are_followed_through_faults(nodes, gyre, ours, redis_server):
    is_over = threading.Event()
    stopped = threading.Semaphore(0)
    changes = """INCR n# | HINCRBY h f# 2 | RPUSH q #|LMOVE q r# LEFT RIGHT | DEL r# | ZINCRBY z 1.5 # | SADD s# a b # | SPOP s# | APPEND t# x
        | RENAME t# t# | MOVE t# 1 | COPY z c# DB 1 REPLACE | SUNIONSTORE u s# s# | SORT q STORE sorted | PEXPIREAT s# 4102444800000
        | XADD x MAXLEN 50 * f # | XREADGROUP GROUP g c COUNT 1 STREAMS x > | EVAL redis.call('INCR','n#') 0"""

    def write(seed):
        client = KeyspaceClient(theirs.port)
        chance = random.Random(seed)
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
            with gyre.following(theirs.url, code=-signal.SIGKILL) as first:
                goes_on()
                nodes[2].kill()
                goes_on()
                nodes.start()
                first.kill()
            gyre("repair")
            with gyre.following(theirs.url, "--overwrite", "--prune"):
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

    theirs = redis_server("--repl-backlog-size", 16384)
    theirs.do("XGROUP CREATE x g $ MKSTREAM")
    together(lambda: write(1), lambda: write(2), copy)
    assert_same(theirs, ours)


def test_following_spares_what_clients_write_and_ends_with_its_server(gyre, ours, redis_server):
    theirs = redis_server()
    theirs.do("MSET session old count 1 plain 1 kept 1", "SADD set a b")
    with gyre.following(theirs.url, "--overwrite", code=74) as process:
        ours.do("SET session new", "INCR count", "SREM set a")
        assert theirs.do("DEL session plain set", "SET count 7", "WAIT 1 30000")[-1] == 1
        assert ours.do("MGET session count plain", "SMEMBERS set") == [[b"new", b"2", None], [b"b"]]
        theirs.server.kill()
        redis_server(port=theirs.port)
        process.wait_for_exit()
        assert "restarted" in process.log() and ours("GET", "kept") == b"1", process.log()
        assert "the import stopped after changing at least " in process.log()


def test_a_hosted_server_is_scanned(cluster, gyre, ours, redis_server):
    port = cluster.port()
    certificates = cluster.certificates()
    files = certificates.node("redis")
    tls = f"--tls-port {port} --tls-cert-file {files['tls_cert']} --tls-key-file {files['tls_key']} --tls-auth-clients no".split()
    theirs = redis_server(*tls)
    fill(theirs)
    theirs.do("ACL SETUSER app on >p@ss/% ~* +@all -@admin -@write -memory")
    url, trust = f"rediss://app:p%40ss/%25@127.0.0.1:{port}", f"--source-ca={certificates.ca}"
    gyre("import", url, code=74)
    said = gyre("import", url.replace("p%40ss", "mistyped"), trust, code=74)
    assert "WRONGPASS" in said and "mistyped" not in said, said
    assert "compared: 1 equal\n" in gyre("import", f"{url}/15", trust)
    with gyre.following(url, trust) as process:
        assert "rejected PSYNC" in process.log()
        theirs.do("CLIENT KILL USER app", "DEL list:large")
        until(lambda: not ours("EXISTS", "list:large"), "the delete arrives")
        until(lambda: "following: in sync" in process.log(), "it is in sync")
        theirs.do("INCR last")
    assert_same(theirs, ours)


def test_features_of_newer_servers_are_imported_and_exported(gyre, ours, redis_server):
    theirs = redis_server()
    theirs.do("XADD s 1-1 f v", "XADD s 2-1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >", "XDEL s 2-1")
    if theirs.knows("XNACK"):
        theirs.do("XNACK s g FAIL IDS 1 1-1", "XADD s IDMP producer one * f v")
    if has_functions := theirs.knows("FUNCTION"):
        theirs.do(["FUNCTION", "LOAD", LIBRARY])
    for way in ([], ["--scan"]):
        assert ("function libraries: 1" in gyre("import", theirs.url, *way)) == has_functions
    assert ours("XCLAIM", "s", "g", "d", 0, "1-1", "JUSTID") == [b"1-1"]
    if has_functions:
        gyre("export", theirs.dump, "--overwrite")
        back = redis_server(loads=theirs.dump)
        assert paired(back("XINFO", "STREAM", "s"))[b"max-deleted-entry-id"] == b"2-1"
        assert paired(back("XINFO", "GROUPS", "s")[0])[b"entries-read"] == 2
        assert back("FCALL", "answer", 0) == 42
        assert "skipping 1 function library" in gyre("export", theirs.dump, "--overwrite", "--rdb-version=9", code=2)
        gyre("export", theirs.dump, "--overwrite", "--rdb-version=9", "--no-functions")
        ours.do("FUNCTION FLUSH")
