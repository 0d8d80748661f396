"""Every part of an HTTP request takes effect, or the request is refused and changes nothing."""

import functools
import json
import resource

import pytest
from harness import together, until

KEY = "/buckets/b/keys/value"
COUNTER, SET, MAP = (f"/types/{kind}/buckets/b/datatypes/{kind}" for kind in ("counters", "sets", "maps"))
PROPS = "/buckets/b/props"


def send(node, method, path, body=None, headers=None):
    path += ("&" if "?" in path else "?") + "timeout=20000"
    return node.http(method, path, body if body is None or isinstance(body, str) else json.dumps(body), headers)


def state(node):
    return [send(node, "GET", path).body for path in (KEY, COUNTER, SET, MAP, PROPS)]


@pytest.fixture(scope="module")
def node(module_cluster):
    (node,) = module_cluster(1, partitions=8)
    for path, body in [(KEY, "old"), (COUNTER, 1), (SET, {"add": "a"}), (MAP, {"update": {"a_register": "old"}})]:
        assert send(node, "POST", path, body).status == 204
    return node


def update(**fields):
    return {"update": {"a_register": "new"} | fields}


@pytest.mark.parametrize(
    ("method", "path", "body", "headers", "named"),
    [
        ("PUT", KEY + "?W=all", "new", {}, "'W'"),
        ("PUT", KEY + "?w=all&w=1", "new", {}, "repeated"),
        ("PUT", KEY + "?asis=true", "new", {}, "asis"),
        ("PUT", KEY + "?n_val=1", "new", {}, "n_val"),
        ("PUT", KEY, "new", {"Content-Range": "bytes 3-5/6"}, "Content-Range"),
        ("PUT", KEY, "new", {"X-Riak-Index-age_int": "old"}, "integer"),
        ("POST", COUNTER, 1, {"X-Riak-Index-age_int": "36"}, "terms"),
        ("PUT", KEY, "new", {"Link": '</buckets/b/keys/k>; riaktag="friend"'}, "links"),
        ("PUT", KEY, "new", {"X-Riak-Deleted": "true"}, "X-Riak-Deleted"),
        ("PUT", KEY, "new", {"Content-Type": "application/x-gyre-hash"}, "reserved"),
        ("GET", KEY + "?ttl=1h", None, {}, "ttl"),
        ("DELETE", KEY + "?vtag=one", None, {}, "vtag"),
        ("DELETE", KEY + "?notfound_ok=false", None, {}, "notfound_ok"),
        ("DELETE", SET, {"remove": "b"}, {}, "body"),
        ("GET", SET, None, {"If-Match": '"tag"'}, "conditional"),
        ("POST", "/buckets/b/counters/counters?returnvalue=true", 1, {}, "returnvalue"),
        ("POST", COUNTER, {"increment": 1, "ttl": 5}, {}, "'ttl'"),
        ("POST", COUNTER, '{"increment":1,"increment":2}', {}, "more than once"),
        ("POST", COUNTER, 1, {"X-Riak-Meta-Shop": "north"}, "metadata"),
        ("POST", SET, {"remove": "a"}, {"X-Riak-Vclock": "context"}, "'context'"),
        ("POST", SET, {"add": "b", "removeAll": ["a"]}, {}, "removeAll"),
        ("POST", SET, {"add": "b", "update": {"add": "c"}}, {}, "'update'"),
        ("POST", SET, '{"add":"b","add":"c"}', {}, "more than once"),
        ("POST", MAP, update() | {"add": "b_set"}, {}, "'add'"),
        ("POST", MAP, update(a_counter=1), {}, "same hash field"),
        ("POST", MAP, update(b_register={"assign": "x", "add": "y"}), {}, "'add'"),
        ("POST", MAP, update(b_counter={"increment": 1, "remove": "x"}), {}, "'remove'"),
        ("POST", MAP, update(b_flag={"assign": "enable", "add": "x"}), {}, "b_flag"),
        ("POST", MAP, update(b_set={"add": "x", "discard": "y"}), {}, "discard"),
        ("POST", MAP, update(b_map=update() | {"context": "x"}), {}, "'context'"),
        ("POST", MAP, update(b_map=update() | {"c_counter": 1}), {}, "c_counter"),
        ("POST", MAP, '{"update":{"b_counter":1,"b_counter":2}}', {}, "more than once"),
        ("PUT", PROPS, {"props": {"r": 1}, "w": 1}, {}, "'w'"),
        ("PUT", PROPS, {"props": {"r": 1, "name": "other"}}, {}, "props.name"),
        ("PUT", PROPS, {"props": {"r": 1, "strict": False}}, {}, "sloppy"),
        ("PUT", PROPS, {"props": {"r": 1}}, {"If-Match": '"tag"'}, "conditional"),
        ("PUT", "/buckets/empty/props", {"props": {"strict": True, "sloppy": True}}, {}, "contradicts"),
        ("GET", "/riak/b?prefix=a", None, {}, "prefix"),
    ],
)
def test_a_part_that_cannot_take_effect_is_refused(node, method, path, body, headers, named):
    before = state(node)
    response = send(node, method, path, body, headers)
    assert response.status == 400 and named in response.text, response.text
    assert state(node) == before


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("GET", "/v1/ring?bucket=b", None),
        ("GET", "/v1/explain/b/k?key=other", None),
        ("GET", "/readyz?replicas", None),
        ("POST", "/v1/repair?dry=true", None),
        ("POST", "/v1/repair?dry_run=false", '{"dry_run":true}'),
    ],
)
def test_administrative_routes_refuse_what_they_would_ignore(node, method, path, body):
    assert node.http(method, path, body).status == 400


def test_harmless_parts_are_accepted(node):
    headers = {"X-Riak-ClientId": "abcd", "Link": '</buckets/c>; rel="up"'}
    assert send(node, "PUT", "/buckets/c/keys/k?r=1&w=1", "v", headers).status == 204
    assert send(node, "GET", "/buckets/c/keys/k?r=1&w=1&deletedvclock=true", None, headers).text == "v"
    assert send(node, "GET", "/buckets/c/keys?keys=true&props=true").json().keys() == {"props", "keys"}
    assert node.http("GET", "/healthz?probe=1").status == 200


@pytest.mark.parametrize("command", ["HSET hash f v", "SADD set m", "RPUSH list e", "ZADD zset 1 m", "XADD stream * f v"])
def test_a_plain_read_of_a_collection_names_the_route_that_reads_it(node, command):
    kind = command.split()[1]
    node.client()(*command.split())
    for accept in ("*/*", "multipart/mixed"):
        response = send(node, "GET", f"/buckets/redis/keys/{kind}", headers={"Accept": accept})
        assert response.status == 400 and f"({kind})" in response.json()["message"]
    advised = node.http("GET", response.json()["try"].split()[-1])
    assert advised.status == 200 and advised.headers["Content-Type"] == "application/json"


def test_a_hash_whose_fields_have_expired_is_not_found(node):
    assert node.client().pipeline([("HSET", "brief", "f", "v"), ("HPEXPIRE", "brief", 100, "FIELDS", 1, "f")]) == [1, [1]]
    until(lambda: send(node, "GET", "/buckets/redis/keys/brief").status == 404, "the key is not found")


def test_the_property_strict_is_applied(node):
    path = "/buckets/accounts/props"
    assert send(node, "PUT", path, {"props": {"strict": True, "w": "all"}}).status == 204
    until(lambda: send(node, "GET", path).json()["props"]["strict"] == "in_force", "the bucket is strict")
    properties = send(node, "GET", path).json()["props"]
    assert (properties["r"], properties["w"], properties["allow_mult"]) == ("quorum", "all", False)
    assert send(node, "PUT", path, {"props": properties | {"sloppy": True}}).status == 204
    assert send(node, "GET", path).json()["props"]["strict"] == "off"


def test_a_register_and_a_counter_with_one_name_do_not_destroy_each_other(node):
    path = "/types/maps/buckets/b/datatypes/names"
    assert send(node, "POST", path, {"update": {"visits_counter": 2, "zip_register": "2"}}).status == 204
    for update in {"remove": "zip_counter"}, {"update": {"visits_register": "many"}}, {"update": {"zip_counter": 5}}:
        response = send(node, "POST", path, update)
        assert response.status == 400 and "same hash field" in response.text, response.text
    assert send(node, "POST", path, {"remove": "visits_counter", "update": {"visits_register": "many"}}).status == 204
    assert send(node, "GET", path).json()["value"] == {"visits_register": "many", "zip_register": "2"}


def test_only_one_of_a_concurrent_register_and_counter_with_one_name_is_stored(node):
    fields = {"a_register": "text", "a_counter": 5}
    for number in range(20):
        path = f"/types/maps/buckets/b/datatypes/race{number}"
        posts = [functools.partial(send, node, "POST", path, {"update": {name: value}}) for name, value in fields.items()]
        responses = together(*posts)
        stored = {name: fields[name] for name, response in zip(fields, responses, strict=True) if response.status == 204}
        assert len(stored) == 1 and send(node, "GET", path).json()["value"] == stored
        assert any("same hash field" in response.text for response in responses)


def test_the_encoding_of_a_collection_is_neither_shown_nor_accepted(node):
    refused = node.gyre("get", "--bucket=b", "sets", "--raw", code=64)
    assert refused.stdout == "" and "holds a collection" in refused.stderr
    assert node.json("get", "--bucket=b", "sets")["siblings"][0]["value_base64"] is None
    assert node.client()("GYRE.GET", "b", "sets")[1][0][:2] == [None, "application/x-gyre-set"]
    assert "reserved" in node.gyre("put", "forged", "x", "--content-type=application/x-gyre-set", code=64).stderr
    node.gyre("get", "forged", code=1)


def test_the_conflict_mode_of_a_bucket_with_keys_changes_only_by_force(node):
    key, props = "/buckets/carts/keys/ada", "/buckets/carts/props"
    for value in ("apples", "pears"):
        assert send(node, "PUT", key, value).status == 204
    for change in ({"allow_mult": False}, {"last_write_wins": True}, {"strict": "on"}):
        response = send(node, "PUT", props, {"props": change})
        assert response.status == 400 and "has keys" in response.text and "--force" in response.text, response.text
    for assignment in ("conflicts=lww", "strict=on"):
        assert "--force" in node.gyre("bucket", "set", "carts", assignment, code=64).stderr
    assert send(node, "PUT", props, {"props": {"allow_mult": True, "r": 1}}).status == 204
    assert send(node, "DELETE", props).status == 204
    assert send(node, "GET", key).status == 300

    node.gyre("bucket", "set", "carts", "conflicts=lww", "--force")
    node.gyre("bucket", "set", "carts", "strict=on")
    assert send(node, "DELETE", props).status == 400
    node.gyre("bucket", "set", "carts", "conflicts=default", code=64)
    assert send(node, "GET", key).text == "pears"


@pytest.mark.parametrize("assignments", ["r=1 reads=all", "strict=on sloppy=on", "conflicts=siblings strict=on"])
def test_bucket_set_refuses_properties_that_override_each_other(node, assignments):
    node.gyre("bucket", "set", "empty", *assignments.split(), code=64)
    assert node.json("bucket", "show", "empty")["own"] == []


def test_large_json_bodies_are_refused_under_a_memory_cap(cluster):
    (node,) = cluster(1, partitions=8, memory="64MiB")
    cap = node.memory_bytes("VmData") + (256 << 20)
    resource.prlimit(node.pid, resource.RLIMIT_DATA, (cap, cap))
    for count, paths in [(15_000_000, (SET, MAP, COUNTER, PROPS, "/v1/repair")), (2_000_000, (SET, MAP))]:
        body = "[" + "1," * count + "1]"
        for path in paths:
            response = node.http("PUT" if path == PROPS else "POST", path, body)
            assert (response.status, response.json()["error"]) == (413, "tooLarge"), path
    # The refused bodies have released their share of the budget.
    assert send(node, "POST", MAP, update(b_register="x" * 8_000_000)).status == 204
