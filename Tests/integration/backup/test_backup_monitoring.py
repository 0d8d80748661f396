"""The nodes record backups, report failed and overdue ones, and admit one backup at a time to an S3 destination."""

import contextlib
import os
import re
import shlex
import signal
import socket
import subprocess
import time

import pytest
from harness import gyre, until
from harness.cli import ROOT, environment
from memory_s3 import MemoryS3

BUCKET = "s3://backups/shop"


def records(node):
    return node.gyre("status", "--json", admin=True, code=None).json()["backups"]


def states(node):
    """What `gyre status` says about each destination that has no endpoint."""
    return {state["destination"]: state for state in records(node) if state["endpoint"] is None}


def endpoints(node):
    """What `gyre status` says about `BUCKET` at each endpoint."""
    return {state["endpoint"]: state for state in records(node) if state["destination"] == BUCKET}


def exported(node, name, destination, endpoint=None):
    labels = f'destination="{destination}"' + (f',endpoint="{endpoint}"' if endpoint else "")
    return node.metrics(f"gyre_backup_{name}_seconds").get(f"{{{labels}}}")


def s3_settings(port):
    return {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}", "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "hidden-secret"}


@contextlib.contextmanager
def hanging_backup(nodes):
    """Runs a backup to a store that accepts connections and never answers. Yields the process and the endpoint."""
    command = [nodes[0].binary, "backup", BUCKET, "--timeout=20s", *(f"--node={node.address}" for node in nodes)]
    with (
        socket.create_server(("127.0.0.1", 0)) as store,
        subprocess.Popen(command, env=environment(s3_settings(store.getsockname()[1])), stderr=subprocess.PIPE, text=True) as process,
    ):
        try:
            store.settimeout(60)
            with store.accept()[0]:
                yield process, f"http://127.0.0.1:{store.getsockname()[1]}"
        finally:
            process.kill()


def backup_with_invalid_endpoint(node, *options, code=None):
    """A backup that fails as soon as it has the lease. Its record has no endpoint, like that of an older version."""
    return node.gyre("backup", BUCKET, *options, env=s3_settings("no-port"), code=code)


def test_failed_and_overdue_backups_are_reported_for_each_destination(cluster, tmp_path):
    nodes = cluster(3, partitions=8)
    first, _, last = nodes
    scheduled, manual = str(tmp_path / "mount/daily"), str(tmp_path / "manual")
    assert "--max-age" in first.gyre("backup", manual, "--max-age=26", code=64).stderr
    assert states(first) == {}
    (tmp_path / "mount").write_text("a file is in the way")
    first.gyre("backup", scheduled, "--max-age=1ms", code=74)
    first.gyre("backup", manual)
    found = states(last)
    assert [(found[name]["result"], found[name]["overdue"]) for name in (scheduled, manual)] == [("failed", True), ("succeeded", False)]
    assert f"the backup to {scheduled} is overdue" in last.gyre("status", "--check", code=1).stdout
    assert f"backup to {manual}: last succeeded " in last.gyre("status").stdout
    until(lambda: last.gyre("status", "--check", "--ignore-backups", code=None).code == 0, "the nodes count as healthy")
    assert last.http("GET", "/readyz").status == 200
    assert not last.http("GET", "/v1/status").json()["healthy"]

    # The node that is down misses a success, a new limit and the end of a destination.
    last.kill()
    (tmp_path / "mount").unlink()
    (tmp_path / "mount").mkdir()
    first.gyre("backup", scheduled, "--max-age=26h")
    first.gyre("backup", scheduled)
    first.gyre("backup", manual, "--forget")
    assert "no backup to" in first.gyre("backup", manual, "--forget", code=64).stderr
    nodes.kill()
    nodes.start()
    (state,) = states(last).values()
    assert (state["destination"], state["result"], state["overdue"], state["max_age_s"]) == (scheduled, "succeeded", False, 93_600)
    assert abs(state["last_success_ms"] / 1_000 + state["age_s"] - time.time()) < 30
    for node in last, nodes.add():
        until(lambda node=node: exported(node, "max_age", scheduled) == 93_600, f"{node.name} has caught up")
        assert exported(node, "last_success_timestamp", scheduled) > exported(node, "last_failure_timestamp", scheduled) > 0
        assert exported(node, "max_age", manual) is None


def test_link_to_a_missing_disk_stays_one_destination_and_a_failed_rotation_is_a_failure(cluster, tmp_path):
    (node,) = cluster(1, partitions=8)
    link, disk = tmp_path / "link", tmp_path / "disk"
    link.symlink_to(disk)
    node.gyre("backup", link, "--max-age=1h", code=74)
    disk.mkdir()
    first = node.json("backup", "./link/", cwd=tmp_path)["backup"]
    assert {name: state["result"] for name, state in states(node).items()} == {str(link): "succeeded"}

    (disk / first / "receipt.json").write_text("corrupt")
    node.gyre("put", "cart", "apples")
    assert "is complete, but" in node.gyre("backup", link, "--keep=1", code=74).stderr
    state = states(node)[str(link)]
    assert (state["result"], state["failure"]) == ("failed", "cleanup")
    assert node.json("jobs")["last_backup"]["keys"] == 1


def test_command_of_the_systemd_unit_works_with_authentication(cluster, tmp_path):
    (node,) = cluster(1, partitions=8, auth="on", certificates=True)
    node.add_user("reader", "read:*")
    unit = (ROOT / "cluster/gyre-backup.service").read_text()
    settings = dict(re.findall(r"^Environment=(\w+)=(.*)$", unit, re.MULTILINE))
    settings["GYRE_NODES"] = settings["GYRE_NODES"].replace("/var/lib/gyre", str(node.data))
    settings["BACKUP_DESTINATION"] = destination = str(tmp_path / "backups")
    line = re.search(r"^ExecStart=gyre (.*)$", unit, re.MULTILINE)[1]
    words = shlex.split(re.sub(r"\$\{(\w+)\}", lambda found: settings[found[1]], line))
    assert gyre(*words, "--timeout=20s", "--json", env=settings).json()["users"] == 1
    state = states(node)[destination]
    assert (state["result"], state["max_age_s"]) == ("succeeded", 26 * 3_600)

    assert "does not include users" in node.gyre("backup", tmp_path / "other", user="reader", code=2).stderr
    assert states(node)[str(tmp_path / "other")]["result"] == "failed"
    node.gyre("backup", tmp_path / "other", "--no-users", "--max-age=1h", user="reader")
    node.add_user("stranger", "read:carts")
    node.gyre("backup", destination, "--forget", user="stranger", code=64)
    assert [state["max_age_s"] for state in states(node).values()] == [26 * 3_600, 3_600]


def test_second_backup_to_s3_is_refused_until_the_first_is_interrupted(cluster):
    nodes = cluster(3, partitions=8)
    assert "another backup" not in backup_with_invalid_endpoint(nodes[0]).stderr
    failure = states(nodes[0])[BUCKET]["last_failure_ms"]
    assert failure
    with hanging_backup(nodes) as (running, endpoint):
        assert f"another backup to {BUCKET} is running" in backup_with_invalid_endpoint(nodes[1], code=74).stderr
        found = endpoints(nodes[2])
        assert (found[endpoint]["running"], found[endpoint]["last_failure_ms"]) == (True, None)
        assert (found[None]["running"], found[None]["last_failure_ms"]) == (False, failure)

        running.terminate()
        assert running.communicate(timeout=20)[1].endswith("the backup was interrupted; run it again to resume\n")
        assert running.returncode == 143
        state = endpoints(nodes[2])[endpoint]
        assert not state["running"] and state["last_failure_ms"] > failure
        assert "another backup" not in backup_with_invalid_endpoint(nodes[0]).stderr
    assert all("hidden-secret" not in node.log_path.read_text() + (node.data / "backups.json").read_text() for node in nodes)


def test_inconsistent_backup_is_a_failure(cluster, tmp_path):
    nodes = cluster(3, partitions=8)
    destination = str(tmp_path / "backups")
    nodes[0].gyre("bucket", "set", "carts", "w=1")
    until(lambda: "carts" in nodes[1].gyre("bucket", "list").stdout, "the second node knows the bucket")
    nodes[0].gyre("backup", destination)
    before = states(nodes[0])[destination]
    assert (before["result"], before["failure"]) == ("succeeded", None)

    nodes[2].kill()
    assert not nodes[0].json("backup", destination, code=2)["consistent"]
    state = states(nodes[1])[destination]
    assert (state["result"], state["failure"]) == ("failed", "inconsistent")
    # Each node dates the success itself, and the latest date wins. The killed node may have been the only one to know it.
    assert 0 < state["last_success_ms"] <= before["last_success_ms"] < state["last_failure_ms"]
    success = before["last_success_ms"] / 1_000
    until(lambda: (exported(nodes[1], "last_failure_timestamp", destination) or 0) > success, "the metrics show the failure")
    assert 0 < exported(nodes[1], "last_success_timestamp", destination) <= success


def test_failed_cleanup_is_a_failure_but_not_overdue(cluster):
    (node,) = cluster(1, partitions=8)
    with MemoryS3() as store:
        node.gyre("backup", BUCKET, env=store.env)
        success = endpoints(node)[store.endpoint]["last_success_ms"]
        store.denied.add("DeleteObject")
        node.restart(env=cluster.clock_offset(30 * 3_600))
        node.gyre("backup", BUCKET, "--keep-daily=1", "--max-age=26h", env=store.env, code=4)
        node.restart()
        state = endpoints(node)[store.endpoint]
        assert (state["result"], state["failure"], state["overdue"]) == ("failed", "cleanup", False)
        assert state["last_success_ms"] > success + 86_400_000

        with store.outage():
            node.gyre("backup", BUCKET, env=store.env, code=74)
        state = endpoints(node)[store.endpoint]
        assert (state["result"], state["failure"]) == ("failed", None)
        store.denied.clear()
        node.gyre("backup", BUCKET, "--keep-daily=1", env=store.env)
        state = endpoints(node)[store.endpoint]
        assert (state["result"], state["failure"]) == ("succeeded", None)


def test_each_endpoint_has_its_own_record_and_is_forgotten_alone(cluster, monkeypatch):
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    (node,) = cluster(1, partitions=8)
    with MemoryS3() as local, MemoryS3() as offsite, offsite.outage():
        node.gyre("backup", BUCKET, "--max-age=1ms", env=offsite.env, code=74)
        node.gyre("backup", BUCKET, "--max-age=26h", env=local.env)
    found = {endpoint: (state["result"], state["overdue"]) for endpoint, state in endpoints(node).items()}
    assert found == {local.endpoint: ("succeeded", False), offsite.endpoint: ("failed", True)}
    assert offsite.endpoint in node.gyre("status", "--check", code=1).stdout
    until(lambda: exported(node, "last_success_timestamp", BUCKET, local.endpoint), "the metrics show the success")
    assert exported(node, "last_success_timestamp", BUCKET, offsite.endpoint) == 0
    assert exported(node, "last_success_timestamp", BUCKET) is None

    node.gyre("backup", BUCKET, "--forget", code=64)
    node.gyre("backup", BUCKET, "--forget", env={"AWS_ENDPOINT_URL": f"http://127.0.0.1:{cluster.port()}"}, code=64)
    assert len(endpoints(node)) == 2
    node.gyre("backup", BUCKET, "--forget", env={"AWS_ENDPOINT_URL": offsite.endpoint})
    assert list(endpoints(node)) == [local.endpoint]
    node.gyre("backup", BUCKET, "--forget")
    assert records(node) == []


def test_record_without_endpoint_passes_its_limit_to_the_first_success(cluster):
    (node,) = cluster(1, partitions=8)
    backup_with_invalid_endpoint(node, "--max-age=26h")
    with MemoryS3() as store:
        with store.outage():
            node.gyre("backup", BUCKET, env=store.env, code=74)
        assert endpoints(node)[None]["max_age_s"] == 93_600
        node.gyre("backup", BUCKET, env=store.env)
    node.restart()
    (state,) = records(node)
    assert (state["endpoint"], state["result"], state["max_age_s"]) == (store.endpoint, "succeeded", 93_600)


def test_record_without_endpoint_is_retired_by_a_new_limit(cluster):
    (node,) = cluster(1, partitions=8)
    backup_with_invalid_endpoint(node, "--max-age=1ms")
    until(lambda: exported(node, "max_age", BUCKET), "the metrics show the record")
    with MemoryS3() as store, store.outage():
        node.gyre("backup", BUCKET, "--max-age=26h", env=store.env, code=74)
    (state,) = records(node)
    assert (state["endpoint"], state["result"], state["max_age_s"], state["overdue"]) == (store.endpoint, "failed", 93_600, False)
    until(lambda: exported(node, "max_age", BUCKET, store.endpoint) == 93_600, "the metrics show the new limit")
    assert exported(node, "max_age", BUCKET) is None


@pytest.mark.long
def test_lease_survives_a_crash_of_all_nodes_and_expires_after_the_backup_is_killed(cluster):
    nodes = cluster(3, partitions=8)
    with hanging_backup(nodes) as (first, _):
        # A stopped backup cannot take its lease again, so only the disks know of it.
        first.send_signal(signal.SIGSTOP)
        nodes.kill()
        nodes.start()
        assert "another backup holds the lease" in backup_with_invalid_endpoint(nodes[0]).stderr
    failure = states(nodes[0])[BUCKET]["last_failure_ms"]
    with hanging_backup(nodes) as (_, endpoint):
        pass
    until(lambda: not endpoints(nodes[0])[endpoint]["running"], "the killed backup no longer counts as running")
    assert endpoints(nodes[0])[endpoint]["last_failure_ms"] > failure
    nodes[1].kill()
    nodes[2].kill()
    assert "only 1 of 3 granted it" in backup_with_invalid_endpoint(nodes[0], code=2).stderr
