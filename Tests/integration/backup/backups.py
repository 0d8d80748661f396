"""Helpers for the backup tests and for Tests/upgrade/record_backups.py."""

import contextlib
import os
import shutil
import subprocess

from harness import gyre, until
from harness.cli import ROOT, environment

RECORDINGS = ROOT / "Tests/upgrade"
PADDING = "." * 200
# Without these capabilities, file permissions also apply to root.
PLAIN_USER = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []


class Site:
    """A harness cluster, used through the command line and as a Redis application would use it."""

    def __init__(self, nodes):
        self.nodes = nodes

    def run(self, *words, node=0, **options):
        """Runs a command and asserts its exit code, which is 0 unless `code` is given."""
        return self.nodes[node].gyre(*words, "--timeout=10s", wrapper=PLAIN_USER, **options)

    def report(self, *words, **options):
        return self.run(*words, "--json", **options).json()

    @contextlib.contextmanager
    def background(self, *words):
        """Starts a command, and kills it at the end of the block if it is still running."""
        command = [self.nodes[0].binary, *map(str, words), f"--node={self.nodes[0].address}"]
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, env=environment()) as process:
            try:
                yield process
            finally:
                process.kill()

    def call(self, *commands):
        """Sends Redis commands on a new connection to the first running node."""
        with self.nodes.running[0].client() as client:
            return client.pipeline(commands)

    def fill(self, keys, suffix=""):
        replies = self.call(*(("SET", key, value_of(key, suffix)) for key in keys))
        assert replies == ["OK"] * len(keys), replies

    def missing(self, keys, suffix=""):
        """Counts the keys that do not have the value that `fill` writes."""
        count = 0
        with self.nodes.running[-1].client() as client:
            for start in range(0, len(keys), 500):
                batch = keys[start : start + 500]
                replies = client.pipeline([("GET", key) for key in batch])
                count += sum(reply != value_of(key, suffix) for key, reply in zip(batch, replies, strict=True))
        return count

    def run_alone(self, index):
        """Leaves only this node running, and waits until it serves commands that need a lock."""
        for node in self.nodes:
            if node is not self.nodes[index]:
                node.stop()
        if not self.nodes[index].is_running:
            self.nodes[index].start()
        until(lambda: self.call(("EXPIRE", "nothing", "1")) == [0], "the node serves without its peer")

    def start(self):
        """Starts the stopped nodes and waits until all are up. The cluster is not healthy yet if their data differs."""
        self.nodes.start(wait=False)

        def sees_all(index):
            status = self.run("status", "--json", node=index, code=None)
            return status.stdout and [member["state"] for member in status.json()["nodes"]] == ["normal"] * len(self.nodes)

        until(lambda: all(map(sees_all, range(len(self.nodes)))), "all nodes are up")


def single(cluster, prefix="n", **options):
    """Starts a cluster of one node. All such clusters have the same name."""
    return Site(cluster(1, prefix=prefix, partitions=8, **options))


def unsynchronized_pair(cluster):
    """Starts two nodes in available mode that have neither hints nor periodic repair."""
    return Site(cluster(2, cluster="pair", partitions=8, anti_entropy="off", hints=0, strict_redis="off"))


def offline(*words, **options):
    """Runs a command that needs no node."""
    return gyre(*words, wrapper=PLAIN_USER, **options)


def value_of(key, suffix=""):
    return f"value of {key}{PADDING}{suffix}"


def named(prefix, count):
    return [f"{prefix}:{number}" for number in range(count)]


def listed(store):
    """The names of the backups in a directory, oldest first."""
    return sorted(receipt.parent.name for receipt in store.glob("*/receipt.json"))


def flip_bit_in_value(store, text):
    """Damages the newest data file that has this text, and returns the file."""
    file = max(file for file in store.glob("files/*.records") if text.encode() in file.read_bytes())
    flip_bit(file, file.read_bytes().index(text.encode()))
    return file


def flip_bit(file, offset):
    content = bytearray(file.read_bytes())
    content[offset] ^= 1
    file.write_bytes(content)


def copy_of(store, name):
    return shutil.copytree(store, store.with_name(name))


def extract(recording, directory):
    subprocess.run(["tar", "--extract", "--no-same-owner", "--file", RECORDINGS / recording, "--directory", directory], check=True)


def fill_sample(site):
    """Writes the 24 keys that backup2.tar.xz and backup5.tar.xz also have."""
    site.fill(named("key", 20))
    site.call(("INCRBY", "counter", "5000"), ("RPUSH", "queue", "a", "b"), ("SET", "gone", "x"), ("DEL", "gone"))
    site.call(("SET", "line\nbreak", "odd"))
    site.run("put", "--bucket", "carts", "both", "one")
    site.run("put", "--bucket", "carts", "both", "two", "--blind")
    site.run("bucket", "set", "carts", "ttl=1h")
