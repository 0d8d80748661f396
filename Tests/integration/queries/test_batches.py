"""Batches of gets, puts and deletes, over HTTP and with `gyre batch`."""

import json

import pytest
from rows import batch, put_all, query, results, run_all, values

PUT = {"op": "put", "key": "untouched", "value": "v"}


@pytest.fixture(scope="module")
def nodes(module_cluster):
    return module_cluster(5)


def statuses(found):
    return [result["status"] for result in found]


def test_each_operation_has_its_own_result_in_request_order(nodes):
    put_all(nodes[0], ["a", "d"], "b")
    put = {"op": "put", "key": "b", "value": "x", "content_type": "text/plain", "ttl": "30m"}
    others = [{"op": "get", "key": "a"}, {"op": "delete", "key": "c"}, {"op": "delete", "key": "d"}, {"op": "get", "key": "e"}]
    found = results(nodes[1], [*others, put], "b")
    assert [(result["key"], result["status"]) for result in found] == [("a", 200), ("c", 404), ("d", 204), ("e", 404), ("b", 204)]
    assert values(found[0]) == ["a"] and found[3]["siblings"] == [] and found[3]["context"]
    written, deleted = results(nodes[2], [{"op": "get", "key": "b"}, {"op": "get", "key": "d"}], "b")
    (sibling,) = written["siblings"]
    assert sibling["content_type"] == "text/plain" and 1_700_000 < sibling["ttl_ms"] <= 1_800_000 and deleted["status"] == 404
    assert results(nodes[0], [], "b") == []


def test_a_context_replaces_only_the_values_that_it_covers(nodes):
    (first,) = results(nodes[0], [{"op": "put", "key": "k", "value": "first"}], "contexts")
    run_all(nodes[1], [{"op": "put", "key": "k", "value": "second"}], "contexts")
    run_all(nodes[2], [{"op": "delete", "key": "k", "context": first["context"]}], "contexts")
    assert values(results(nodes[3], [{"op": "get", "key": "k"}], "contexts")[0]) == ["second"]


def test_a_batch_in_a_redis_database_behaves_like_set(nodes):
    client = nodes[0].client()
    assert client.pipeline([["SET", "old", 1], ["HSET", "hash", "f", "v"]]) == ["OK", 1]
    run_all(nodes[1], [{"op": "put", "key": "old", "value": "2"}, {"op": "delete", "key": "hash"}], "redis")
    assert client.pipeline([["GET", "old"], ["EXISTS", "hash"]]) == ["2", 0]


@pytest.mark.parametrize(
    ("operation", "cause"),
    [
        ({"op": "patch", "key": "k"}, "'op'"),
        ({"op": "get"}, "'key'"),
        ({"op": "get", "key": ""}, "key"),
        ({"op": "get", "key": 5}, "string"),
        ({"op": "get", "key": "k", "value": "v"}, "'value'"),
        ({"op": "put", "key": "k"}, "'value'"),
        ({"op": "put", "key": "k", "value_base64": "*"}, "Base64"),
        ({"op": "put", "key": "k", "value": "v", "ttl": "soon"}, "ttl"),
        ({"op": "put", "key": "k", "value": "v", "context": "x"}, "context"),
        ({"op": "put", "key": "k", "value": "v", "content_type": "a\r\nb: c"}, "control"),
        ({"op": "get", "key": "untouched"}, "same key"),
        ("get", "object"),
    ],
)
def test_an_invalid_operation_changes_nothing(nodes, operation, cause):
    response = batch(nodes[0], [PUT, operation], "b")
    assert response.status == 400 and "operations[1]" in response.text and cause in response.json()["message"], response.text
    assert nodes[0].http("GET", "/buckets/b/keys/untouched").status == 404


def test_the_limits(nodes):
    gets = [{"op": "get", "key": f"large{number}"} for number in range(1000)]
    assert batch(nodes[0], [PUT, *gets], "b").status == 413
    assert nodes[0].http("GET", "/buckets/b/keys/untouched").status == 404
    for first in (0, 20):
        run_all(nodes[0], [get | {"op": "put", "value": "x" * 1_000_000} for get in gets[first : first + 20]], "b")
    found = results(nodes[0], gets[:40], "b")
    assert statuses(found).count(200) in (33, 34) and statuses(found).count(413) in (6, 7)
    assert {result["error"] for result in found if result["status"] == 413} == {"tooLarge"}


def test_the_command_keeps_the_order_of_each_key_and_replaces_values(nodes, tmp_path):
    operations = [{"op": "put", "key": f"k{number % 1200}", "value": str(number)} for number in range(2500)]
    operations += [{"op": "get", "key": "k1"}, {"op": "delete", "key": "k1"}, {"op": "get", "key": "k1"}]
    file = tmp_path / "operations.jsonl"
    file.write_text("\ufeff" + "\r\n".join(map(json.dumps, operations)) + "\r\n\r\n")
    found = [json.loads(line) for line in nodes[0].gyre("batch", file, "--bucket=file").stdout.splitlines()]
    assert statuses(found) == [204] * 2500 + [200, 204, 404] and values(found[2500]) == ["2401"]
    refused = nodes[0].gyre("batch", "-", "--bucket=b", input=f"{json.dumps(PUT)}\nget k\n", code=74)
    assert "line 2" in refused.stderr and nodes[0].http("GET", "/buckets/b/keys/untouched").status == 404


def test_permissions_and_failures_are_those_of_single_requests(cluster):
    nodes = cluster(3)
    node = nodes[0]
    bucket = "b@ordered"
    put_all(node, ["g/1"], bucket)
    node.add_user("reader", f"read:{bucket}")
    node.add_user("lister", f"read,list:{bucket}")
    node.require_login()
    get = {"op": "get", "key": "g/1"}
    assert [query(node, bucket, user=user).status for user in (None, "reader", "lister")] == [401, 403, 200]
    assert statuses(results(node, [get], bucket, user="reader")) == [200]
    assert batch(node, [get, PUT], bucket, user="lister").status == 403
    assert batch(node, [get], "other", user="reader").status == 403
    assert node.client("reader")("GYRE.QUERY", bucket).startswith("NOPERM")
    assert node.gyre("query", "--bucket", bucket, user="lister").stdout == "g/1\tg/1\n"
    assert node.gyre("query", "--bucket", bucket, user="reader", code=None).code != 0
    for other in nodes[1:]:
        other.kill()
    (failed,) = results(node, [get], bucket, user="reader")
    assert (failed["status"], failed["error"], failed["needed"]) == (503, "unavailable", 2)
    assert node.gyre("batch", "-", "--bucket", bucket, input=json.dumps(get), user="reader", code=None).code != 0


def test_an_empty_batch_has_its_parameters_checked(nodes):
    assert batch(nodes[0], []).json() == {"results": []}
    assert batch(nodes[0], [], query="&w=most").status == 400
