"""Runs the three programs of docs/using/siblings.md as they stand there."""

import re
import subprocess
import sys

import pytest
from harness.cli import DEBUG_PRODUCTS, ROOT

PAGE = (ROOT / "docs/using/siblings.md").read_text()


def block(language):
    (text,) = re.findall(rf"^```{language}\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)
    return text


def command(language, node):
    if language == "swift":
        # The build compiles this copy, so that CI does not need a second package.
        assert block("swift") == (ROOT / "Tests/Tools/Cart/main.swift").read_text()
        return [DEBUG_PRODUCTS / "cart", node.address]
    if language == "python":
        assert "port=7402" in block("python")
        return [sys.executable, "-c", block("python").replace("port=7402", f"port={node.ports['resp']}")]
    assert "http://127.0.0.1:7401" in block("sh")
    return ["bash", "-euo", "pipefail", "-c", block("sh").replace("http://127.0.0.1:7401", node.url)]


def run(language, node):
    return subprocess.run(command(language, node), check=True, stdout=subprocess.PIPE, text=True, timeout=120).stdout


@pytest.fixture(scope="module")
def nodes(module_cluster):
    return module_cluster(3, partitions=64)


@pytest.mark.parametrize("language", ["swift", "python", "sh"])
def test_program_prints_what_the_page_shows(nodes, language):
    nodes[0].gyre("delete", "ada", "--bucket=carts", "--w=all")
    assert run(language, nodes[0]) == block("text")


def test_programs_read_each_others_carts(nodes):
    nodes[0].gyre("put", "ada", '["figs"]', "--bucket=carts", "--w=all")
    for language, node in zip(["swift", "python", "sh", "swift"], [*nodes, nodes[0]], strict=True):
        assert run(language, node).endswith("siblings: 1, cart: apples bread figs milk pears\n"), language


def test_script_writes_nothing_if_it_cannot_merge(nodes):
    nodes[0].gyre("put", "ada", "not JSON", "--bucket=carts", "--w=all")
    # A reader's shell does not stop at the first error.
    subprocess.run(["bash", "-c", command("sh", nodes[0])[-1]], check=False, capture_output=True, timeout=120)
    assert nodes[0].http("GET", "/buckets/carts/keys/ada").text == "not JSON"
