"""Kills a node at each change that it makes to an old data directory, up to the end of the migration."""

import itertools
import re
import shutil
import signal

import pytest
from harness import is_error, served
from harness.formats import PREVIOUS_FORMAT, disk_format, identity
from releases import OLDER_RELEASES, PREVIOUS_RELEASE, RELEASES
from stores import RECORDINGS, extract, read_databases_alone, serve

# A directory of the current release needs no migration.
MIGRATED_RELEASES = [*OLDER_RELEASES, PREVIOUS_RELEASE]
# The recordings that have data directories. Of the backups, only the first includes the node that it was taken from.
STORES = sorted(path.name.removesuffix(".tar.xz") for path in RECORDINGS.glob("*.tar.xz") if not path.match("backup[2-9]*"))
# test_earlier_ordered_buckets.py interrupts the conversion of this one.
STORES.remove("ordered")
STORES = [store for store in STORES if store.removeprefix("release-") not in RELEASES[len(MIGRATED_RELEASES) :]]
# The directories of single nodes from before N was recorded. The others of that age belong to clusters of three.
UNRECORDED_SINGLE_NODES = ["format6", "backup1"]
# The logins of the recordings that have authentication on.
LOGINS = {"format11": ("ops", "first")}
# The bucket `latest` is left out, because its own R of 2 needs a second node.
BUCKETS = ["redis", "default", "carts", "people"]


def contents(node, recording):
    """What a node that runs alone has stored: its records with their causal contexts, hints, bucket properties and users."""

    def report(*words):
        return node.json(*words, admin=True)

    buckets = [(bucket["bucket"], bucket["own"]) for bucket in report("bucket", "list")["buckets"]]
    read_databases_alone(node)
    client = node.client(*LOGINS.get(recording, ()), decode=False)
    assert not is_error(served(lambda: client("DBSIZE")))
    records = {}
    for bucket in BUCKETS:
        for row in report("keys", "--bucket", bucket)["keys"]:
            record = client("GYRE.GET", bucket, row["key"])
            # GYRE.GET refuses a long list, which consists of several records.
            if bucket == "redis" and is_error(record, "WRONGTYPE"):
                record = client("LRANGE", row["key"], 0, -1)
            elif bucket == "redis" and any(value is None for value, _, _ in record[1]):
                record.append(client("DUMP", row["key"]))
            assert not is_error(record), f"{bucket}/{row['key']}: {record}"
            records[bucket, row["key"]] = record
    assert records
    return {
        "records": records,
        "hints": {member["name"]: member["hints_pending"] for member in report("status")["nodes"]},
        "buckets": buckets,
        "users": client("ACL", "LIST"),
        "identity": [identity(node.data)[field] for field in ("node", "name", "replicas", "partitions")],
    }


def check_kills(cluster, recording, original, files):
    """After a kill at each change to `files`, the next start must find what it finds after an uninterrupted migration."""
    recorded = identity(original)
    replicas = recorded.get("replicas", 1 if recording in UNRECORDED_SINGLE_NODES else 3)
    data = cluster.directory / "copy"
    node = serve(cluster, data, name=recorded["name"], replicas=replicas, reads=1, writes=1, start=False)

    def start_and_read():
        node.start(env={})
        assert disk_format(data) >= PREVIOUS_FORMAT
        found = contents(node, recording)
        node.kill()
        shutil.rmtree(data)
        return found

    shutil.copytree(original, data)
    expected = start_and_read()
    for number in itertools.count(1):
        shutil.copytree(original, data)
        node.configure(env=cluster.preload("kill_at_change") | {"TEST_KILL_AT_CHANGE": number, "TEST_KILL_FILES": f"{data}/{files}"})
        node.launch()
        assert node.wait_for_exit() == -signal.SIGKILL
        (point,) = re.findall("^killed .*", node.log(since_start=True), re.MULTILINE)
        is_migrated = disk_format(data) != recorded["format_version"]
        assert start_and_read() == expected, point
        if is_migrated:
            break
    assert point == f"killed after rename {data}/identity.json.new"


@pytest.mark.parametrize("recording", STORES)
def test_kill_at_each_change_of_the_metadata_loses_nothing(cluster, recording):
    extract(recording, cluster.directory)
    original = min(cluster.directory.glob("*/identity.json")).parent
    # Identities and other small files are outside of `store`. The file LOCK has only the process ID.
    check_kills(cluster, recording, original, "!(store/*|LOCK)")


@pytest.mark.long
@pytest.mark.parametrize("name", ["n1", "n3"])
@pytest.mark.parametrize("release", MIGRATED_RELEASES)
def test_kill_at_each_change_of_any_file_loses_nothing(cluster, release, name):
    extract(f"release-{release}", cluster.directory)
    check_kills(cluster, f"release-{release}", cluster.directory / name, "*")
