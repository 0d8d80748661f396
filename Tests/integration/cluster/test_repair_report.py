"""The report of gyre repair and of its HTTP route."""

import pytest
from harness import until


@pytest.fixture(scope="module")
def nodes(module_cluster):
    return module_cluster(3, partitions=256)


def test_a_bucket_without_keys_is_named(nodes):
    nodes[0].gyre("put", "--bucket=carts", "k", "v", "--w=all")
    assert "note        bucket 'crats' has no keys" in nodes[0].gyre("repair", "--bucket=crats", "--wait").stdout
    assert "has no keys" in nodes[0].gyre("repair", "--bucket=crats").stderr
    assert "has no keys" in nodes[0].http("POST", "/v1/repair?bucket=crats").json()["notes"][0]
    assert nodes[0].json("repair", "--bucket=carts", "--wait")["notes"] == []


@pytest.mark.parametrize(("query", "body"), [("?dry_run=true", None), ("?dryrun=true", None), ("", '{"dryrun":true}')])
def test_every_node_reports_a_dry_run_and_its_duration(nodes, query, body):
    place = nodes[0].http("POST", f"/v1/repair{query}", body).headers["Location"]
    until(lambda: nodes[1].http("GET", place).json()["state"] == "done", "the repair is done")
    report = nodes[1].http("GET", place).json()
    assert report["seconds"] > 0 and "this is a dry run" in report["notes"][0]
    assert nodes[2].json("repair", "--watch", report["id"]) == report
