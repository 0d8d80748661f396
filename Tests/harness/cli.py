"""Runs the `gyre` command."""

import json
import os
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
# The directory with the Swift programs that tests run. `Tests/run quick` sets the variable.
DEBUG_PRODUCTS = ROOT / os.environ.get("DEBUG_PRODUCTS", ".build/debug")


def default_binary() -> str:
    """The program under test: GYRE_BINARY, or the release build."""
    path = os.path.abspath(os.environ.get("GYRE_BINARY") or ROOT / ".build/release/gyre")
    assert os.path.exists(path), f"{path} does not exist; build it with `Tests/run release`, or set GYRE_BINARY"
    return path


def environment(extra: Mapping[str, object] | None = None) -> dict[str, str]:
    """The environment of a child process. The developer's own Gyre settings and configuration files are left out."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("GYRE_")}
    # Swift's backtracer can hang in a process that a test kills.
    isolated = {"GYRE_CONFIG": "/dev/null", "GYRE_CLIENT_CONFIG": "/dev/null", "SWIFT_BACKTRACE": "enable=no"}
    return inherited | isolated | {name: str(value) for name, value in (extra or {}).items()}


@dataclass
class Result:
    code: int
    stdout: str
    stderr: str

    @property
    def output(self) -> str:
        return self.stdout + self.stderr

    def json(self) -> Any:
        return json.loads(self.stdout)


def gyre(
    *words: object,
    code: int | None = 0,
    input: str = "",
    env: Mapping[str, object] | None = None,
    binary: str | Path | None = None,
    wrapper: Sequence[object] = (),
    cwd: str | Path | None = None,
    timeout: float = 300,
) -> Result:
    """Runs `gyre WORDS...` and asserts that it exits with `code`. With `code=None`, any exit code is accepted.

    Bytes that are not valid UTF-8 pass through `input` and the output as surrogate escapes.
    """
    command = [str(word) for word in (*wrapper, binary or default_binary(), *words)]
    done = subprocess.run(
        command, check=False, input=os.fsencode(input), capture_output=True, env=environment(env), cwd=cwd, timeout=timeout
    )
    result = Result(done.returncode, os.fsdecode(done.stdout), os.fsdecode(done.stderr))
    description = f"`{' '.join(command)[:500]}` exited with {result.code}:\n{result.stdout[-2000:]}{result.stderr[-2000:]}"
    assert result.code >= 0, description
    assert code in (None, result.code), f"expected exit code {code}, but {description}"
    return result
