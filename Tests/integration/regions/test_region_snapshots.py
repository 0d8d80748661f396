"""A region that starts from old snapshots is not admitted by a node that has never seen its later state."""

import shutil

from harness import served, until
from harness.regions import wait_for_regions


def test_a_new_node_of_the_other_region_does_not_admit_old_disks(cluster):
    eu = cluster(2, prefix="eu", region="eu", partitions=8)
    (us,) = cluster(1, prefix="us", region="us", partitions=8)
    assert served(lambda: eu[0].client()("SET", "deleted", "v")) == "OK"
    eu[0].gyre("region", "add", "us", us.address)
    wait_for_regions(eu[0])
    us.stop()
    old = shutil.copytree(us.data, cluster.directory / "old")
    us.start()
    assert served(lambda: eu[0].client()("DEL", "deleted")) == 1
    wait_for_regions(eu[0])
    us.stop()

    # The new node takes an address that the old disks know.
    new = eu[1]
    new.kill()
    shutil.rmtree(new.data / "store")
    new.start(seed=eu[0].address)
    until(lambda: "name=us" in new.client()("INFO", "replication"), "the new node has stored the link")
    eu[0].kill()
    us.start(data=old)

    def state():
        return us.json("region", "list", admin=True)

    until(lambda: state()["region_removed"] or "state=down" not in new.client()("INFO", "replication"), "us is unlinked or admitted")
    assert state()["region_removed"] == "put_back"
