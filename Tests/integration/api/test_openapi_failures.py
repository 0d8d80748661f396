"""The responses of an unhealthy cluster match the OpenAPI description. Tests/long/openapi covers a healthy one."""

import json
import re
import shutil
from concurrent.futures import ThreadPoolExecutor

from harness import until
from harness.cli import ROOT
from harness.faults import Faults
from jsonschema import Draft202012Validator

DESCRIPTION = json.loads((ROOT / "Sources/COpenAPI/openapi.json").read_text())
OPTIONS = {"partitions": 16}
# The body of each write, by a word of its path.
BODIES = {"counters": {"increment": 1}, "sets": {"add": "a"}, "maps": {"update": {"n_counter": 1}}, "props": {"props": {"r": "quorum"}}}
BODIES["batch"] = {"operations": [{"op": "put", "key": "a", "value": "v"}, {"op": "get", "key": "b"}, {"op": "delete", "key": "c"}]}
QUERIES = {
    "/buckets": ["buckets=true"],
    "/buckets/{bucket}/keys": ["keys=true"],
    "/riak/{bucket}": ["", "keys=true"],
    "/readyz": ["", "replica=true"],
    "/v1/ring": ["", "primaries=true", "bucket=objects&key=key"],
    "/v1/explain": ["bucket=objects&key=key"],
    "/v1/key": ["bucket=objects&key=key"],
    "/v1/keys": ["bucket=objects"],
}


def operations(methods):
    """The described operations with one of these methods, except for aliases and the change feed, which never ends."""
    paths = {path: item for path, item in DESCRIPTION["paths"].items() if path != "/v1/changes"}
    return [(method, path, item[method]) for path, item in paths.items() for method in methods if method in item]


def send(node, method, template, query, repair):
    kind = next((word for word in BODIES if word in template), None)
    if (method, template) == ("put", "/riak/{bucket}"):
        kind = "props"
    values = {
        "bucket": kind or "objects",
        "key": "key",
        "type": "sets",
        "id": repair,
        "index": "n_int",
        "term": "1",
        "from": "1",
        "to": "2",
    }
    if template.endswith("/query"):
        values["bucket"] = "objects@ordered"
    body = json.dumps(BODIES.get(kind, {})) if method in ("put", "post") else None
    path = re.sub(r"{(\w+)}", lambda match: values[match[1]], template) + (f"?{query}" if query else "")
    return node.http(method.upper(), path, body, {"Content-Type": "application/json"} if body else {})


def violations(operation, response):
    described = operation["responses"].get(str(response.status))
    if described is None:
        return [f"status {response.status} is not described"]
    if "$ref" in described:
        described = DESCRIPTION["components"]["responses"][described["$ref"].split("/")[-1]]
    if not response.body:
        return []
    content_type = response.headers["Content-Type"].split(";")[0]
    content = described.get("content", {})
    media = content.get(content_type, content.get("*/*"))
    if media is None:
        return [f"status {response.status} is not described with {content_type}"]
    if "schema" not in media or not content_type.endswith("json"):
        return []
    validator = Draft202012Validator(media["schema"] | {"components": DESCRIPTION["components"]})
    return [f"{error.json_path}: {error.message[:300]}" for error in validator.iter_errors(response.json())]


def check(node):
    """Sends a valid request for each operation, checks the responses, and returns their statuses."""
    repair = node.http("POST", "/v1/repair").json().get("id", "0000000000000001-1")

    def judge(method, template, operation, query):
        response = send(node, method, template, query, repair)
        problems = violations(operation, response)
        if response.status == 400 and "{id}" not in template:
            problems.append(f"a valid request was rejected: {response.text}")
        return response.status, [f"{method} {template}?{query}: {problem}" for problem in problems]

    results = []
    # The requests of each round run concurrently, because many of them wait for a timeout.
    for methods in (["put", "post"], ["get"], ["delete"]):
        requests = [
            (method, template, operation, query)
            for method, template, operation in operations(methods)
            for query in (QUERIES.get(template, [""]) if method == "get" else [""])
        ]
        with ThreadPoolExecutor(len(requests)) as pool:
            results += pool.map(lambda request: judge(*request), requests)
    problems = [problem for _, found in results for problem in found]
    assert not problems, "\n".join(problems)
    return {status for status, _ in results}


def wait_for_problem(node, text):
    until(lambda: any(text in problem for problem in node.json("status")["problems"]), f"the status reports '{text}'")


def test_nodes_are_unresponsive_or_down(cluster):
    first, second, third = cluster(3, **OPTIONS)
    with third.paused():
        check(first)
    third.kill()
    wait_for_problem(first, "n3 is down")
    check(first)
    second.kill()
    wait_for_problem(first, "n2")
    assert 503 in check(first)


def test_the_cluster_has_not_formed(cluster):
    (node,) = cluster(1, wait=False, replicas=3, seed=[f"127.0.0.1:{cluster.port()}" for _ in range(2)], **OPTIONS)
    assert 503 in check(node)


def test_a_join_and_a_rebuild_are_blocked(cluster):
    first, second, third = nodes = cluster(3, **OPTIONS)
    first.gyre("put", "key", "value", "--bucket=objects")
    third.kill()
    second.kill()
    shutil.rmtree(second.data / "store")
    second.start()
    joining = nodes.add(wait=False)
    wait_for_problem(joining, "n3 is down")
    for node in (second, joining):
        check(node)


def test_the_disk_has_stalled(cluster):
    faults = Faults(cluster)
    (node,) = cluster(1, env=faults.env, **OPTIONS)
    with faults.hung_disk(node):
        error = node.http("PUT", "/buckets/b/props?timeout=200", '{"props":{"ttl_s":60}}', timeout=20).json()
        assert (error["error"], error["may_have_happened"]) == ("timeout", True)
        assert 503 in check(node)
    until(lambda: node.http("GET", "/buckets/b/props").json()["props"]["ttl_s"] == 60, "the change has taken effect")


def test_a_linked_region_is_down(cluster):
    (eu,) = cluster(1, prefix="eu", region="eu", **OPTIONS)
    (us,) = cluster(1, prefix="us", region="us", **OPTIONS)
    eu.gyre("region", "add", "us", us.address)
    eu.gyre("region", "wait")
    us.kill()
    wait_for_problem(eu, "region us")
    check(eu)
