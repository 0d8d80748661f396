"""A node takes a new author ID when its disk may have forgotten a write, and only then."""

import shutil

from harness import until


def put(node, key, value, headers=None):
    response = node.http("PUT", f"/buckets/default/keys/{key}?w=all&timeout=20000", value, headers)
    assert response.status == 204, response.text


def author(node, key):
    """The author ID under which the node writes a new key."""
    put(node, key, "probe")
    (sibling,) = node.json("get", key)["siblings"]
    return sibling["dot"].split(":")[0]


def test_writes_survive_a_disk_restored_during_a_full_outage(cluster):
    nodes = cluster(3)
    first = nodes[0]
    keys = [f"k{number}" for number in range(20)]
    first.stop()
    copy = shutil.copytree(first.data, cluster.directory / "copy", ignore=shutil.ignore_patterns("*.sock"))
    nodes.start()
    first.stop()
    nodes.start()
    for key in keys:
        put(first, key, "value-before")

    nodes.kill()
    shutil.rmtree(first.data)
    shutil.move(copy, first.data)
    nodes.start()
    for key in keys:
        put(first, key, "value-after")
    for key in keys:
        siblings = nodes[1].http("GET", f"/buckets/default/keys/{key}?r=all&timeout=20000", headers={"Accept": "multipart/mixed"}).text
        assert "value-before" in siblings
        assert "value-after" in siblings
    # The node has taken a new author ID, or a new identity if it learned of the rollback before its first write.
    authors = {sibling["dot"].split(":")[0] for sibling in nodes[1].json("get", keys[0], "--r", "all")["siblings"]}
    assert len(authors) == 2


def test_healing_a_value_file_renews_the_author_once(cluster):
    nodes = cluster(3)
    first = nodes[0]
    keys = [f"k{number}" for number in range(8)]
    for key in keys:
        put(first, key, key * 30_000)
    first.stop()
    files = list(first.data.rglob("values-*"))
    assert files
    for file in files:
        file.unlink()
    first.start()
    until(lambda: first.http("GET", "/buckets/default/keys/absent?r=all").status == 404, "all owners are connected")

    authors = set()
    for key in keys:
        path = f"/buckets/default/keys/{key}?r=all"
        until(lambda path=path: first.http("GET", path).status == 200, f"{key} is healed")
        authors.add(author(first, f"after-{key}"))
    assert len(authors) == 1
