"""Adapts schemathesis to Gyre, for Tests/long/openapi."""

import json
import re
import zlib

import requests
import schemathesis

SIBLINGS = "application/vnd.gyre.siblings+json"
BUCKET_BYTES_MAX = 255
# The HTTP parser rejects a longer head of a request before Gyre sees it.
HEAD_BYTES_MAX = 80 << 10
QUORUMS = ["r", "w", "dw", "pr", "pw", "rw", "node_confirms"]
CONTEXT = re.compile(r"[\w+/-]{12,}={0,2}", re.ASCII)

# The reasons for which a request that matches the description may get status 400.
VALID_REFUSALS = [
    # They depend on the state of the cluster.
    "between 1 and the number of replicas",
    "all buckets use the cluster's number of replicas",
    "holds a value of a different type",
    "not a 64-bit integer",
    "would overflow",
    r"partition \d+ does not exist",
    r"region \S+ is not linked",
    r"=\d+ is invalid: use a number from 1 to 3",
    "sync_on_write cannot be guaranteed",
    "unknown repair ID",
    "not started by any node",
    "has keys, and conflicts=",
    "the key has siblings",
    # JSON Schema cannot express these rules: checksums, lengths in bytes, ranges of durations, and relations between fields.
    "causal context",
    "invalid feed token",
    "cursor|continuation",
    "needs an ordered bucket",
    "invalid index name|invalid term|cannot be queried by prefix|a query for a term needs|the bound|a bound on",
    r"operations\[\d+\]",  # The fields of an operation depend on its kind.
    "bytes long",
    "must be shorter than 1024 bytes, and its names must not contain a zero byte",
    "contradict each other",
    "contains no changes",
    "are stored in the same hash field",
    "must set at least one property",  # It has only properties that are read-only.
    r"props\.(name|strict|strict_reason) (must be|is read-only)",
    "contradicts strict mode",
    # Two routes have two forms, and each refuses the parameters of the other.
    r"does not support the query parameter '(bucket|primaries|props|prefix|encoding)'",
    "invalid ttl=",
    "invalid max_results=",  # It exceeds 64 bits.
]


def is_integer(value, least, most):
    return re.fullmatch("[0-9]{1,9}", str(value)) and least <= int(value) <= most


@schemathesis.hook
def before_call(context, case, kwargs):
    # No route takes an address. `node` names a member, and is pinned so that no value could ever be taken for a host.
    for values in (case.query, case.body):
        if isinstance(values, dict) and isinstance(values.get("node"), str):
            values["node"] = "n1"
    # Only N is accepted, and any other number would hide the rest of the request.
    properties = case.body.get("props") if isinstance(case.body, dict) else None
    if isinstance(properties, dict) and properties.get("n_val") == 1 and properties["n_val"] is not True:
        properties["n_val"] = 3
    if not case.path.startswith(("/buckets", "/riak", "/types")) or case.path == "/types/{type}/props":
        return
    query = case.query
    # Each type gets its own buckets. Otherwise most requests would only find a value of the wrong type.
    kind = re.search("counters|sets|maps", case.path)
    bucket = re.fullmatch(r"(?:counters-|sets-|maps-)?([a-z0-9-]{1,40})", str(case.path_parameters.get("bucket")))
    if kind and bucket:
        case.path_parameters["bucket"] = f"{kind[0]}-{bucket[1]}"
    # Only an ordered bucket has the index of keys.
    if bucket and re.search("/query|/index/", case.path):
        case.path_parameters["bucket"] = f"{bucket[1]}%40ordered"
    # A valid but short timeout would rightly give status 503.
    if is_integer(query.get("timeout", 1), 1, 60_000):
        query["timeout"] = 60_000
    # Most of the valid numbers exceed N, and so would hide the rest of the request.
    for name in QUORUMS:
        if is_integer(query.get(name), 5, 255):
            query[name] = 1 + int(query[name]) % 3
    # The coverage phase ignores a pattern that requires quotes, and counts a bare word as valid.
    if case.meta and case.meta.generation.mode.is_positive:
        for name, valid in (("If-Match", "*"), ("If-None-Match", '"other"')):
            if re.fullmatch(r"\w*", case.headers.get(name, "*")):
                case.headers[name] = valid
    for name in ("X-Riak-Vclock", "X-Riak-If-Not-Modified"):
        if CONTEXT.fullmatch(str(case.headers.get(name))):
            use_real_context(case, name)
    # OpenAPI does not allow Accept as a parameter.
    if zlib.crc32(ascii((case.path_parameters, query)).encode()) % 2:
        case.headers["Accept"] = SIBLINGS


def use_real_context(case, header):
    """A generated context never has the right checksum."""
    path = "/buckets/{bucket}/keys/{key}".format_map(case.path_parameters)
    response = requests.get(case.operation.base_url.rstrip("/") + path, headers={"Accept": SIBLINGS}, timeout=60, allow_redirects=False)
    if response.headers.get("Content-Type") == SIBLINGS:
        case.headers[header] = response.json()["context"]


@schemathesis.hook
def after_call(context, case, response):
    """A streamed listing has one document per line, as in Riak. They are joined, so that the schema applies to them."""
    if response.status_code == 200 and re.search(r"[?&](keys|buckets)=stream(&|$)", response.request.url):
        joined = {}
        for line in response.content.splitlines():
            for name, value in json.loads(line).items():
                joined[name] = joined.get(name, []) + value if isinstance(value, list) else value
        response.content = json.dumps(joined).encode()


@schemathesis.hook
def filter_failure(context, failure, case, response):
    """Drops the failures that are due to what OpenAPI cannot describe."""
    kind = type(failure).__name__
    if kind in ("MissingContentType", "MalformedJson"):
        if len(response.request.url) + sum(map(len, response.request.headers.values())) > HEAD_BYTES_MAX:
            return False
        # Status 201 has a body only with returnbody=true.
        return response.status_code != 201 or bool(response.content)
    # After a hook has changed a case, the name $key is validated again in its percent-encoded form.
    if kind == "AcceptedNegativeData" and str(case.path_parameters.get("index")) in ("%24key", "%24bucket"):
        return False
    # DELETE cancels a repair, whose progress remains readable.
    if kind == "UseAfterFree":
        return case.path != "/v1/repair/{id}"
    return True


@schemathesis.check
def valid_requests_are_accepted(context, response, case):
    if response.status_code != 400 or case.meta is None or not case.meta.generation.mode.is_positive:
        return
    # JSON Schema counts 1.0 as an integer.
    body = response.request.body or b""
    if re.search(rb"[0-9]\.0\b|[0-9]e\+", body.encode(errors="replace") if isinstance(body, str) else body):
        return
    # JSON Schema counts the length of a name in characters.
    bucket = case.body.get("bucket") if isinstance(case.body, dict) else None
    if isinstance(bucket, str) and len(bucket.encode(errors="replace")) > BUCKET_BYTES_MAX:
        return
    message = response.json()["message"]
    assert any(re.search(reason, message) for reason in VALID_REFUSALS), f"a valid request was rejected: {message}"
