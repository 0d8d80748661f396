"""An export contains everything that it does not name as omitted, and the files of other programs import."""

import json
import shlex

import pytest
from harness import Error

MAP = "/types/maps/buckets/pages/datatypes/home"


def rows(node):
    return sorted(node.gyre("export", "-", "--format=jsonl", "--all-buckets").stdout.splitlines())


def post(node, path, document):
    assert node.http("POST", path, json.dumps(document), headers={"Content-Type": "application/json"}).status == 204


def values(node, key):
    return sorted(sibling["value_base64"] for sibling in node.json("get", key)["siblings"])


@pytest.mark.parametrize("name", ["all.jsonl", "all.csv"])
def test_all_buckets_survive_a_round_trip(cluster, tmp_path, name):
    (source,), (target,) = (cluster(1, prefix=prefix, replicas=1, partitions=8) for prefix in ("source", "target"))
    inner = {"update": {"likes_counter": -3, "tags_set": {"add": "a"}, "seen_flag": "enable"}}
    post(source, MAP, {"update": {"visits_counter": 2, "zip_register": "2", "inner_map": inner}})
    source.client().pipeline([["SET", "k", "redis"], ["HINCRBY", "h", "n", 5], ["HEXPIREAT", "h", 4102444800, "FIELDS", 1, "n"]])
    # Values that replace a counter carry its tally, but are ordinary siblings.
    source.gyre("incr", "k")
    context = source.json("get", "k")["context"]
    for value in "left", "right":
        source.gyre("put", "k", value, f"--context={context}")
    source.gyre("put", "--bucket=sessions", "permanent", "v")
    for node in source, target:
        node.gyre("bucket", "set", "sessions", "ttl=1h")

    said = source.gyre("export", tmp_path / f"default-{name}", code=2).stderr
    assert "redis, sessions" in said and "--all-buckets" in said
    assert "default" in source.json("export", tmp_path / "dump.rdb")["omitted_buckets"]
    source.gyre("export", tmp_path / name, "--all-buckets")
    assert "omit --bucket" in target.gyre("import", tmp_path / name, "--bucket=one", code=74).stderr
    for outcome in "written", "equal":
        assert target.gyre("import", tmp_path / name).stdout == f"copied to 4 buckets: 5 {outcome}\n"
    assert rows(target) == rows(source)
    assert values(target, "k") == values(source, "k") and len(values(target, "k")) == 2
    assert target.json("get", "--bucket=sessions", "permanent")["siblings"][0]["ttl_s"] is None
    for node in source, target:
        post(node, MAP, {"update": {"visits_counter": 1}})
    shown = target.http("GET", MAP).json()["value"]
    assert shown == source.http("GET", MAP).json()["value"] and (shown["visits_counter"], shown["zip_register"]) == (3, "2")


def test_the_notes_of_a_restore_are_not_exported(cluster, tmp_path):
    (source,), (target,) = (cluster(1, prefix=prefix, replicas=1, partitions=8) for prefix in ("source", "target"))
    source.gyre("put", "cart", "apples")
    source.gyre("backup", tmp_path / "backup")
    target.gyre("restore", tmp_path / "backup")
    assert target.gyre("keys", "--bucket=gyre").stdout.startswith("restored/")

    assert target.json("export", tmp_path / "default.jsonl")["omitted_buckets"] == []
    assert target.gyre("export", tmp_path / "all.jsonl", "--all-buckets").stdout == "exported: 1 key from 1 bucket\n"
    target.gyre("put", "--bucket=gyre", "restored/by hand", "pears")
    assert target.json("export", tmp_path / "other.jsonl", code=2)["omitted_buckets"] == ["gyre"]
    assert sorted(json.loads(row)["key"] for row in rows(target)) == ["cart", "restored/by hand"]


def test_the_counters_of_a_map_survive_an_rdb_file_that_redis_loads(cluster):
    (source,), (target,) = (cluster(1, prefix=prefix, replicas=1, partitions=8) for prefix in ("source", "target"))
    redis = cluster.redis(start=False)
    path = "/types/maps/buckets/redis/datatypes/home"
    fields = {f"{number}_{'counter' if number % 3 else 'register'}": number if number % 3 else "7" for number in range(20)}
    post(source, path, {"update": fields | {"inner_map": {"update": {"likes_counter": -3}}}})
    source.client().pipeline([["HINCRBY", "h", "n", 5], ["EXPIREAT", "h", 4102444800], ["HSET", "plain", "n", 5]])
    source.gyre("export", redis.data / "dump.rdb")
    redis.start()
    assert redis.client().pipeline([["HINCRBY", "h", "n", 1], ["HGET", "home", 19], ["DBSIZE"]]) == [6, "19", 3]

    target.gyre("import", redis.data / "dump.rdb")
    assert target.http("GET", path).json()["value"] == fields | {"inner_map": {"likes_counter": -3}}
    assert rows(target) == rows(source)
    post(target, path, {"update": {"19_counter": 1}})
    assert target.http("GET", path).json()["value"]["19_counter"] == 20

    source.client()("HEXPIREAT", "h", 4102444000, "FIELDS", 1, "n")
    source.gyre("export", cluster.directory / "later.rdb")
    target.gyre("import", cluster.directory / "later.rdb", "--overwrite")
    assert rows(target) == rows(source)


def test_an_rdb_file_is_not_silently_empty_or_without_siblings(cluster, tmp_path):
    (node,) = cluster(1, replicas=1, partitions=8)
    node.gyre("put", "k", "v")
    assert "(default)" in node.gyre("export", tmp_path / "empty.rdb", code=2).stderr
    node.gyre("bucket", "set", "redis:1", "conflicts=siblings")
    for value in "ab":
        node.gyre("put", "--bucket=redis:1", "--blind", "k", value)
    assert "has siblings" in node.gyre("export", tmp_path / "one.rdb", code=3).stderr and not (tmp_path / "one.rdb").exists()


MONGO = '{"_id":{"$oid":"65a1f0c2e4b0a1b2c3d4e5f6"},"at":{"$date":"2030-01-01T00:00:00Z"}}'
ANN = ["name", "Ann", "note", "'07"]
EXPORTS = {
    "mongoexport.json": (MONGO + "\n", "--key-column=_id", "65a1f0c2e4b0a1b2c3d4e5f6", MONGO),
    "mongoexport-long.json": ('{"_id":{"$numberLong":"7"}}\n', "--key-column=_id", "7", '{"_id":{"$numberLong":"7"}}'),
    "pandas.csv": (",id,name,note\n0,7,Ann,'07\n", "--key-column=id", "7", ANN),
    "pandas-pairs.csv": (",key,value\n0,7,Ann\n", "", "7", "Ann"),
    "pandas.json": ('{"id":{"0":6,"1":7},"price":{"0":null,"1":1.0}}', "--key-column=id", "7", '{"id":7,"price":1.0}'),
    "r.csv": ('"","id","name","note"\n"1",7,"Ann","\'07"\n', "--key-column=id", "7", ANN),
    "r-row-names.csv": ('"";"name";"note"\n"first row";"Ann";"\'07"\n', "--key-column ''", "first row", ANN),
    "r-jsonlite.json": ('[{"id":6},\n {"id":7,"price":1.50}\n]\n', "--key-column=id", "7", '{"id":7,"price":1.50}'),
    "postgres.csv": ("7,Ann,'07\n", "--key-column=id --columns=id,name,note", "7", ANN),
    "postgres.txt": ('7\t"A"\\tb\\\\\t\\N\n', "--key-column=id --columns=id,a,b --postgres-text", "7", ["a", '"A"\tb\\', "b", ""]),
    "excel.csv": ("\ufeffid;name;note;;\r\n7;Ann;'07;;\r\n;;;;\r\n", "--key-column=id", "7", ANN),
}


@pytest.mark.parametrize("name", EXPORTS)
def test_the_default_output_of_other_programs_imports(nodes, tmp_path, name):
    text, flags, key, value = EXPORTS[name]
    (tmp_path / name).write_bytes(text.encode())
    nodes[0].gyre("import", tmp_path / name, "--bucket=redis", *shlex.split(flags))
    assert nodes[0].client()("GET" if isinstance(value, str) else "HGETALL", key) == value


@pytest.mark.parametrize(
    ("kind", "text", "message"),
    [
        ("csv", ",id,name\nMazda,7,Ann\n", "line 2: cell 1 has no column"),
        ("jsonl", '{"id":{"a":1},"b":2}\n', 'line 1: "id" is an object'),
        ("jsonl", '[{"id":1},{"id":1}]', 'record 2: the key "1" already appears in record 1'),
    ],
)
def test_data_that_would_be_dropped_is_refused(nodes, kind, text, message):
    assert message in nodes[0].gyre("import", "-", f"--format={kind}", "--key-column=id", input=text, code=74).stderr


def test_a_long_list_in_a_gyre_source_is_refused_at_the_start(cluster, nodes):
    (source,) = cluster(1, replicas=1, partitions=8)
    replies = source.client().pipeline([["SET", "other", 1], *[["RPUSH", "q", "x" * (1 << 20)]] * 34])
    assert not any(isinstance(reply, Error) for reply in replies)
    for flag in "--scan", "--follow":
        said = nodes[0].gyre("import", f"redis://{source.host}:{source.ports['resp']}", flag, code=64, timeout=60).stderr
        assert "unsupported: 'q'" in said and "nothing was written" in said
    assert nodes[0].client()("DBSIZE") == 0
