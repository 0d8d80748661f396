"""A node changes only the store that it has opened, and saves the deleted files that it still has open."""

import ctypes
import hashlib
import os
import re
from pathlib import Path

import pytest
from harness import until
from harness.mounts import Mounts
from store_damage import PAGE_BYTES, assert_served, files_of, fill_disk, large_values, small_values, store

AT_FDCWD = -100
RENAME_EXCHANGE = 2


def swap(first, second):
    """Exchanges two directories atomically, so that the node never finds its path missing."""
    libc = ctypes.CDLL(None, use_errno=True)
    assert libc.renameat2(AT_FDCWD, bytes(first), AT_FDCWD, bytes(second), RENAME_EXCHANGE) == 0, os.strerror(ctypes.get_errno())


def checksums(directory):
    return {
        str(path.relative_to(directory)): hashlib.sha256(path.read_bytes()).hexdigest() for path in directory.rglob("*") if path.is_file()
    }


def assert_stops_without_touching(node, directory, before):
    until(lambda: not node.is_running or "write-ahead log" in node.log(since_start=True), f"{node.name} has noticed the change")
    assert checksums(directory) == before
    assert node.wait_for_exit() > 0
    assert "was moved, deleted or covered by a mount" in node.log(since_start=True)
    assert checksums(directory) == before


def test_disks_that_are_mounted_after_the_start_keep_their_data(cluster):
    mounts = Mounts(cluster)
    nodes = cluster(3, wrapper=mounts.wrapper)
    values = store(nodes, small_values(300) | large_values(5))
    nodes.stop()
    disks = {node: node.data.rename(f"{node.data}.disk") for node in nodes}
    before = {node: checksums(disk) for node, disk in disks.items()}

    nodes.start()
    for node, disk in disks.items():
        mounts.mount(node.data, "--bind", disk)
    for node, disk in disks.items():
        assert_stops_without_touching(node, disk, before[node])
        # The test is outside the namespace, and would try the socket in the covered directory.
        Path(node.admin_socket).unlink(missing_ok=True)
    nodes.start()
    assert_served(nodes, values)


@pytest.mark.parametrize("part", [".", "store"], ids=["data", "store"])
def test_swapped_directories_both_keep_their_data(cluster, part):
    (node,) = nodes = cluster(1)
    earlier = store(nodes, small_values(300) | large_values(5))
    node.stop()
    other = node.data.rename(f"{node.data}.other")
    before = checksums(other / part)
    nodes.start()
    later = store(nodes, small_values(50, "later"))

    swap(node.data / part, other / part)
    assert_stops_without_touching(node, node.data / part, before)
    swap(node.data / part, other / part)
    for directory, values in (node.data, later), (other, earlier):
        node.restart(data=directory)
        nodes.wait_until_healthy()
        assert_served(nodes, values)


@pytest.mark.parametrize("is_stopped_at_once", [False, True], ids=["running", "stopping"])
def test_a_table_and_a_value_file_that_are_deleted_on_all_nodes_are_written_again(cluster, is_stopped_at_once):
    nodes = cluster(3)
    values = store(nodes, small_values(300))
    # A clean stop moves the log into a table. A value file is open only while the node appends to it.
    nodes.stop()
    nodes.start()
    values |= store(nodes, large_values(5))
    files = {node: [files_of(node, "table")[0], *files_of(node, "values")] for node in nodes}
    sizes = {file: file.stat().st_size for node in nodes for file in files[node]}

    for node in nodes:
        for file in files[node]:
            file.unlink()
        if is_stopped_at_once:
            node.stop()
    if not is_stopped_at_once:
        until(lambda: all(files[node][0].exists() for node in nodes), "the tables exist again")
        assert [files[node][0].stat().st_size for node in nodes] == [sizes[files[node][0]] for node in nodes]
        until(lambda: all(file.exists() for file in sizes), "the value files exist again")
        assert_served(nodes, values)
        nodes.kill()
    assert [file for file in sizes if not file.exists()] == []
    nodes.start()
    assert_served(nodes, values)


def test_files_that_are_deleted_on_a_full_disk_are_written_again_once_there_is_room(cluster):
    mounts = Mounts(cluster)
    (node,) = nodes = cluster(1, start=False, wrapper=mounts.wrapper)
    mounts.mount(node.data, "--types=tmpfs", "--options=size=130m", "gyre-test")
    disk = mounts.path(node.data)
    nodes.start()
    values = store(nodes, small_values(300))
    nodes.stop()
    nodes.start()
    values |= store(nodes, large_values(5))
    files = [min(disk.glob("store/*.ldb")), *disk.glob("store/values-*")]

    # Deleting an open file frees no space.
    filler = fill_disk(disk, 2 * PAGE_BYTES)
    for file in files:
        file.unlink()
    until(lambda: re.search("cannot be written again yet|restarting", node.log(since_start=True)), "the node has noticed the deletion")
    assert "do not stop this node" in node.log(since_start=True)
    assert "do not stop n1" in node.gyre("status", "--check", code=1).stdout
    assert "n1 is saving a deleted file" in node.gyre("can-stop", code=1).stdout
    filler.unlink()
    until(lambda: all(file.exists() for file in files), "the files exist again")
    until(lambda: node.gyre("can-stop", code=None).code == 0, "the node can stop")
    node.kill()
    nodes.start()
    assert_served(nodes, values)
