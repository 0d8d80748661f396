"""Restarts do not lengthen vector clocks, and deletes free disk space."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest
from harness import until
from harness.mounts import Mounts
from store_damage import in_batches


@pytest.mark.parametrize("cycles", [4, pytest.param(40, marks=pytest.mark.long)])
def test_restarts_of_the_whole_cluster_add_no_authors_to_a_key(cluster, cycles):
    nodes = cluster(3)
    authors = set()
    for cycle in range(cycles):
        for node in nodes:
            assert node.client()("SET", "key", cycle) == "OK"
            (sibling,) = node.json("get", "key", "--bucket=redis")["siblings"]
            authors.add(sibling["dot"].split(":")[0])
        assert len(authors) <= len(nodes), f"after {cycle} restarts"
        nodes.stop()
        # The nodes start one after another in every second cycle, and otherwise together.
        for node in nodes if cycle % 2 else []:
            node.start()
        nodes.start()


@pytest.mark.long
def test_deleting_large_values_frees_their_space_on_btrfs(cluster):
    if not shutil.which("mkfs.btrfs") or "btrfs" not in Path("/proc/filesystems").read_text():
        pytest.skip("btrfs or mkfs.btrfs is not available")
    if subprocess.run(["losetup", "--find"], check=False, capture_output=True).returncode != 0:
        pytest.skip("no loop device is available")
    mounts = Mounts(cluster)
    image = cluster.directory / "btrfs.img"
    with image.open("wb") as file:
        file.truncate(2 << 30)
    subprocess.run(["mkfs.btrfs", "--quiet", image], check=True)
    (node,) = nodes = cluster(1, start=False, wrapper=mounts.wrapper)
    mounts.mount(node.data, "--options=loop", image)
    nodes.start()

    def used_bytes():
        subprocess.run(["sync", "--file-system", mounts.path(node.data)], check=True)
        return shutil.disk_usage(mounts.path(node.data)).used

    client = node.client(decode=False)
    values = {f"key:{number}": os.urandom(50_000) for number in range(2000)}
    assert set(in_batches(client, [("SET", *pair) for pair in values.items()])) == {"OK"}
    full = used_bytes()
    kept = dict(list(values.items())[::10])
    assert set(in_batches(client, [("DEL", key) for key in values if key not in kept])) == {1}
    until(lambda: used_bytes() < full / 3, "two thirds of the space are free", interval=0.5)
    node.restart()
    nodes.wait_until_healthy()
    assert in_batches(node.client(decode=False), [("GET", key) for key in kept]) == list(kept.values())
