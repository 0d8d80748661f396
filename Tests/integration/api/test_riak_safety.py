"""Riak's headers and parameters that make a request safer are obeyed, or the request is refused."""

import json
from functools import partial

import pytest
from harness import together, until

UNMODIFIED = "X-Riak-If-Not-Modified"


def send(node, method, path, query="", body=None, headers=None):
    return node.http(method, f"/buckets/{path}?timeout=20000&{query}", body, headers)


@pytest.fixture(scope="module")
def node(module_cluster):
    return module_cluster(1, durability="none")[0]


@pytest.mark.parametrize("bucket", ["siblings", "redis"])
def test_if_not_modified_lets_one_writer_win(node, bucket):
    def request(method, context=None, body=None):
        return send(node, method, f"{bucket}/keys/k", body=body, headers=None if context is None else {UNMODIFIED: context})

    assert request("PUT", body="first").status == 204
    stale = request("GET").headers["X-Riak-Vclock"]
    statuses = [response.status for response in together(*[partial(request, "PUT", stale, str(number)) for number in range(4)])]
    assert sorted(statuses) == [204, 409, 409, 409]
    assert request("DELETE", stale).status == 409
    assert [request("PUT", invalid, "lost").status for invalid in ("", "*")] == [400, 400]
    current = request("GET")
    assert current.text == str(statuses.index(204))
    assert request("DELETE", current.headers["X-Riak-Vclock"]).status == 204
    assert request("PUT", current.headers["X-Riak-Vclock"], "lost").status == 409
    assert request("GET").status == 404


@pytest.mark.parametrize(
    ("query", "headers"),
    [("", {"If-Match": '"tag"'}), ("sync_on_write=one", {}), ("sync_on_write=yes", {}), ("node_confirms=2", {}), ("w=1&dw=2", {})],
)
def test_an_update_is_refused_if_its_guarantee_cannot_be_kept(node, query, headers):
    assert send(node, "POST", "b/counters/refused", query, "1", headers).status == 400
    assert send(node, "GET", "b/counters/refused").status == 404


def test_parameters_raise_the_quorums(cluster):
    nodes = cluster(4, durability="always")
    names = [owner["name"] for owner in nodes[0].json("ring", "--bucket", "b", "k")["owners"]]
    owners = [node for node in nodes if node.name in names]
    (fallback,) = [node for node in nodes if node.name not in names]

    def status(method, query, headers=None):
        return send(owners[0], method, "b/keys/k", query, "v" if method == "PUT" else None, headers).status

    until(lambda: status("PUT", "sync_on_write=all&node_confirms=3") == 204, "the node knows that its peers sync")
    owners[1].stop()
    until(lambda: status("PUT", "w=3") == 204, "the fallback node accepts the write")
    assert status("PUT", "w=3&sloppy_quorum=false") == 503
    assert status("GET", "r=3&sloppy_quorum=false") == 503
    assert status("PUT", "sloppy_quorum=false") == 204
    fallback.stop()
    assert [status("PUT", query) for query in ("w=1&dw=all", "node_confirms=3", "w=3&node_confirms=1")] == [503] * 3
    assert status("GET", "node_confirms=3") == 503
    assert status("PUT", "rw=0&node_confirms=0") == 204
    assert status("PUT", "w=1&dw=2&node_confirms=2") == 204
    assert together(partial(status, "DELETE", "rw=all"), partial(status, "PUT", "pr=3", {"If-None-Match": "*"})) == [503, 503]


def test_not_found_needs_a_majority_of_the_owners(cluster):
    nodes = cluster(4)
    names = [owner["name"] for owner in nodes[0].json("ring", "--bucket", "b", "k")["owners"]]
    owners = [node for node in nodes if node.name in names]

    def statuses():
        queries = ("r=1", "r=1&notfound_ok=false", "r=1&notfound_ok=false&basic_quorum=true")
        return [send(owners[0], "GET", "b/keys/k", query).status for query in queries]

    owners[1].stop()
    assert statuses() == [404, 404, 404]
    owners[2].stop()
    assert statuses() == [404, 503, 503]


def test_bucket_properties_raise_the_quorums(cluster):
    node = cluster(3)[0]

    def read(bucket):
        return send(node, "GET", f"{bucket}/props").json()["props"]

    def change(bucket, **properties):
        response = send(node, "PUT", f"{bucket}/props", "", json.dumps({"props": properties}), {"Content-Type": "application/json"})
        return response.status, read(bucket)["r"], read(bucket)["w"]

    assert change("a", dw=2, w=1) == (204, 2, 2)
    assert change("b", dw="all") == (204, 2, "all")
    assert change("b", dw=0, rw=1) == (204, 2, "all")
    assert change("c", rw=3, r=1) == (204, 3, 3)
    assert change("d", r=1, dw=4) == change("d", r=1, rw="most") == (400, 2, 2)

    defaults = read("e")
    assert change("e", **defaults | {"dw": "quorum", "rw": "quorum"}) == (204, 2, 2)
    assert change("e", **defaults | {"w": 1}) == (204, 2, 1)
    assert change("e", **defaults | {"dw": 3}) == (204, 2, 3)
    assert change("e", **read("e") | {"w": 1}) == (204, 2, 1)
    assert change("b", **read("b") | {"w": 2}) == (204, 2, 2)
