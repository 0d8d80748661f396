"""Backs up and restores a strict Redis database, whose records have ballots."""

from backups import Site, named, single
from harness import until


def ballots(site, key):
    """The ballots of a key on its first owner."""
    return site.report("explain", "--bucket=redis", key)["owners"][0]["ballots"]


def test_backup_keeps_the_ballots_and_restore_leaves_them_out(cluster):
    source = Site(cluster(3, prefix="source", partitions=8))
    store = cluster.directory / "backups"
    source.run("put", "cart", "apples")
    source.report("backup", store)

    until(lambda: source.call(("INCR", "count")) and ballots(source, "count"), "writes have ballots")
    keys = named("key", 20)
    source.fill(keys)
    source.call(*(("RPUSH", "queue", key * 100) for key in keys))
    count = source.call(("GET", "count"))
    source.run("repair", "--wait")
    source.report("backup", store)
    unchanged = source.report("backup", store)
    assert (unchanged["format"], unchanged["keys_fetched"]) == (7, 0)
    source.run("backup", store, "--verify")

    target = single(cluster, "target")
    target.run("restore", store)
    assert target.missing(keys) == 0
    assert target.call(("GET", "count")) == count
    assert target.call(("LRANGE", "queue", 0, -1)) == [[key * 100 for key in keys]]
    (own,) = ballots(source, "count")
    for key in "count", "queue", keys[0]:
        assert own["cluster_id"] not in [ballot["cluster_id"] for ballot in ballots(target, key)]

    # The restored value replaces one with a higher ballot than the backup has.
    source.call(("INCRBY", "count", 100), ("DEL", keys[0]))
    source.run("restore", store, "--overwrite")
    assert source.call(("GET", "count")) == count
    assert source.missing(keys) == 0
