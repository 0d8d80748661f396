"""Secondary indexes on five nodes with default settings, through every interface."""

import email
import json
import random

import pytest
from harness import is_error, until
from rows import batch, found, query, results, rows, run_all, values

TEXTS = ["a", "a b", "a!", "ab", "b", "é", "z" * 512]
NUMBERS = [-(2**63), -256, -1, 0, 1, 9, 10, 256, 2**63 - 1]


def put(key, value="v", **indexes):
    return {"op": "put", "key": key, "value": value, "indexes": indexes}


@pytest.fixture(scope="module")
def nodes(module_cluster):
    return module_cluster(5)


@pytest.fixture(scope="module")
def people(nodes):
    """The pairs of term and key in each index of the bucket `people`."""
    chance = random.Random(3)
    terms = {f"k{number}": {"t_bin": chance.sample(TEXTS, 2), "n_int": chance.sample(NUMBERS, number % 3)} for number in range(700)}
    run_all(nodes[0], [put(key, **indexes) for key, indexes in terms.items()], "people")
    return {index: sorted((term, key) for key in terms for term in terms[key][index]) for index in ("t_bin", "n_int")}


def test_random_bounds_give_the_same_rows_as_a_sorted_list(nodes, people):
    chance = random.Random(4)
    for _ in range(60):
        index, choices = chance.choice([("t_bin", [*TEXTS, "a\0", "aa"]), ("n_int", [*NUMBERS, 5])])
        bounds = {name: chance.choice(choices) for name in ("from", "to") if chance.random() < 0.6}
        if index == "t_bin" and chance.random() < 0.3:
            bounds["prefix"] = chance.choice(choices)
        if chance.random() < 0.2:
            bounds["term"] = chance.choice(choices[:7])
        expected = [
            (term, key)
            for term, key in people[index]
            if bounds.get("from", term) <= term <= bounds.get("to", term)
            and bounds.get("term", term) == term
            and str(term).startswith(bounds.get("prefix", ""))
        ]
        reverse = chance.random() < 0.5
        options = {"reverse": str(reverse).lower(), "limit": chance.choice([70, 1000]), "keys_only": chance.choice(["true", "false"])}
        assert found(nodes, "people", index, **bounds, **options) == (expected[::-1] if reverse else expected), bounds


def test_headers_are_stored_returned_and_replaced(nodes):
    path = "/buckets/headers/keys/ada"
    headers = {"X-Riak-Index-Email_BIN": "ada@example.com, a,b", "X-Riak-Index-year_int": "1815,01852, 1815"}
    assert nodes[0].http("PUT", path, "v", headers).status == 204
    read = nodes[1].http("GET", path).headers
    assert (read["X-Riak-Index-email_bin"], read["X-Riak-Index-year_int"]) == ("ada@example.com, a,b", "1815, 1852")
    (row,) = rows(nodes, "headers", index="year_int", term=1852)
    (sibling,) = row["siblings"]
    assert (sibling["indexes"], sibling["metadata"]) == ({"email_bin": ["ada@example.com", "a,b"], "year_int": [1815, 1852]}, [])
    assert nodes[2].http("PUT", path, "w", {"X-Riak-Index-year_int": "1900", "X-Riak-Vclock": row["context"]}).status == 204
    assert (found(nodes, "headers", "year_int"), found(nodes, "headers", "email_bin")) == ([(1900, "ada")], [])
    assert nodes[3].http("DELETE", path).status == 204
    assert found(nodes, "headers", "year_int") == []


@pytest.mark.parametrize("bucket", ["siblings", "siblings@ordered"])
def test_a_key_is_found_by_the_terms_of_its_visible_siblings(nodes, bucket):
    run_all(nodes[0], [put("k", "lasting", t_bin=["both", "first"])], bucket)
    run_all(nodes[1], [put("k", "brief" * 10_000, t_bin=["both", "second"]) | {"ttl": "3s"}], bucket)
    assert found(nodes, bucket, "t_bin", keys_only="true") == [("both", "k"), ("first", "k"), ("second", "k")]
    assert nodes[2].gyre("query", "--bucket", bucket, "--index=t_bin", "--term=first").stdout == "first\tk\tlasting\n"
    until(lambda: found(nodes, bucket, "t_bin") == [("both", "k"), ("first", "k")], "the sibling has expired")


@pytest.mark.parametrize("setting", ["conflicts=lww", "strict=on"])
def test_only_the_latest_value_counts_where_reads_return_one(nodes, setting):
    bucket = setting.split("=")[0]
    nodes[0].gyre("bucket", "set", bucket, setting)
    for number, node in enumerate(nodes):
        until(lambda node=node: node.json("bucket", "show", bucket)["conflicts"] == "lww", "the node has the property")
        run_all(node, [put("k", str(number), n_int=number)], bucket)
    assert found(nodes, bucket, "n_int") == [(4, "k")]


@pytest.mark.parametrize(
    ("indexes", "cause"),
    [
        ({"email": "a"}, "_bin or _int"),
        ({"n_int": "old"}, "integer"),
        ({"n_int": 1.5}, "integer"),
        ({"n_int": 2**63}, "integer"),
        ({"t_bin": ""}, "512 bytes"),
        ({"t_bin": "a\nb"}, "control"),
        ({"n_int": list(range(65))}, "64 terms"),
        ({"t_bin": [str(number) * 512 for number in range(8)]}, "4096 bytes"),
        (["t_bin"], "object"),
    ],
)
def test_invalid_terms_change_nothing(nodes, indexes, cause):
    response = batch(nodes[0], [put("a"), put("b") | {"indexes": indexes}], "refused")
    assert response.status == 400 and cause in response.json()["message"], response.text
    assert nodes[0].http("GET", "/buckets/refused/keys/a").status == 404


def test_invalid_queries_and_terms_in_a_redis_database_are_refused(nodes):
    for bounds in {"index": "name"}, {"term": "a"}, {"index": "n_int", "from": "a"}, {"index": "n_int", "prefix": 1}:
        assert query(nodes[0], "people", **bounds).status == 400, bounds
    for path in "t_bin/a/z?term_regex=a", "t_bin/a?max_results=0", "t_bin/a?continuation=x", "$key/a/z", "$bucket/_":
        assert nodes[0].http("GET", f"/buckets/people/index/{path}").status == 400, path
    assert nodes[0].http("PUT", "/buckets/redis/keys/k", "v", {"X-Riak-Index-t_bin": "a"}).status == 400
    assert batch(nodes[0], [put("a"), put("k", t_bin="a")], "redis").status == 400
    assert query(nodes[0], "redis", index="t_bin").status == 400
    assert is_error(nodes[0].client()("GYRE.PUT", "redis", "k", "v", "INDEX", "t_bin", "a"), "ERR")
    assert nodes[0].client()("EXISTS", "a", "k") == 0


def test_an_increment_does_not_drop_terms(nodes):
    run_all(nodes[0], [put("k", "5", n_int=1)], "numbers")
    assert "terms" in nodes[1].gyre("incr", "--bucket=numbers", "k", code=64).stderr
    assert nodes[2].http("POST", "/buckets/numbers/counters/k", "1").status == 400
    assert nodes[3].gyre("query", "--bucket=numbers", "--index=n_int").stdout == "1\tk\t5\n"


def test_riak_routes_return_all_results_or_full_pages(nodes, people):
    def get(path):
        response = nodes[1].http("GET", path)
        assert response.status == 200, response.text
        return response

    whole = "/buckets/people/index/t_bin/a/%FF"
    keys = [key for _, key in people["t_bin"]]
    assert get(f"{whole}?timeout=0&pagination_sort=true").json() == {"keys": keys}
    first = get(f"/types/default{whole}?max_results=1100&return_terms=true").json()
    rest = get(f"{whole}?max_results=1100&return_terms=true&continuation={first['continuation']}").json()
    assert first["results"] + rest["results"] == [{term: key} for term, key in people["t_bin"]]
    assert len(first["results"]) == 1100 and "continuation" not in rest
    assert get("/buckets/people/index/t_bin/a+b").json() == {"keys": [key for term, key in people["t_bin"] if term == "a b"]}
    assert get("/buckets/people/index/n_int/2/8").json() == {"keys": []}
    stream = get(f"{whole}?stream=true&max_results=1100")
    message = email.message_from_string(f"Content-Type: {stream.headers['Content-Type']}\r\n\r\n{stream.text}")
    *parts, last = [json.loads(part.get_payload()) for part in message.get_payload()]
    assert [key for part in parts for key in part["keys"]] == keys[:1100] and last == {"continuation": first["continuation"]}
    run_all(nodes[0], [put(key) for key in "abc"], "riak@ordered")
    assert get("/buckets/riak@ordered/index/$key/b/c").json() == {"keys": ["b", "c"]}
    assert get("/buckets/riak@ordered/index/$bucket/_").json() == {"keys": ["a", "b", "c"]}


def test_the_command_line_and_redis_write_and_find_terms(nodes):
    nodes[0].gyre("put", "--bucket=clients", "ada", "v", "--index", "n_int=-5", "--index=t_bin=a=b", "--index=n_int=7")
    client = nodes[1].client()
    assert not is_error(client("GYRE.PUT", "clients", "bob", "w", "INDEX", "n_int", 3, "CONTENTTYPE", "text/plain", "index", "n_int", 8))
    assert nodes[2].gyre("query", "--bucket=clients", "--index=n_int", "--from", "-5", "--to=3").stdout == "-5\tada\tv\n3\tbob\tw\n"
    assert nodes[2].json("query", "--bucket=clients", "--index=t_bin", "--term=a=b", "--keys-only")["rows"] == [
        {"key": "ada", "term": "a=b"}
    ]
    assert nodes[2].json("get", "--bucket=clients", "ada")["siblings"][0]["indexes"] == {"n_int": [-5, 7], "t_bin": ["a=b"]}
    assert "index t_bin=a=b" in nodes[2].gyre("get", "--bucket=clients", "ada", "--head").stdout
    cursor, [(key, term, _, [sibling])] = client("GYRE.QUERY", "clients", "INDEX", "n_int", "TERM", 8)
    assert (cursor, key, term, sibling[:2]) == (None, "bob", "8", ["w", "text/plain"])
    assert "NAME=TERM" in nodes[0].gyre("put", "k", "v", "--index=n_int", code=64).stderr
    assert is_error(client("GYRE.PUT", "clients", "k", "v", "INDEX", "n_int"), "ERR")


def test_an_import_indexes_columns_and_an_export_keeps_the_terms(nodes, tmp_path):
    file = tmp_path / "people.csv"
    file.write_text('id,Born,name\nada,1815.0,"Lovelace, Ada"\nbob,,Bob\ncy,NA,\n')
    nodes[0].gyre("import", file, "--bucket=imported", "--key-column=id", "--index-column=year_int=born", "--index-column=name_bin=name")
    (row,) = rows(nodes, "imported", index="year_int")
    assert (row["term"], values(row)) == (1815, ['{"id":"ada","Born":"1815.0","name":"Lovelace, Ada"}'])
    for suffix in "jsonl", "csv":
        nodes[0].gyre("export", tmp_path / f"out.{suffix}", "--bucket=imported")
        nodes[0].gyre("import", tmp_path / f"out.{suffix}", f"--bucket={suffix}")
        assert found(nodes, suffix, "name_bin") == [("Bob", "bob"), ("Lovelace, Ada", "ada")]
    lines = tmp_path / "tags.jsonl"
    lines.write_text('{"id":1,"tags":["x","y"]}\n{"id":2}\n{"id":3,"tags":null}\n')
    nodes[0].gyre("import", lines, "--bucket=tagged", "--key-column=id", "--index-column=tag_bin=tags")
    assert found(nodes, "tagged", "tag_bin") == [("x", "1"), ("y", "1")]
    for column, cause in ("year_int=name", "integer"), ("year_int=bron", "bron"), ("year=born", "_int"), ("born", "INDEX=COLUMN"):
        refused = nodes[0].gyre("import", file, "--bucket=none", "--key-column=id", f"--index-column={column}", code=None)
        assert refused.code != 0 and cause in refused.stderr, refused
    nodes[0].gyre("import", file, "--bucket=redis", "--key-column=id", "--index-column=year_int=born", "--dry-run", code=64)
    assert results(nodes[0], [{"op": "get", "key": "ada"}], "none")[0]["status"] == 404
