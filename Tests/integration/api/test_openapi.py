"""The OpenAPI description is valid, and has exactly the paths and methods that a node serves."""

import http.client
import itertools
import re
import urllib.parse

import pytest
from harness.cli import ROOT
from openapi_spec_validator import OpenAPIV31SpecValidator

SOURCES = ROOT / "Sources/GyreHTTP"
METHODS = {"get", "put", "post", "delete", "patch"}
NAME = "x"


@pytest.fixture(scope="module")
def node(module_cluster):
    return module_cluster(1)[0]


@pytest.fixture(scope="module")
def description(node):
    response = node.http("GET", "/openapi.json")
    assert response.status == 200
    assert response.headers["Content-Type"] == "application/json"
    return response.json()


@pytest.fixture
def allowed(node):
    """Returns the methods that the node supports for a path, without executing any of them."""
    connection = http.client.HTTPConnection(node.host, node.ports["http"], timeout=60)

    def methods(path):
        connection.request("OPTIONS", path + "?bucket=b&key=k")
        response = connection.getresponse()
        body = response.read()
        assert response.status in (404, 405), f"{path}: {body}"
        return set(response.headers.get("Allow", "").lower().split(", ")) & METHODS

    yield methods
    connection.close()


def described(description):
    """The methods of each path, with aliases resolved and `{type}` expanded."""
    paths = {}
    for template, item in description["paths"].items():
        target = urllib.parse.unquote(item.get("$ref", "")).removeprefix("#/paths/").replace("~1", "/")
        methods = set(description["paths"][target] if target else item) & METHODS
        for kind in ("counters", "sets", "maps"):
            paths[template.replace("{type}", kind)] = methods
    return paths


def enum_cases(file):
    return re.search(r"enum \w+: String.*\n\s+case (.*)", (SOURCES / file).read_text())[1].split(", ")


def candidates(first_words, words):
    """The paths of up to four segments that begin with a fixed word and have at most one more."""
    for first, length in itertools.product(first_words, range(4)):
        yield "/" + "/".join([first] + [NAME] * length)
        for position, word in itertools.product(range(length), words):
            yield "/" + "/".join([first] + [word if index == position else NAME for index in range(length)])


def test_the_description_is_valid(description):
    assert [error.message for error in OpenAPIV31SpecValidator(description).iter_errors()] == []


def test_every_described_path_is_served_with_its_methods(description, allowed):
    paths = described(description)
    assert {path: allowed(re.sub(r"{\w+}", NAME, path)) for path in paths} == paths


def test_every_served_path_is_described(description, allowed):
    # A key can contain slashes.
    patterns = [re.sub(r"{\w+}", "[^/]+", path.replace("{key}", ".+")) for path in described(description)]
    is_described = re.compile("|".join(patterns)).fullmatch
    # Every path that the parser knows is made of the string literals in its file, and of the names of two enums.
    literals = sorted(set(re.findall(r'"([\w./-]+)"', (SOURCES / "Server/Route.swift").read_text())))
    words = [literal for literal in literals if "/" not in literal]
    paths = [literal for literal in literals if literal.startswith("/")]
    paths += [f"/v1/{panel}" for panel in enum_cases("Admin/PanelRoutes.swift")]
    paths += candidates(words, words)
    paths += ["/buckets/x/index/x/x", "/buckets/x/index/x/x/x", "/buckets/x/index/x/x/x/x"]
    for kind in ["default", *enum_cases("Objects/RiakResources.swift")]:
        paths += [f"/types/{kind}{path}" for path in candidates(["buckets", "props"], words)]
    assert {"/v1/usage", "/v1/repair/x", "/openapi.json", "/types/maps/buckets/x/datatypes/x"} <= set(paths)
    assert [path for path in paths if not is_described(path) and allowed(path)] == []


def test_every_route_supports_exactly_the_described_query_parameters(description, node):
    shared = description["components"]["parameters"]
    # These queries select the forms of a route, or name its key.
    queries = {"/riak/{bucket}": ["keys=true"], "/v1/ring": ["", "key=k"]}
    queries |= {path: ["bucket=b&key=k"] for path in ("/v1/explain", "/v1/key")} | {"/v1/keys": ["bucket=b"]}
    for template, item in description["paths"].items():
        if template in ("/ping", "/healthz"):
            continue
        path = re.sub(r"{\w+}", NAME, template.replace("{type}", "sets"))
        for method in METHODS & set(item):
            parameters = [shared[one["$ref"].split("/")[-1]] if "$ref" in one else one for one in item[method].get("parameters", [])]
            supported = set()
            for query in queries.get(template, [""]):
                error = node.http(method.upper(), f"{path}?unknown=1&{query}").json()
                assert "'unknown'" in error["message"], (method, path, error)
                supported.update(error["try"].partition(": ")[2].replace(",", "").split())
            assert supported == {one["name"] for one in parameters if one["in"] == "query"}, (method, template)


@pytest.mark.parametrize(
    ("method", "path", "body", "status"),
    [
        ("PATCH", "/buckets/b/keys/k?r=0", None, 405),
        ("PUT", "/buckets/b/counters/k?r=0", "1", 405),
        ("POST", "/buckets/b/counters/k", "1 2", 400),
        ("POST", "/v1/repair?partition=0&dry_run=true", '{"partition":-1}', 400),
        ("POST", "/buckets/b/counters/k", '{"increment":5,"decrement":3}', 400),
        ("POST", "/buckets/b/counters/k?timeout=20000", '{"increment":5,"decrement":null}', 204),
        ("POST", "/types/maps/buckets/b/datatypes/m", '{"update":{"n_counter":{"increment":5,"decrement":3}}}', 400),
        ("POST", "/types/maps/buckets/b/datatypes/m", '{"update":{"n_counter":{"decrement":-9223372036854775808}}}', 400),
    ],
)
def test_requests_are_judged_as_the_description_says(node, method, path, body, status):
    response = node.http(method, path, body)
    assert response.status == status, response.text
