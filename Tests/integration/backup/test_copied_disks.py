"""A cluster on copied disks cannot change the backups of the original, and the original is not refused without cause."""

import itertools
import json
import shutil
import signal
import subprocess

import pytest
from backups import listed, offline
from harness import until
from harness.cli import environment
from memory_s3 import MemoryS3


def copy_disk(node):
    node.stop()
    return shutil.copytree(node.data, node.data.with_name(f"{node.name}-copy"), ignore=shutil.ignore_patterns("*.sock"))


def run_from(node, data):
    node.restart(data=data)
    until(lambda: node.is_healthy(1), "the node serves")


def contents(store):
    return {path: path.read_bytes() for path in store.rglob("*") if path.is_file()}


def test_copy_at_other_addresses_is_refused_even_if_it_backs_up_first(cluster, tmp_path):
    nodes, store = cluster(3, partitions=8), tmp_path / "backups"
    nodes[0].gyre("backup", store)
    before = contents(store)
    nodes.stop()
    # The third disk is not copied, so that member keeps its address.
    staging = cluster(0, partitions=8, seed=None)
    for node in nodes[:2]:
        staging.add(node.name, start=False, data=copy_disk(node))
    for node, other in itertools.permutations(staging):
        node.configure(seed=other.address)
    staging.start(wait=False)
    assert "at other addresses" in staging[0].gyre("backup", store, "--keep=1", code=74).stderr
    assert contents(store) == before

    staging.kill()
    nodes.start()
    made = nodes[0].json("backup", store, "--keep=1")["backup"]
    assert listed(store) == [made]


def test_copy_at_the_same_address_is_refused_until_it_takes_over(cluster, tmp_path):
    (node,) = cluster(1, partitions=8)
    with MemoryS3() as s3:

        def back_up(*words, code=0):
            return node.gyre("backup", "s3://backups/shop", "--keep=1", "--json", *words, env=s3.env, code=code)

        node.gyre("put", "shared", "value")
        back_up()
        original, copy = node.data, copy_disk(node)
        run_from(node, original)
        back_up()
        before = s3.under("shop/")

        # Later backups to its own destination do not admit the copy.
        run_from(node, copy)
        for _ in range(2):
            node.gyre("backup", tmp_path / "staging")
        assert "--take-over" in back_up(code=74).stderr
        assert s3.under("shop/") == before
        assert "failed" in [state["result"] for state in node.json("status", code=None)["backups"]]

        # The two clusters may have issued the same dots, so no earlier file is reused.
        back_up("--take-over")
        assert not before.keys() & s3.under("shop/").keys()
        node.gyre("backup", "s3://backups/shop", "--forget", env=s3.env)
        run_from(node, copy)
        back_up()
        run_from(node, original)
        assert "no record of it" in back_up(code=74).stderr


def test_moved_destination_deleted_backup_and_old_receipt_cause_no_refusal(cluster, tmp_path):
    (node,) = cluster(1, partitions=8)
    node.gyre("backup", tmp_path / "backups")
    newest = node.json("backup", tmp_path / "backups")["backup"]
    store = (tmp_path / "backups").rename(tmp_path / "moved")
    shutil.rmtree(store / newest)
    file = store / node.json("backup", store)["backup"] / "receipt.json"

    node.stop()
    node.ports["listen"] = cluster.port()
    run_from(node, node.data)
    node.gyre("backup", store, code=74)
    # Version 0.26.0 writes no origin.
    file.write_text(json.dumps({name: value for name, value in json.loads(file.read_text()).items() if name != "origin"}))
    assert node.json("backup", store)["origin"]["addresses"] == [node.address]


def test_nodes_that_missed_a_backup_learn_of_it(cluster, tmp_path):
    nodes, store = cluster(3, partitions=8), tmp_path / "backups"
    nodes[2].stop()
    serial = nodes[0].json("backup", store)["origin"]["serial"]
    nodes.start()
    file = nodes[2].data / "backups.json"
    until(lambda: file.exists() and json.loads(file.read_text())["ledger"].get("serials") == [serial], "the third node has the serial")


@pytest.mark.parametrize("files", ["*/receipt.json*", pytest.param("*", marks=pytest.mark.long)])
@pytest.mark.timeout(600)
def test_killed_backup_causes_no_refusal(cluster, tmp_path, files):
    (node,) = cluster(1, partitions=8)
    store = tmp_path.resolve() / "backups"
    node.gyre("backup", store)
    command = [node.binary, "backup", store, "--keep=1", f"--node={node.address}", "--timeout=20s"]
    for step in itertools.count(1):
        node.gyre("put", f"key{step}", "value")
        env = cluster.preload("kill_at_change") | {"TEST_KILL_AT_CHANGE": step, "TEST_KILL_FILES": f"{store}/{files}"}
        code = subprocess.run(command, env=environment(env), check=False).returncode
        if code == 0:
            break
        assert code == -signal.SIGKILL
        node.gyre("backup", store, "--keep=1")
    assert step > 3
    offline("backup", store, "--verify")
