"""The generated pages of docs/reference agree with the program."""

import subprocess
import sys

from harness import gyre
from harness.cli import ROOT


def test_generated_pages_are_current():
    done = subprocess.run([sys.executable, ROOT / "docs/generator/update.py", "--check"], check=False, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


def test_help_lists_the_options_of_a_command_before_the_common_ones():
    def commands(parent):
        for command in parent.get("subcommands", []):
            yield command
            yield from commands(command)

    for command in commands(gyre("--experimental-dump-help").json()["command"]):
        names = [argument["preferredName"]["name"] for argument in command.get("arguments", []) if "preferredName" in argument]
        if "node" in names and "timeout" in names:
            assert set(names[names.index("timeout") + 1 :]) <= {"version", "help"}, command["commandName"]
