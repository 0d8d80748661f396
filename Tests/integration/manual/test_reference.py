"""The generated pages of docs/reference agree with the program."""

import subprocess
import sys

from harness.cli import ROOT


def test_generated_pages_are_current():
    done = subprocess.run([sys.executable, ROOT / "docs/generator/update.py", "--check"], check=False, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
