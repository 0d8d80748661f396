"""An import reads a file completely or refuses it, and deletes only what the file covers."""

import gzip
import random
import subprocess

from harness import until
from keyspace import assert_same, sealed


def test_the_base_of_an_append_only_file_is_refused(gyre, ours, redis_server):
    theirs = redis_server("--appendonly", "yes")
    theirs.do("SET early 1", "BGREWRITEAOF")
    until(lambda: b"aof_rewrite_in_progress:0" in theirs("INFO", "persistence"), "the file is rewritten")
    (base,) = [*theirs.dump.parent.glob("*/*.base.rdb"), *theirs.dump.parent.glob("appendonly.aof")]
    before = base.read_bytes()
    theirs.do("SET late 1")
    assert "does not contain later writes" in gyre("import", base, code=74)
    assert "does not contain later writes" in gyre("import", "-", input=before, code=74)
    for rest in theirs.dump.parent.glob("*/*.incr.aof"):
        assert "part of an append-only file" in gyre("import", rest, code=74)
    assert ours("DBSIZE") == 0


def test_a_streamed_snapshot_is_read(gyre, ours, redis_server):
    theirs = redis_server("--repl-diskless-sync", "yes")
    theirs.do("MSET a 1 b 2")
    # redis-cli 7.0 reports a failure after it has written everything, because it cannot truncate a pipe.
    piped = subprocess.run(["redis-cli", "-p", str(theirs.port), "--rdb", "-"], capture_output=True, check=False).stdout
    assert piped[-49] == 0xFF, piped
    assert "more data after the end" in gyre("import", "-", input=piped + b"0", code=74)
    assert "compared: 2 equal" in gyre("import", "-", input=piped)
    assert "copied: 2 equal" in gyre("import", "-", input=gzip.compress(piped))
    assert_same(theirs, ours)


def test_gzip_files_are_read_whole_or_refused(gyre, ours, redis_server):
    chance = random.Random(1)
    # More than one piece of the reader, compressed as well as not.
    values = {f"key{n}": chance.randbytes(20_000).hex() for n in range(20)}
    theirs = redis_server()
    theirs.do(*(["SET", key, value] for key, value in values.items()), "SAVE")
    files = {
        "in.rdb.gz": theirs.dump.read_bytes(),
        "in.jsonl.gz": "".join(f'{{"key": "{key}", "value": "{value}"}}\n' for key, value in values.items()).encode(),
        "in.CSV.GZ": "".join(f"{key},{value}\n" for key, value in [("key", "value"), *values.items()]).encode(),
    }
    for name, plain in files.items():
        ours.do("FLUSHALL")
        path = theirs.dump.with_name(name)
        words = "import", path, *([] if "rdb" in name else ["--bucket=redis"])
        whole = gzip.compress(plain[:1001]) + gzip.compress(b"") + gzip.compress(plain[1001:])
        wrong_sum = whole[:-8] + bytes([whole[-8] ^ 1]) + whole[-7:]
        refused = {
            b"": "truncated",
            whole[:-1]: "truncated",
            whole[:99_999]: "truncated",
            wrong_sum: "damaged",
            whole + b"junk": "damaged",
        }
        for content, cause in refused.items():
            path.write_bytes(content)
            assert f"the gzip data is {cause}" in gyre(*words, code=74)
        assert ours("DBSIZE") == 0
        path.write_bytes(whole)
        gyre(*words)
        assert_same(theirs, ours)


def test_a_file_prunes_only_with_proof_or_confirmation(gyre, ours, redis_server):
    theirs = redis_server()
    theirs.do("SET kept 1", "SAVE")
    ours.do("SET extra 1")
    # From RDB version 12 on, and in Valkey, the file of a shard says that it is one.
    if theirs.dump.read_bytes()[:9] in (b"REDIS0009", b"REDIS0010"):
        assert "add --standalone" in gyre("import", theirs.dump, "--prune", code=1)
        assert ours("MGET", "kept", "extra") == [b"1", b"1"]
        assert "1 deleted" in gyre("import", theirs.dump, "--prune", "--standalone")
        ours.do("SET extra 1")
        theirs.do("SELECT 1", "SET apart 1", "SAVE")
    assert "1 deleted" in gyre("import", theirs.dump, "--prune")
    assert ours("KEYS", "*") == [b"kept"]


def test_a_key_of_an_export_fails_alone(gyre, ours, tmp_path):
    ours.do(*(["SET", n, n] for n in range(100)))
    path = tmp_path / "out.rdb"
    gyre("export", path)
    exported = path.read_bytes()
    ours.do("FLUSHALL")
    # A string key in database 16, before all others.
    content = sealed(exported[:9] + b"\xfe\x10\0\x06beyond\x011" + exported[9:-8])
    assert "unsupported: 'beyond' in database 16" in gyre("import", "-", input=content, code=1)
    assert ours("DBSIZE") == 100
