"""Queries of ordered buckets on five nodes with default settings, through every interface."""

import base64
import random

import pytest
from harness import is_error, until
from rows import BUCKET, keys, pages, put_all, query, results, rows, run_all, values

KEYS = sorted([f"s{sensor}/{minute:04}" for sensor in range(12) for minute in range(150)] + ["s1", "s1/", "s1.", "s10", "é/1"])


@pytest.fixture(scope="module")
def nodes(module_cluster):
    nodes = module_cluster(5)
    put_all(nodes[0], random.Random(1).sample(KEYS, len(KEYS)))
    return nodes


def test_random_bounds_give_the_same_rows_as_a_sorted_list(nodes):
    chance = random.Random(2)
    for _ in range(60):
        bounds = {name: chance.choice(KEYS)[: chance.randrange(1, 9)] for name in ("prefix", "from", "to") if chance.random() < 0.5}
        expected = [
            key for key in KEYS if key.startswith(bounds.get("prefix", "")) and bounds.get("from", "") <= key <= bounds.get("to", key)
        ]
        reverse = chance.random() < 0.5
        found = rows(nodes, **bounds, reverse=str(reverse).lower(), limit=chance.choice([17, 100, 1000]))
        assert [row["key"] for row in found] == (expected[::-1] if reverse else expected), bounds
        assert all(values(row) == [row["key"]] for row in found)


def test_the_default_limit_is_100_and_keys_only_omits_the_values(nodes):
    assert [len(page) for page in pages(nodes, prefix="s7/")] == [100, 50]
    assert rows(nodes, prefix="s7/0149", keys_only="true") == [{"key": "s7/0149"}]


def test_a_row_has_the_siblings_and_the_context_of_a_get(nodes):
    bucket = "siblings@ordered"
    for value in "ab":
        run_all(nodes[0], [{"op": "put", "key": "g/1", "value": value, "content_type": "text/plain"}], bucket)
    (row,) = rows(nodes, bucket)
    single = nodes[1].http("GET", f"/buckets/{bucket}/keys/g/1", headers={"Accept": "application/vnd.gyre.siblings+json"}).json()
    assert row == {"key": "g/1"} | single and values(row) == ["a", "b"]
    run_all(nodes[2], [{"op": "put", "key": "g/1", "value": "merged", "context": row["context"]}], bucket)
    assert [values(row) for row in rows(nodes, bucket)] == [["merged"]]


def test_deleted_and_expired_keys_are_no_rows(nodes):
    bucket = "endings@ordered"
    put_all(nodes[0], [f"g/{number:04}" for number in range(1500)], bucket)
    run_all(nodes[1], [{"op": "delete", "key": f"g/{number:04}"} for number in range(1, 1499)], bucket)
    run_all(nodes[1], [{"op": "put", "key": "g/brief", "value": "v", "ttl": "1s"}], bucket)
    until(lambda: keys(nodes, bucket, prefix="g/", limit=1) == ["g/0000", "g/1499"], "the value has expired")


def test_binary_keys_counters_and_collections(nodes):
    bucket = "kinds@ordered"
    binary = base64.b64encode(b"g/\xff").decode()
    run_all(nodes[0], [{"op": "put", "key_base64": binary, "value_base64": "/wA="}], bucket)
    assert nodes[0].http("POST", f"/buckets/{bucket}/counters/g/count", "5").status == 204
    for key, update in ("set", '{"add":"a"}'), ("empty", '{"add":"a"}'), ("empty", '{"remove":"a"}'):
        assert nodes[0].http("POST", f"/types/sets/buckets/{bucket}/datatypes/g/{key}", update).status == 204
    counter, collection, other = rows(nodes, bucket, prefix="g/")
    assert values(counter) == ["5"]
    assert (collection["key"], collection["type"], "siblings" in collection) == ("g/set", "set", False)
    assert (other["key_base64"], other["siblings"][0]["value_base64"]) == (binary, "/wA=")
    assert len(rows(nodes, bucket, prefix=b"g/\xff")) == 1
    assert len(rows(nodes, bucket, keys_only="true")) == 3


def test_a_strict_bucket_can_be_ordered(nodes):
    bucket = "strict@ordered"
    nodes[0].gyre("bucket", "set", bucket, "strict=on")
    for node in nodes:
        put_all(node, ["g/1", "g/2"], bucket)
    assert results(nodes[0], [{"op": "delete", "key": "g/1"}], bucket)[0]["status"] == 204
    assert [(row["key"], set(values(row))) for row in rows(nodes, bucket)] == [("g/2", {"g/2"})]


@pytest.mark.parametrize(
    ("parameters", "cause"),
    [
        ({"bucket": "plain"}, "ordered bucket"),
        ({"limit": 0}, "limit"),
        ({"limit": 1001}, "limit"),
        ({"reverse": "perhaps"}, "reverse"),
        ({"cursor": "qAAAAAAAAAAAAAAAA"}, "cursor"),
        ({"from": "k" * 4097}, "from"),
        ({"to": ""}, "'to'"),
        ({"r": 4}, "number of replicas"),
        ({"start": "a"}, "start"),
    ],
)
def test_an_invalid_query_names_its_cause(nodes, parameters, cause):
    response = query(nodes[0], **parameters)
    assert response.status == 400 and cause in response.json()["message"], response.text


def test_a_cursor_belongs_to_its_bounds(nodes):
    cursor = query(nodes[0], prefix="s7/", limit=1).json()["cursor"]
    assert query(nodes[1], prefix="s8/", cursor=cursor).status == 400
    assert keys(nodes, prefix="s7/", cursor=cursor)[0] == "s7/0001"


def test_the_command_line_prints_all_rows_or_a_cursor(nodes):
    words = ["query", "--bucket", BUCKET]
    assert nodes[0].gyre(*words, "--keys-only").stdout.splitlines() == KEYS
    assert nodes[0].json(*words) == {"rows": rows(nodes), "cursor": None}
    first = nodes[0].gyre(*words, "--prefix=s7/", "--reverse", "--limit=2")
    assert first.stdout == "s7/0149\ts7/0149\ns7/0148\ts7/0148\n"
    rest = nodes[1].json(*words, "--prefix=s7/", "--reverse", "--cursor", first.stderr.split()[-1])
    assert len(rest["rows"]) == 148
    assert "ordered bucket" in nodes[0].gyre("query", "--bucket=plain", code=64).stderr


def test_a_redis_query_sees_the_earlier_writes_of_its_pipeline(nodes):
    client = nodes[0].client()
    commands = []
    for number in range(50):
        commands += [
            ["GYRE.PUT", "redis@ordered", f"g/{number:02}", number],
            ["GYRE.QUERY", "redis@ordered", "prefix", "g/", "REV", "LIMIT", 1],
        ]
    for number, (cursor, [(key, term, _, siblings)]) in enumerate(client.pipeline(commands)[1::2]):
        assert (key, term, siblings[0][0], cursor is None) == (f"g/{number:02}", None, str(number), number == 0)
    cursor, _ = client("GYRE.QUERY", "redis@ordered", "FROM", "g/10", "TO", "g/12", "LIMIT", 2)
    cursor, rest = client("GYRE.QUERY", "redis@ordered", "FROM", "g/10", "TO", "g/12", "CURSOR", cursor)
    assert (cursor, [row[0] for row in rest]) == (None, ["g/12"])
    for invalid in ["plain"], [BUCKET, "LIMIT", 0], [BUCKET, "FROM"], [BUCKET, "REV", "REV"], [BUCKET, "CURSOR", "x"]:
        assert is_error(client("GYRE.QUERY", *invalid), "ERR"), invalid


def test_the_status_page_gets_the_keys_in_order(nodes):
    path = f"/v1/keys?bucket={BUCKET}&limit=1000"
    first = nodes[0].http("GET", path).json()
    second = nodes[1].http("GET", f"{path}&cursor={first['cursor']}").json()
    assert [row["key"] for row in first["keys"] + second["keys"]] == KEYS and second["cursor"] is None


def test_the_benchmark_and_the_metrics_count_queries(nodes):
    def counted():
        return sum(count for node in nodes for labels, count in node.metrics("gyre_requests_total").items() if '"query"' in labels)

    before = counted()
    report = nodes[0].gyre("bench", "--workload=range", "--keys=2000", "--ops=300")
    assert "range" in report.stdout
    until(lambda: counted() >= before + 300, "the metrics count the queries")


def test_a_csv_file_becomes_a_time_series(nodes, tmp_path):
    file = tmp_path / "readings.csv"
    file.write_text("Sensor;At;n;value\ns7;2026-01-05T11:30:00+01:00;10;20.5\ns7;2026-01-05 10:00:00Z;9;\n\ns8;2026-01-05T09:00:00Z;1;3\n")
    nodes[0].gyre("import", file, "--bucket=times@ordered", "--key-column=sensor", "--key-column=at:time")
    found = rows(nodes, "times@ordered", prefix="s7/")
    assert [row["key"] for row in found] == ["s7/2026-01-05T10:00:00.000Z", "s7/2026-01-05T10:30:00.000Z"]
    assert values(found[1]) == ['{"Sensor":"s7","At":"2026-01-05T11:30:00+01:00","n":"10","value":"20.5"}']
    nodes[0].gyre("import", file, "--bucket=numbers@ordered", "--key-column=sensor", "--key-column=n:int")
    assert keys(nodes, "numbers@ordered", prefix="s7/") == [f"s7/{9:020}", f"s7/{10:020}"]
    spellings = ["2026-01-05 10:00Z", "2026-01-05 10:00:01 UTC", "2026-01-05 11:00:02 +0100", "2026-01-05 10:00:03", "2026-01-06"]
    times = tmp_path / "times.csv"
    times.write_text("at,n\n" + "".join(f"{time},1\n" for time in spellings))
    assert "at:utc" in nodes[0].gyre("import", times, "--bucket=utc@ordered", "--key-column=at:time", code=74).stderr
    nodes[0].gyre("import", times, "--bucket=utc@ordered", "--key-column=at:utc")
    assert keys(nodes, "utc@ordered") == [f"2026-01-05T10:00:0{second}.000Z" for second in range(4)] + ["2026-01-06T00:00:00.000Z"]
    refused = nodes[0].gyre("import", file, "--bucket=none@ordered", "--key-column=sensor", "--key-column=value:int", code=None)
    assert refused.code != 0 and "value" in refused.stderr and keys(nodes, "none@ordered") == []
