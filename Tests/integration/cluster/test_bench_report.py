"""The options and the report of gyre bench."""

import pytest

SHORT_RUN = "bench", "--keys=9", "--ops=20"


@pytest.fixture(scope="module")
def node(module_cluster):
    return module_cluster(3, partitions=8)[0]


@pytest.mark.parametrize(("reads", "writes"), [("--r", "--w"), ("--reads", "--writes")])
def test_quorums_have_two_spellings(node, reads, writes):
    result = node.json(*SHORT_RUN, reads, "1", writes, "all")
    assert (result["n"], result["r"], result["w"]) == (3, 1, 3)


def test_report_states_the_workload_and_the_unit(node):
    lines = node.gyre(*SHORT_RUN, "--workload=b").stdout.splitlines()
    assert lines[:2] == ["workload  b: 95% gets, 5% puts", "keys      9, zipfian distribution, 100-byte values"]
    assert lines[3].startswith("cluster   N=3 R=2 W=2, gyre ") and "microseconds" in lines[4]
    assert lines[-1].startswith("total: ") and lines[-1].endswith(" operations/s")
