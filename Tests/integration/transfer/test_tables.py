"""gyre export and gyre import with JSON Lines and CSV, on three nodes."""

import csv
import io
import json
import random
from pathlib import Path

from harness import Error, together, until

TEXTS = ["=1+1", "007", "-5", "'=x", "'tis", "TRUE", "MARCH1", "1/2", 'a,"b";c', "two\nlines", "cr\r\nlf", " ", "é😀", b"\xff\0"]


def exported(nodes, bucket):
    lines = nodes[0].gyre("export", "-", "--format=jsonl", f"--bucket={bucket}").stdout.split("\n")[:-1]
    return sorted(map(json.loads, lines), key=lambda row: row.get("key") or row["key_base64"])


def load(nodes, bucket, text, *flags, code=0):
    """Imports the text. Returns the output of the command, or its errors if it is expected to fail."""
    kind = "jsonl" if text[0] == "{" else "csv"
    result = nodes[0].gyre("import", "-", f"--format={kind}", f"--bucket={bucket}", *flags, input=text, code=code)
    return result.stderr if code else result.stdout


def ask(nodes, database, commands):
    replies = nodes[1].client().pipeline([["SELECT", database], *(one.split() if isinstance(one, str) else one for one in commands)])
    assert not any(isinstance(reply, Error) for reply in replies), replies
    return replies[1:]


def test_every_type_survives_export_and_import(nodes, tmp_path):
    writes = """INCRBY n 5|SET t v PXAT 4102444800123|RPUSH l b a b|PEXPIREAT l 4102444800000|ZADD z 0.1 a -inf b 1e300 c|HSET h f 1 g 2
        |HPEXPIREAT h 4102444800001 FIELDS 1 g|XADD x 1-1 f v f w|XADD x 2-1 f v|XADD x 3-1 f v|XDEL x 3-1|XGROUP CREATE x g 0
        |XREADGROUP GROUP g c COUNT 1 STREAMS x >|XGROUP CREATE e g $ MKSTREAM"""
    writes = [*writes.split("|"), ["SET", "empty", ""]]
    writes += [["SADD", "s", *TEXTS], ["RPUSH", "long", *range(2_000)], *(["SET", text, text] for text in TEXTS)]
    ask(nodes, 0, [*writes, "LPUSH long first", ["SET", "blob", random.Random(1).randbytes(90_000)]])
    before = exported(nodes, "redis")
    assert {"key": "l", "type": "list", "value": ["b", "a", "b"], "expires_at": "2100-01-01T00:00:00.000Z"} in before
    for name in "a.jsonl", "a.csv":
        nodes[0].gyre("export", tmp_path / name, "--bucket=redis")
    rows = list(csv.reader(io.StringIO((tmp_path / "a.csv").read_text("utf-8-sig"))))
    assert not any(cell.startswith(tuple("=+-@0123456789 ")) for row in rows for cell in row[:-1])
    with open(tmp_path / "saved.csv", "w", encoding="utf-16", newline="") as file:
        csv.writer(file, delimiter=";").writerows([["Our keys"], [], *rows, [""] * 8])
    for database, name in enumerate(["a.jsonl", "a.csv", "saved.csv"], 1):
        flags = [f"--bucket=redis:{database}", *(["--encoding=utf-16"] if name == "saved.csv" else [])]
        for outcome in "written", "equal":
            assert nodes[0].gyre("import", tmp_path / name, *flags).stdout.endswith(f": {len(before)} {outcome}\n")
        assert exported(nodes, f"redis:{database}") == before
    uses = """INCR n|PEXPIRETIME t|LPUSH l c|LRANGE l 0 -1|PEXPIRETIME l|ZRANGE z 0 -1 WITHSCORES|HINCRBY h f 1|HPEXPIRETIME h FIELDS 2 f g
        |XPENDING x g|XREADGROUP GROUP g c STREAMS x >|XADD x 3-* f v|TYPE e|SMEMBERS s|LRANGE long 0 -1|GET blob|DBSIZE"""
    uses = [*uses.split("|"), ["MGET", *TEXTS]]
    assert ask(nodes, 3, uses) == ask(nodes, 0, uses)
    nodes[0].gyre("import", tmp_path / "a.csv", "--bucket=redis:3", "--overwrite")
    assert exported(nodes, "redis:3") == before


def test_another_encoding_needs_the_option(nodes, tmp_path):
    file = tmp_path / "prices.csv"
    file.write_text("key;value\r\ntea;2\r\ncafé;3 €\r\n", "windows-1252")
    refusal = nodes[0].gyre("import", file, "--bucket=prices", code=74).stderr
    assert "line 3: the text is not valid UTF-8" in refusal and "--encoding" in refusal
    assert "unknown encoding" in nodes[0].gyre("import", file, "--bucket=prices", "--encoding=ansi", code=64).stderr
    assert "applies only to" in nodes[0].gyre("import", tmp_path / "dump.rdb", "--encoding=latin1", code=64).stderr
    assert not exported(nodes, "prices")
    nodes[0].gyre("import", file, "--bucket=prices", "--encoding=Windows-1252")
    assert [(row["key"], row["value"]) for row in exported(nodes, "prices")] == [("café", "3 €"), ("tea", "2")]


def test_siblings_stay_siblings(nodes):
    ask(nodes, 0, ["GYRE.PUT carts ann apples", "GYRE.PUT carts ann pears"])
    together(*(lambda node=node: node.gyre("incr", "--bucket=carts", "visits") for node in nodes))
    load(nodes, "carts", '{"key":"doc","value":"x","content_type":"text/x","metadata":{"a":"b"}}\n{"key":"s","type":"set","value":[1]}')
    before, text = exported(nodes, "carts"), nodes[0].gyre("export", "-", "--format=csv", "--bucket=carts").stdout
    assert [row["value"] for row in before] == ["apples", "pears", "x", ["1"], "3"] and before[2]["metadata"] == {"a": "b"}
    ask(nodes, 0, ["GYRE.PUT begun ann apples", "GYRE.PUT other ann plums"])
    for bucket, *flags in ["copy"], ["copy"], ["begun"], ["other", "--overwrite"]:
        load(nodes, bucket, text, *flags)
        assert exported(nodes, bucket) == before, bucket
    assert "has siblings" in load(nodes, "redis:4", text, code=74) and not exported(nodes, "redis:4")


def test_expiry_times_are_exact_in_a_bucket_with_siblings(nodes):
    expiry = "2100-01-01T00:00:00.123Z"
    load(nodes, "expiring", "key,value,expires_at\n" + "".join(f"k{index},v,{expiry}\n" for index in range(200)))
    assert [row["expires_at"] for row in exported(nodes, "expiring")] == [expiry] * 200


def test_nothing_is_replaced_without_overwrite(nodes, tmp_path):
    ask(nodes, 5, ["SADD a old", "SET gone mine"])
    text = "key,value,ttl,expires_at\na,new,,\nb,2,1000,\ngone,3,,2001-01-01T00:00:00Z\n"
    assert "2 written, 1 expired" in load(nodes, "redis:5", text, "--dry-run", "--overwrite") and ask(nodes, 5, ["DBSIZE"]) == [2]
    assert "--overwrite" in load(nodes, "redis:5", text, code=1)
    assert ask(nodes, 5, ["TYPE a"]) == ["set"] and 900 < ask(nodes, 5, ["TTL b"])[0] <= 1000
    load(nodes, "redis:5", text, "--overwrite")
    assert ask(nodes, 5, ["MGET a gone"]) == [["new", "mine"]]
    (tmp_path / "mine.csv").write_text("mine")
    assert "exists" in nodes[0].gyre("export", tmp_path / "mine.csv", code=64).stderr and (tmp_path / "mine.csv").read_text() == "mine"


def test_a_wrong_last_line_writes_nothing(nodes):
    good = "key,value\n" + "".join(f"k{number},v\n" for number in range(1_000))
    for last, cause in (
        ('x,"cut', "truncated"),
        ("x," + "v" * (32 << 20) + "v", "too large"),
        ("k" * 4097 + ",v", "4096"),
        ("k0,v", "line 2"),
    ):
        said = load(nodes, "untouched", good + last, code=74)
        assert "line 1002: " in said and cause in said, said
    assert not exported(nodes, "untouched")


def test_other_tables_have_a_key_column(nodes):
    load(nodes, "redis:6", "Name;ID;Zip\nAnn;u1;01234\n", "--key-column=id")
    load(nodes, "redis:6", '{"id": 7, "price": 1.10}', "--key-column=id")
    assert ask(nodes, 6, ["HGETALL u1", "GET 7"]) == [["Name", "Ann", "Zip", "01234"], '{"id": 7, "price": 1.10}']


def test_invalid_json_is_not_stored_as_a_document(nodes):
    said = load(nodes, "documents", '{"id": 1}\n{"id": 2, "price": 01,}\n', "--key-column=id", code=74)
    assert "line 2: invalid JSON" in said and not exported(nodes, "documents"), said


def test_a_file_name_of_another_format_is_refused(nodes, tmp_path):
    for name, *flags in (
        ["o.csv.gz", "--bucket=redis"],
        ["o.csv.gz"],
        ["o.rdb.gz"],
        ["o.xlsx"],
        ["o.csv", "--format=jsonl"],
        ["o.rdb", "--format=csv"],
    ):
        assert name in nodes[0].gyre("export", tmp_path / name, *flags, code=64).stderr and not (tmp_path / name).exists()
    nodes[0].gyre("export", tmp_path / "dump", "--database=0")
    assert (tmp_path / "dump").read_bytes().startswith(b"REDIS")


def test_the_directory_of_a_new_file_is_synced(cluster, nodes, tmp_path):
    def synced(*words):
        result = nodes[0].gyre(*words, cwd=tmp_path, env=cluster.preload("print_fsync"))
        return [Path(one.removeprefix("fsync ")) for one in result.stderr.splitlines() if one.startswith("fsync ")]

    ask(nodes, 0, ["SET k v"])
    (tmp_path / "out").mkdir()
    (tmp_path / "a.jsonl").touch()
    assert synced("export", "out/synced.csv", "--bucket=redis")[-1] == tmp_path.resolve() / "out"
    assert synced("export", "a.jsonl", "--bucket=redis", "--overwrite")[-1] == tmp_path.resolve()
    assert tmp_path.resolve() / "out" in synced("backup", "out/backups")


def test_an_import_survives_the_loss_of_a_node(nodes):
    def kill():
        until(lambda: ask(nodes, 7, ["EXISTS k0"]) == [1], "the import has begun")
        nodes[2].kill()

    wanted = {f"k{number}": f"{number}" for number in range(5_000)}
    together(kill, lambda: load(nodes, "redis:7", "key,value\n" + "".join(f"{key},{value}\n" for key, value in wanted.items())))
    assert {row["key"]: row["value"] for row in exported(nodes, "redis:7")} == wanted
