"""Damaged stores heal from the replicas. If they cannot, the nodes say what is lost and destroy nothing."""

import random
import shutil
import signal
import time

import pytest
from checked_load import CheckedLoad
from harness import is_error, until
from store_damage import (
    DAMAGES,
    FILE_PATTERNS,
    OPTIONS,
    KnownData,
    assert_served,
    corrupt_large_values,
    damage_file,
    files_of,
    flip_bit,
    large_values,
    object_blocks,
    problem,
    small_values,
    store,
    total,
    wait_until_connected,
)

COMMANDS_PER_SECOND = 100


def heal_one_node(data, kind, damage, generator, *, is_running):
    """Damages one file of the last node, while clients use the other two."""
    data.reset()
    *others, victim = nodes = data.nodes
    nodes.start()
    with CheckedLoad(others, COMMANDS_PER_SECOND) as load:
        until(lambda: len(load.requests) > COMMANDS_PER_SECOND // 2, "the load has begun")
        if not is_running:
            victim.stop(signal.SIGKILL if kind == "log" else signal.SIGTERM)
        began = time.monotonic()
        print(victim.name, "running" if is_running else "stopped", damage_file(generator.choice(files_of(victim, kind)), damage, generator))
        if not is_running:
            victim.start()
        # A running node checks its files once a second.
        until(lambda: time.monotonic() > began + 1.5, "the node has checked its files")
        data.wait_until_healed()
    load.assert_no_errors(began)
    load.assert_reads_are_current()
    load.assert_writes_are_kept(victim)
    data.assert_whole()


def heal_all_nodes(data, generator):
    data.reset()
    lost = data.damage_different_keys(generator)
    data.nodes.start(wait=False)
    data.wait_until_healed()
    assert all((node.data / "damaged-1" / "plan").exists() for node in data.nodes)
    assert total(data.nodes, "keys_repaired") <= len(lost)
    data.assert_whole()


def lose_all_copies(data, key):
    data.reset()
    nodes = data.nodes
    lost = data.damage_everywhere(key)
    nodes.start(wait=False)
    for node in nodes:
        problem(nodes[0], rf"{node.name} has lost .*[0-9a-f]{{16}}-[0-9a-f]{{16}}.*gyre repair --accept-loss --node-name {node.name}")
    assert all(node.metric("gyre_store_damaged") == 1 for node in nodes)
    assert all(list((node.data / "damaged-1").glob("*.ldb")) for node in nodes)
    client = nodes[0].client()
    until(lambda: is_error(client("GET", key), "CORRUPT"), "the node knows that all owners have lost the key")
    assert is_error(client("APPEND", key, "!"), "CORRUPT")
    keys = [other for other in data.values if other not in lost]
    replies = client.pipeline([("GET", other) for other in keys])
    # A key that shares a Merkle leaf with a lost key fails too.
    assert sum(reply != data.values[other] for other, reply in zip(keys, replies, strict=True)) <= len(lost)
    assert all(reply == data.values[other] or is_error(reply) for other, reply in zip(keys, replies, strict=True))

    assert "may now be missing or outdated" in nodes[0].gyre("repair", "--accept-loss").stdout
    data.wait_until_healed()
    assert client.pipeline([("GET", other) for other in keys]) == [data.values[other] for other in keys]
    assert client("SET", key, "again") == "OK"


@pytest.fixture
def data(cluster):
    return KnownData(cluster(3, **OPTIONS))


def test_damage_heals_or_is_reported(data):
    generator = random.Random(94)
    heal_one_node(data, "values", "delete", generator, is_running=True)
    heal_one_node(data, "log", "delete", generator, is_running=False)
    assert (data.nodes[2].data / "damaged-1" / "store").is_dir()
    heal_all_nodes(data, generator)
    lose_all_copies(data, "key:500")


@pytest.mark.long
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("seed", range(4))
def test_damage_at_random_places(data, seed):
    """Each seed damages 50 places: each kind of file in each way, eight times three blocks, and twice all copies of a key."""
    generator = random.Random(seed)
    for kind in FILE_PATTERNS:
        for number, damage in enumerate(DAMAGES):
            heal_one_node(data, kind, damage, generator, is_running=(seed + number) % 2 == 0)
    for _ in range(8):
        heal_all_nodes(data, generator)
    for _ in range(2):
        candidates = [{key for _, _, keys in object_blocks_after_reset(data, node) for key in keys} for node in data.nodes]
        lose_all_copies(
            data, generator.choice(sorted(key for key in set.intersection(*candidates) if data.values.get(key, "").startswith("old")))
        )


def object_blocks_after_reset(data, node):
    data.reset()
    return object_blocks(node)


def test_without_automatic_repair_damage_is_reported_and_revives_no_deleted_keys(data):
    nodes = data.nodes
    table, offset, _ = [block for block in object_blocks(nodes[0]) if block[2] & set(data.deleted)][-1]
    flip_bit(table, offset + 20)
    damaged = table.read_bytes()
    nodes[0].configure(auto_repair="off")
    nodes.start(wait=False)
    problem(nodes[1], "a file in the store of n1 is corrupt: restart the node with --auto-repair on")
    until(lambda: nodes[1].gyre("repair", "--wait", code=None).code == 2, "a repair fails once the scrub has met the damage")
    assert set(nodes[0].client().pipeline([("GET", key) for key in data.deleted])) == {None}
    assert table.read_bytes() == damaged

    nodes[0].restart(auto_repair="on")
    data.wait_until_healed()
    data.assert_whole()
    assert (nodes[0].data / "damaged-1" / table.name).read_bytes() == damaged
    until(lambda: nodes[0].metric("gyre_damaged_directories") == 1, "the metric counts the directory")


def write_keys(node, prefix, count=100):
    keys = [f"{prefix}:{number}" for number in range(count)]
    assert {node.client()("SET", key, key) for key in keys} == {"OK"}
    return keys


def test_deleted_logs_lose_nothing_on_running_nodes_and_stop_killed_ones(cluster):
    nodes = cluster(3, partitions=16)
    keys = write_keys(nodes[0], "before")
    for node in nodes:
        for log in files_of(node, "log"):
            log.unlink()
    keys += write_keys(nodes[0], "after")
    nodes.stop()
    # The log of a node that has stopped cleanly is empty.
    for log in files_of(nodes[0], "log"):
        log.unlink()
    nodes.start()
    assert nodes[0].client()("MGET", *keys) == keys

    write_keys(nodes[0], "lost", 1)
    nodes.kill()
    for node in nodes:
        for log in files_of(node, "log"):
            log.unlink()
        node.launch()
    for node in nodes:
        problem(node, rf"{node.name} is waiting because its store is damaged \(the log \d+\.log is missing\).*--accept-loss")
    addresses = [f"--node={node.address}" for node in nodes[1:]]
    assert nodes[0].gyre("repair", "--accept-loss", *addresses).stdout.count("has started with what is readable") == 3
    nodes.wait_until_healthy()
    assert nodes[0].client()("MGET", *keys) == keys
    write_keys(nodes[1], "lost", 1)


def test_a_single_node_with_a_damaged_length_in_its_log_waits_for_an_operator(cluster):
    (node,) = cluster(1, replicas=1)
    node.restart()
    keys = write_keys(node, "synced", 30)
    node.kill()
    (log,) = files_of(node, "log")
    flip_bit(log, 5, bit=6)
    node.launch()
    problem(node, "the log is corrupt.*only 1 replica.*gyre repair --accept-loss --node-name n1")
    node.gyre("repair", "--accept-loss", "--node-name", "n1")
    until(lambda: node.is_healthy(1), "the node is healthy")
    assert set(node.client()("MGET", *keys)) <= {None, *keys}
    assert (node.data / "damaged-1" / log.name).exists()


def test_keys_that_all_nodes_have_lost_are_reported_by_status_repair_and_backup(cluster):
    nodes = cluster(3, partitions=16)
    keys = [f"large:{number}" for number in range(8)]
    assert {nodes[0].client()("SET", key, "x" * 20_000) for key in keys} == {"OK"}
    nodes.stop()
    for node in nodes:
        for file in files_of(node, "values"):
            file.unlink()
    nodes.start(wait=False)
    for node in nodes:
        report = problem(nodes[0], rf"{node.name} has lost 8 keys \((.*?)\), and no node can provide a copy")
        assert all(key in report[1] for key in keys)
    assert "n2 has lost data that it cannot recover" in nodes[0].gyre("repair", "--wait", code=2).stdout
    backup = nodes[0].gyre("backup", cluster.directory / "backup", code=2)
    assert "corrupt or lost records that the backup may lack" in backup.stderr


def test_with_authentication_a_store_is_rebuilt_and_no_remote_client_can_accept_a_loss(cluster):
    nodes = cluster(3, partitions=16)
    nodes[0].require_login()
    until(lambda: all((node.data / "members").read_text().startswith("auth on") for node in nodes), "all nodes require a login")
    victim = nodes[2]
    victim.stop()
    for manifest in [*files_of(victim, "manifest"), *(victim.data / "store").glob("MIRROR-*")]:
        manifest.unlink()
    victim.configure(auto_repair="off")
    victim.launch()
    assert "--accept-loss" not in problem(victim, "--auto-repair is off. Restart it with --auto-repair on").string
    assert victim.gyre("repair", "--accept-loss", code=None).code != 0
    assert not (victim.data / "damaged-1").exists()

    victim.stop()
    victim.start(auto_repair="on")
    nodes.wait_until_healthy()
    assert (victim.data / "damaged-1" / "store").is_dir()


def test_a_missing_unsynced_page_loses_only_the_latest_writes(cluster):
    (node,) = cluster(1, replicas=1, durability="interval")
    keys = write_keys(node, "synced", 30)
    node.restart()
    client = node.client()
    assert set(client.pipeline([("SET", f"late:{number}", "x" * 3000) for number in range(2)])) == {"OK"}
    assert client("SET", "last", "x" * 9000) == client("SET", "very-last", "x") == "OK"
    node.kill()
    (log,) = files_of(node, "log")
    content = log.read_bytes()
    start = content.index(b"x" * 4000) // 4096 * 4096 + 4096
    # Keep the log up to the write after the lost page. The node may have synced since, which a power failure prevents.
    end = content.index(b"very-last")
    log.write_bytes(content[:start] + bytes(4096) + content[start + 4096 : end])
    node.start()
    until(lambda: node.is_healthy(1), "the node is healthy")
    assert node.client()("MGET", *keys) == keys


@pytest.mark.parametrize("count", [1, pytest.param(2, marks=pytest.mark.long)])
def test_disks_that_are_rolled_back_during_a_full_outage_are_detected(cluster, count):
    nodes = cluster(3, partitions=16)
    rolled_back, current = nodes[:count], nodes[count:]
    keys = write_keys(nodes[0], "early", 10)
    nodes.stop()
    for node in rolled_back:
        shutil.copytree(node.data, f"{node.data}.copy")
    nodes.start()
    keys += write_keys(nodes[0], "late", 10)
    nodes.stop()
    for node in rolled_back:
        shutil.rmtree(node.data)
        shutil.move(f"{node.data}.copy", node.data)
        # Each start raises the lease number on the disk, which must not hide the rollback.
        node.start()
        node.stop()
    nodes.start(wait=False)
    if count > 1:
        problem(current[0], "was restored from an older copy and has been kept")
        until(lambda: all("outdated copy" in node.log() or "store is outdated" in node.log() for node in rolled_back), "both have decided")
        until(lambda: current[0].gyre("repair", "--accept-loss").code == 0 and current[0].is_healthy(3), "the loss is accepted")
    else:
        until(lambda: (nodes[0].data / "store.put-back-1").exists(), "the store is set aside")
    nodes.wait_until_healthy()
    assert nodes[0].client()("MGET", *keys) == keys


def test_two_waiting_nodes_name_the_intact_one_and_recover_from_it(cluster):
    nodes = cluster(3, **OPTIONS)
    keys = write_keys(nodes[0], "kept", 100)
    until(lambda: all(row["keys"] == len(keys) for row in nodes[0].json("status")["nodes"]), "every node has all keys")
    nodes.kill()
    for node in nodes[:2]:
        for log in files_of(node, "log"):
            log.unlink()
        node.launch()
    nodes[2].start()
    problem(nodes[2], "n1 is waiting .* the data on n2 is incomplete too. The intact copies on n3 will be used")
    problem(nodes[2], "n2 is waiting .* the data on n1 is incomplete too. The intact copies on n3 will be used")
    nodes[2].gyre("repair", "--accept-loss", "--node-name", "n1")
    nodes.wait_until_healthy()
    assert nodes[1].client()("MGET", *keys) == keys


def test_status_does_not_advise_accepting_a_loss_once_the_intact_node_returns(cluster):
    nodes = cluster(3)
    values = store(nodes, large_values(10))
    nodes.stop()
    for node in nodes[:2]:
        corrupt_large_values(node, values)
        node.start()
    wait_until_connected(nodes)
    assert all(is_error(node.client()("GET", key)) for node in nodes[:2] for key in values)
    for node in nodes[:2]:
        problem(nodes[0], f"{node.name} has lost [^;]* cannot recover the data while n3 does not respond")
    nodes[2].launch()

    def is_healthy():
        status = nodes[0].gyre("status", "--check", code=None)
        assert "--accept-loss" not in status.stdout
        return status.code == 0

    until(is_healthy, "the cluster has healed")
    assert_served(nodes, values)


def test_keys_that_two_owners_have_lost_fail_alone_in_a_pipeline(cluster):
    nodes = cluster(3, hints=0, scrub="5s")
    keys = list(store(nodes, small_values(500)))
    nodes[2].stop()
    assert nodes[0].client()("MSET", *(word for key in keys for word in (key, "newer"))) == "OK"
    nodes.stop()
    for node in nodes[:2]:
        table, offset, _ = [block for block in object_blocks(node) if keys[250] in block[2]][-1]
        flip_bit(table, offset + 20)
    nodes.start(wait=False)
    for node in nodes[:2]:
        problem(nodes[0], f"{node.name} has lost [^;]* no node can provide a copy")
    for node in nodes:
        client = node.client()
        alone = [client("GET", key) for key in keys]
        assert all(reply == "newer" or is_error(reply, "UNAVAILABLE") or is_error(reply, "CORRUPT") for reply in alone), set(
            map(str, alone)
        )
        assert 0 < sum(map(is_error, alone)) < len(keys) / 2
        together = client.pipeline([("GET", key) for key in keys])
        assert list(map(is_error, together)) == list(map(is_error, alone))
