"""Every Redis command, HTTP route and subcommand has a row in `Benchmarks/run features`, or an exemption."""

import json
import re
import sys

import pytest
from harness import gyre
from harness.cli import ROOT

sys.path.insert(0, str(ROOT / "Benchmarks"))

from features.actions import Interface
from features.tables import EXEMPTIONS, ROWS


def requests(*interfaces):
    return [request.strip() for row in ROWS if row.action.interface in interfaces for request in row.action.text.split(";")]


def subcommands(parent, path="gyre"):
    for command in parent["subcommands"]:
        name = f"{path} {command['commandName']}"
        yield from subcommands(command, name) if "subcommands" in command else [name]


@pytest.fixture(scope="module")
def has_row(module_cluster):
    """Whether each feature has a row, by the name of the feature."""
    found = {}
    with module_cluster(1, partitions=8)[0].client() as client:
        commands = [description[0].upper() for description in client("COMMAND")]
    for command in commands:
        found[command] = any(request.split()[0] == command for request in requests(Interface.REDIS))
    paths = json.loads((ROOT / "Sources/COpenAPI/openapi.json").read_text())["paths"]
    for path, item in paths.items():
        # An alias has only a reference to another path, whose handlers it shares.
        for method in item.keys() & {"get", "head", "put", "post", "patch", "delete"}:
            route = f"{method.upper()} {path}"
            pattern = re.sub(r"\{\w+\}", "[^/? ]+", route) + "($|[? ])"
            found[route] = any(re.match(pattern, request) for request in requests(Interface.HTTP))
    for name in subcommands(gyre("--experimental-dump-help").json()["command"]):
        found[name] = any(f"gyre {request} ".startswith(f"{name} ") for request in requests(Interface.COMMAND_LINE, Interface.NATIVE))
    return found


def test_every_feature_has_a_row_or_an_exemption(has_row):
    missing = [name for name in has_row if not has_row[name] and not EXEMPTIONS.get(name)]
    assert not missing, f"add a row or an exemption to Benchmarks/features/tables for {', '.join(missing)}"


def test_every_exemption_names_a_feature_without_a_row(has_row):
    assert [name for name in EXEMPTIONS if has_row.get(name, True)] == []
