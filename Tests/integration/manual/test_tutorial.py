"""Runs the commands of a page of the manual in one shell, and checks the output that the page shows."""

import contextlib
import os
import re
import signal
import subprocess
import time

import pytest
from harness.cli import ROOT, environment

# The page tells the reader to repeat these until they match. Every other command gets one attempt.
REPEATABLE = ("gyre status", "gyre explain")
END_MARKER = "--- exit code "


def steps(page):
    """Yields each command with the lines that the page shows as its output."""
    for language, block in re.findall(r"```(\w+)\n(.*?)```", (ROOT / "docs" / page).read_text(), re.DOTALL):
        if language == "sh":
            yield block, []
        else:
            for step in f"\n{block}".split("\n$ ")[1:]:
                command, *shown = step.splitlines()
                yield command, shown


def normalized(line):
    """Column widths and the order of siblings vary."""
    return re.sub(r"^\d\) ", "N) ", " ".join(line.split()))


def is_printed(shown, output):
    pattern = ".*".join(map(re.escape, normalized(shown).split("…")))
    return any(re.fullmatch(pattern, normalized(line)) for line in output.splitlines())


@pytest.fixture
def shell(cluster, tmp_path):
    """A function that runs a command with reserved ports in place of 7001 to 7004, and returns its exit code and output."""
    # The default timeout of one second is too short for a busy machine.
    wrapper = tmp_path / "gyre"
    wrapper.write_text(f'#!/bin/sh\n[ "$1" = serve ] || set -- "$@" --timeout 20s\nexec "{cluster.binary}" "$@"\n')
    wrapper.chmod(0o755)

    def run(command):
        command = re.sub(r":700(\d|\$1)", r":${ports[\1]}", command)
        print(f"{{ {command}\n}} </dev/null 2>&1; printf '\\n{END_MARKER}%d\\n' $?", file=bash.stdin, flush=True)
        output = ""
        for line in bash.stdout:
            if line.startswith(END_MARKER):
                return int(line.removeprefix(END_MARKER)), output
            output += line
        pytest.fail(f"the shell exited during `{command}`:\n{output}")

    env = environment({"PATH": f"{tmp_path}:{os.environ['PATH']}"})
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(["bash"], cwd=tmp_path, env=env, process_group=0, **pipes) as bash:
        try:
            # If pytest is killed, the shell reaches the end of its input and stops the nodes.
            run("trap 'kill -9 $(jobs -p)' EXIT")
            for node in range(1, 5):
                run(f"ports[{node}]={cluster.port()}")
            yield run
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(bash.pid, signal.SIGKILL)
            for log in sorted(tmp_path.glob("*.log")):
                print(f"--- {log.name}", *log.read_text().splitlines()[-15:], sep="\n")


def run_page(shell, page, least_steps):
    assert len(list(steps(page))) >= least_steps, "the page has lost its commands"
    for command, shown in steps(page):
        expected_code = 1 if any(line.startswith("not healthy") for line in shown) else 0
        deadline = time.monotonic() + (120 if command.startswith(REPEATABLE) else 0)
        while True:
            code, output = shell(command)
            if code == expected_code and all(is_printed(line, output) for line in shown):
                break
            assert time.monotonic() < deadline, f"`{command}` should print {shown}, but exited with {code} and printed:\n{output}"
            time.sleep(0.3)


def test_tutorial(shell):
    run_page(shell, "tutorial.md", 21)
    assert shell("wait $(cat n1.pid) && wait")[0] == 0


def test_data_modeling(cluster, shell):
    node = cluster(3)[0]
    assert shell(f"export GYRE_NODES={node.address}")[0] == 0
    run_page(lambda command: shell(command.replace("http://127.0.0.1:7401", node.url)), "using/modeling.md", 9)
