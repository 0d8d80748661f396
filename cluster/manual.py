#!/usr/bin/env python3
"""Prints the manual page gyre(1):  gyre --experimental-dump-help | cluster/manual.py DATE

All text comes from `gyre help`. The generator in swift-argument-parser takes minutes to build and writes a separate page for each command.
"""

import json
import sys
from collections import Counter

# An option that so many commands share is described once, at the end.
SHARED_BY_MIN = 10


def roff(text):
    text = text.replace("\\", "\\e").replace("-", "\\-")
    return "\\&" + text if text[:1] in (".", "'") else text


def word(argument):
    """What one types for an argument, such as `-h, --help` or `--seed HOST:PORT`."""
    value = argument.get("valueName", "").upper()
    if argument["kind"] == "positional":
        return value
    names = ", ".join(("--" if name["kind"] == "long" else "-") + name["name"] for name in argument["names"])
    return names if argument["kind"] == "flag" else f"{names} {value}"


def usage(arguments):
    """What has its place on the command line, and the options that cannot be left out."""
    for argument in arguments:
        text = word(argument) + (" ..." if argument["isRepeating"] else "")
        if not argument["isOptional"]:
            yield text
        elif argument["kind"] == "positional":
            yield f"[{text}]"


def describe(arguments):
    for argument in sorted(arguments, key=lambda argument: argument["kind"] != "positional"):
        print(f".TP\n.B {roff(word(argument))}\n{roff(argument['abstract'])}")
        if "defaultValue" in argument:
            print(roff(f"Default: {argument['defaultValue']}."))


def discuss(text):
    """Capitals make a heading, a blank line a paragraph; an indented line stays a line."""
    for line in text.splitlines():
        if line.isupper():
            print(f".SH {roff(line)}")
        elif line.startswith("  "):
            print(f".RS 2\n{roff(line[2:])}\n.RE")
        else:
            print(roff(line) if line else ".PP")


def commands(parent, path=()):
    for command in parent["subcommands"]:
        if command["commandName"] == "help":
            continue
        name = (*path, command["commandName"])
        if "subcommands" in command:
            if "discussion" in command:
                yield " ".join(name), command
            yield from commands(command, name)
        else:
            yield " ".join(name), command


def main(date):
    gyre = json.load(sys.stdin)["command"]
    every = list(commands(gyre))
    count = Counter(json.dumps(argument) for _, command in every for argument in command["arguments"])
    shared = [json.loads(text) for text, uses in count.items() if uses >= SHARED_BY_MIN]
    abstract = gyre["abstract"].rstrip(".")
    print(f'.TH GYRE 1 {date} Gyre "User Commands"\n.nh\n.SH NAME\ngyre \\- {roff(abstract[0].lower() + abstract[1:])}')
    print('.SH SYNOPSIS\n.B gyre\n.RI [ "CONNECTION OPTIONS" ]\n.I COMMAND\n.RI [ OPTIONS ]\n.SH DESCRIPTION')
    discuss(gyre["discussion"])
    print(".SH COMMANDS")
    for name, command in every:
        own = [argument for argument in command["arguments"] if argument["shouldDisplay"] and argument not in shared]
        print(f".SS {roff(' '.join(['gyre', name, *usage(own)]))}\n{roff(command['abstract'])}")
        if "discussion" in command:
            print(".PP")
            discuss(command["discussion"])
        describe(own)
    print(".SH COMMON OPTIONS\nMost commands also accept these options, either before or after the command name.")
    describe(shared)


main(sys.argv[1])
