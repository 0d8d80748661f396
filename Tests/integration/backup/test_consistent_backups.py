"""A backup is one point in time, while clients move data between keys and nodes fail."""

import json
import os
import re
import signal
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from threading import Event

import pytest
from backups import Site, named, single
from harness import Error, until
from moving_data import MovingData, violations

# These keys make a backup last long enough for a node to be killed during it.
BALLAST = named("ballast", 160)
BALLAST_VALUE_BYTES = 50_000


def bytes_read(process):
    return int(re.search(r"rchar: (\d+)", Path(f"/proc/{process.pid}/io").read_text())[1])


def add_ballast(site):
    assert set(site.call(*(("SET", key, os.urandom(BALLAST_VALUE_BYTES)) for key in BALLAST))) == {"OK"}


def back_up_around(event, site, store):
    """Calls `event` after the cut, when the backup has received an eighth of the data."""
    with site.background("backup", store, "--json", "--timeout=10s") as backup:
        eighth = len(BALLAST) * BALLAST_VALUE_BYTES // 8
        until(lambda: backup.poll() is not None or bytes_read(backup) > eighth, "the backup copies records", interval=0.001)
        backup.send_signal(signal.SIGSTOP)
        event()
        backup.send_signal(signal.SIGCONT)
        output, _ = backup.communicate(timeout=120)
        assert backup.returncode == 0, output
        return json.loads(output)


def check_restored(cluster, store, receipt, acknowledged):
    target = single(cluster, "target")
    target.run("restore", store, "--backup", receipt["backup"])
    with target.nodes[0].client() as client:
        assert violations(client, acknowledged) == []
        assert client("EXISTS", *BALLAST) == len(BALLAST)
    assert receipt["consistent"], receipt
    target.nodes.kill()


@pytest.mark.parametrize(
    ("size", "strict", "rounds"),
    [
        pytest.param(6, None, 1, id="6-nodes"),
        pytest.param(3, None, 6, id="3-nodes-repeatedly", marks=pytest.mark.long),
        pytest.param(6, None, 6, id="6-nodes-repeatedly", marks=pytest.mark.long),
        pytest.param(6, "on", 6, id="6-strict-nodes-repeatedly", marks=pytest.mark.long),
    ],
)
def test_restored_sums_and_jobs_are_exact(cluster, size, strict, rounds):
    site = Site(cluster(size, partitions=64, strict_redis=strict))
    add_ballast(site)
    data = MovingData(cluster, site.nodes[:2])
    taken = []

    def back_up(store, take=lambda store: site.report("backup", store)):
        data.wait_for_progress()
        acknowledged = data.sequence
        receipt = take(store)
        taken.append((store, receipt, acknowledged))
        return receipt

    with data.running():
        for number in range(rounds):
            victim = site.nodes[2 + number % (size - 2)]
            incremental = cluster.directory / "incremental"
            back_up(incremental)
            back_up(cluster.directory / f"full{number}", partial(back_up_around, victim.kill, site))
            assert back_up(incremental)["silent"] == [victim.name]
            # The node is back, but other nodes may still hold hints for it.
            victim.start()
            back_up(incremental)
    for store, receipt, acknowledged in taken:
        check_restored(cluster, store, receipt, acknowledged)


def test_ring_change_and_flush_during_the_copy_do_not_affect_the_backup(cluster):
    site = Site(cluster(3, partitions=64))
    add_ballast(site)
    values = site.call(("MGET", *BALLAST))

    def move_and_delete():
        site.run("replicas", 1, "--yes", "--wait")
        assert site.call(("FLUSHALL",), ("SET", "later", 1)) == ["OK", "OK"]

    store = cluster.directory / "backups"
    receipt = back_up_around(move_and_delete, site, store)
    assert (receipt["keys"], receipt["consistent"], receipt["silent"]) == (len(BALLAST), True, [])
    target = single(cluster, "target")
    target.run("restore", store)
    assert target.call(("MGET", *BALLAST)) == values


@pytest.mark.long
def test_long_list_is_in_every_backup_while_it_is_renamed(cluster):
    site = Site(cluster(3, partitions=64))
    elements = [f"{number:09} " * 400 for number in range(10_000)]
    for start in range(0, len(elements), 100):
        assert site.call(("RPUSH", "here", *elements[start : start + 100])) == [start + 100]
    is_over = Event()

    def rename():
        count = 0
        names = ["here", "there"]
        with site.nodes[1].client() as client:
            while not is_over.is_set():
                assert not isinstance(reply := client("RENAME", *names), Error), reply
                names.reverse()
                count += 1
        return count

    store = cluster.directory / "backups"
    with ThreadPoolExecutor(1) as pool:
        renames = pool.submit(rename)
        try:
            receipts = [site.report("backup", store) for _ in range(6)]
        finally:
            is_over.set()
        assert renames.result() > len(receipts)
    for receipt in receipts:
        target = single(cluster, "target")
        target.run("restore", store, "--backup", receipt["backup"])
        ((name,),) = target.call(("KEYS", "*"))
        pages = target.call(*(("LRANGE", name, start, start + 999) for start in range(0, len(elements) + 1, 1_000)))
        assert [element for page in pages for element in page] == elements
        assert receipt["consistent"]
        target.nodes.kill()
