"""The lists of cli.md, from the argument parser's description of the commands."""

import functools
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from harness import gyre
from markup import code_list, definitions, prose

# An option that at least this many commands share is listed once, as a common option.
COMMON_USES_MIN = 10
# Any other argument that at least this many commands share is described once, and these commands only name it.
SHARED_USES_MIN = 2


@dataclass(frozen=True)
class Argument:
    syntax: str
    description: str
    is_positional: bool
    is_optional: bool

    @property
    def name(self) -> str:
        return re.split("[,=]", self.syntax)[0]


@dataclass
class Command:
    name: str
    abstract: str
    arguments: list[Argument]


def parse_argument(fields: dict[str, Any]) -> Argument:
    is_positional = fields["kind"] == "positional"
    if is_positional:
        syntax = fields["valueName"].upper() + ("…" if fields["isRepeating"] else "")
    else:
        syntax = ", ".join(("--" if name["kind"] == "long" else "-") + name["name"] for name in fields["names"])
        syntax += "=…" if fields["kind"] == "option" else ""
    description = prose(fields["abstract"])
    if "allValues" in fields:
        description += f" Values: {code_list(fields['allValues'])}."
    if "defaultValue" in fields:
        description += f" Default: `{fields['defaultValue']}`."
    return Argument(syntax, description, is_positional, fields["isOptional"])


def parse_commands(parent: dict[str, Any], path: str = "gyre") -> Iterator[Command]:
    for fields in parent["subcommands"]:
        name = f"{path} {fields['commandName']}"
        if "subcommands" in fields:
            yield from parse_commands(fields, name)
        elif name != "gyre help":
            yield Command(name, fields["abstract"], [parse_argument(each) for each in fields["arguments"] if each["shouldDisplay"]])


def argument_list(arguments: list[Argument]) -> str:
    ordered = sorted(arguments, key=lambda argument: not argument.is_positional)
    return definitions((f"`{argument.syntax}`", argument.description) for argument in ordered)


def shared_arguments(uses: Counter[Argument], common: list[Argument]) -> list[Argument]:
    """An argument can have several descriptions. Only the most frequent one is shared, so that its name identifies it."""
    by_name: dict[str, Argument] = {}
    for argument, count in uses.most_common():
        if count >= SHARED_USES_MIN and argument not in common:
            by_name.setdefault(argument.name, argument)
    return [by_name[name] for name in sorted(by_name)]


def section(command: Command, common: list[Argument], shared: list[Argument]) -> str:
    own = [argument for argument in command.arguments if argument not in common]
    operands = [f"[{each.syntax}]" if each.is_optional else each.syntax for each in own if each.is_positional or not each.is_optional]
    paragraphs = [f"### {command.name}", prose(command.abstract)]
    if operands:
        paragraphs[1] += f"\nUsage: `{command.name} {' '.join(operands)}`"
    if described := [argument for argument in own if argument not in shared]:
        paragraphs.append(argument_list(described))
    if names := [argument.name for argument in own if argument in shared and not argument.is_positional]:
        paragraphs.append(f"[Shared options](#shared-options): {code_list(names)}.")
    return "\n\n".join(paragraphs)


def exit_codes(discussion: str) -> str:
    block = discussion.split("EXIT CODES\n")[1].split("\n\n")[0]
    # An entry continues on the lines that are indented further.
    entries = [line.split(maxsplit=1) for line in re.sub(r"\n {3,}", " ", block).splitlines()]
    return definitions((f"`{code}`", prose(meaning)) for code, meaning in entries)


@functools.cache
def parts() -> dict[str, str]:
    root = gyre("--experimental-dump-help").json()["command"]
    commands = {command.name: command for command in parse_commands(root)}
    uses = Counter(argument for command in commands.values() for argument in command.arguments)
    common = [argument for argument, count in uses.items() if count >= COMMON_USES_MIN and not argument.is_positional]
    shared = shared_arguments(uses, common)
    serve = commands.pop("gyre serve")
    return {
        "common options": argument_list(common),
        "shared options": argument_list(shared),
        "exit codes": exit_codes(root["discussion"]),
        "settings": argument_list([argument for argument in serve.arguments if argument not in common]),
        "commands": "\n\n".join(section(command, common, shared) for command in commands.values()),
    }


def fill(placeholder: str) -> str:
    return parts()[placeholder]
