"""Mounts file systems for nodes, in a namespace that ends with the test.

mounts = Mounts(cluster)
mounts.mount(node.data, "--types=tmpfs", "--options=size=130m", "gyre-test")
node.start(wrapper=mounts.wrapper)
"""

import subprocess
from pathlib import Path

import pytest

from .cluster import Launcher


class Mounts:
    """The file systems outlast the restarts of a node. The test is skipped if it may not mount any."""

    def __init__(self, launcher: Launcher) -> None:
        if subprocess.run(["unshare", "--mount", "true"], check=False).returncode != 0:
            pytest.skip("mounting a file system is not permitted")
        self._pid = launcher.spawn("unshare", "--mount", "sh", "-c", "echo ready && exec sleep infinity", ready="^ready").pid
        self.wrapper = ["nsenter", f"--target={self._pid}", "--mount"]

    def mount(self, directory: Path, *arguments: object) -> None:
        """Runs `mount ARGUMENTS... DIRECTORY`."""
        directory.mkdir(exist_ok=True)
        subprocess.run([*self.wrapper, "mount", *map(str, arguments), directory], check=True)

    def path(self, path: Path) -> Path:
        """The path by which the test reaches what the nodes see at `path`."""
        return Path(f"/proc/{self._pid}/root{path}")
