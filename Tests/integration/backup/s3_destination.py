"""Helpers for the tests of backups to S3."""

import contextlib
import subprocess

from backups import named, offline, single
from harness.cli import environment

KEYS = named("key", 200)


def filled_site(cluster):
    """Starts a cluster of one node that has `KEYS`."""
    site = single(cluster)
    site.fill(KEYS)
    return site


class Destination:
    """A directory or an S3 URL, and the environment that reaches it."""

    def __init__(self, url, env):
        self.url = str(url)
        self.env = env

    def using(self, **variables):
        return Destination(self.url, self.env | variables)

    def backup(self, site, *words, code=0):
        return site.run("backup", self.url, *words, env=self.env, code=code)

    def restore(self, site, *words, code=0):
        return site.run("restore", self.url, *words, env=self.env, code=code)

    def inspect(self, *words, code=0):
        return offline("backup", self.url, *words, env=self.env, code=code)

    def names(self):
        """The backups that --list shows, oldest first."""
        return [receipt["backup"] for receipt in self.inspect("--list", "--json").json()]

    @contextlib.contextmanager
    def running_backup(self, site):
        """Starts a backup, and kills it at the end of the block if it is still running."""
        node = site.nodes[0]
        command = [node.binary, "backup", self.url, f"--node={node.address}", "--timeout=20s"]
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with subprocess.Popen(command, env=environment(self.env), text=True, **pipes) as process:
            try:
                yield process
            finally:
                process.kill()


def on_s3(bucket, prefix="shop"):
    return Destination(bucket.url(prefix), bucket.env)


def receipts(bucket):
    """The keys of all receipts. A backup claims to be complete by having one."""
    return sorted(key for key in bucket.sizes() if key.endswith("/receipt.json"))


def assert_restores(destination, target, *words, suffix=""):
    """Checks that a backup is intact, and that it brings `KEYS` into an empty cluster."""
    destination.inspect("--verify", *words)
    destination.restore(target, *words)
    assert target.missing(KEYS, suffix) == 0
