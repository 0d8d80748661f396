"""A list above 32 MiB that two regions push onto."""

from concurrent.futures import ThreadPoolExecutor

from harness import is_error

ELEMENT_BYTES = 200_000


def element(label):
    return label.ljust(ELEMENT_BYTES, ".")


def catch_up(node):
    node.gyre("region", "wait", admin=True, timeout=120)


def push(node, labels):
    """Returns the labels that were acknowledged."""
    client = node.client()
    acknowledged = []
    for label in labels:
        reply = client("RPUSH", "jobs", element(label))
        if isinstance(reply, int):
            acknowledged.append(label)
        else:
            assert is_error(reply, "TOOLARGE") and "gyre bucket set redis home=" in str(reply), reply
    return acknowledged


def labels(node):
    client = node.client()
    length = client("LLEN", "jobs")
    return [job.rstrip(".") for first in range(0, length, 50) for job in client("LRANGE", "jobs", first, first + 49)]


def test_pushes_from_both_regions_are_stored_once(cluster):
    (eu,) = cluster(1, prefix="eu", region="eu", partitions=64)
    (us,) = cluster(1, prefix="us", region="us", partitions=64)
    eu.gyre("region", "add", "us", us.address, "--home=none", admin=True, timeout=120)
    earlier = push(us, [f"old{n}" for n in range(180)])
    assert len(earlier) * ELEMENT_BYTES > 33 << 20
    catch_up(us)

    with ThreadPoolExecutor(2) as pool:
        from_eu = pool.submit(push, eu, [f"eu{n}" for n in range(40)])
        from_us = pool.submit(push, us, [f"us{n}" for n in range(40)])
    assert len(from_us.result()) == 40
    catch_up(us)
    for node in eu, us:
        assert node.client()("LLEN", "jobs") == len(earlier) + len(from_eu.result()) + len(from_us.result())
        stored = labels(node)
        for prefix, wanted in ("old", earlier), ("eu", from_eu.result()), ("us", from_us.result()):
            assert [label for label in stored if label.startswith(prefix)] == wanted
