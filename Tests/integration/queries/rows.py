"""Writes and queries ordered buckets over HTTP."""

import json
from urllib.parse import urlencode

BUCKET = "readings@ordered"


def batch(node, operations, bucket=BUCKET, query="", **options):
    return node.http("POST", f"/buckets/{bucket}/batch?timeout=20000{query}", json.dumps({"operations": operations}), **options)


def results(node, operations, bucket=BUCKET, **options):
    response = batch(node, operations, bucket, **options)
    assert response.status == 200, response.text
    return response.json()["results"]


def run_all(node, operations, bucket=BUCKET, **options):
    """Runs puts or deletes in full batches, and asserts that each succeeds."""
    for first in range(0, len(operations), 1000):
        failed = [one for one in results(node, operations[first : first + 1000], bucket, **options) if one["status"] != 204]
        assert not failed, failed[0]


def put_all(node, keys, bucket=BUCKET, **options):
    """Stores each key as its own value."""
    run_all(node, [{"op": "put", "key": key, "value": key} for key in keys], bucket, **options)


def query(node, bucket=BUCKET, user=None, **parameters):
    return node.http("GET", f"/buckets/{bucket}/query?{urlencode({'timeout': 20000} | parameters)}", user=user)


def pages(nodes, bucket=BUCKET, **parameters):
    """Yields the rows of each page, which it requests from the nodes in turn."""
    while True:
        response = query(nodes[0], bucket, **parameters)
        assert response.status == 200, response.text
        page = response.json()
        yield page["rows"]
        if page["cursor"] is None:
            return
        parameters["cursor"] = page["cursor"]
        nodes = [*nodes[1:], nodes[0]]


def rows(nodes, bucket=BUCKET, **parameters):
    return [row for page in pages(nodes, bucket, **parameters) for row in page]


def keys(nodes, bucket=BUCKET, **parameters):
    return [row["key"] for page in pages(nodes, bucket, **parameters) for row in page]


def found(nodes, bucket, index, **parameters):
    """The term and key of each row of an index."""
    return [(row["term"], row["key"]) for row in rows(nodes, bucket, index=index, **parameters)]


def values(row):
    return sorted(sibling["value"] for sibling in row["siblings"])
