"""A hash whose fields have all expired leaves the listings without being read."""

from harness import until


def test_a_restart_does_not_keep_an_expired_hash_listed(cluster):
    (node,) = cluster(1, partitions=16)
    client = node.client()
    for key, count in {"small": 1, "journal": 400, "kept": 2}.items():
        fields = [f"field{number}" for number in range(count)]
        assert client("HSET", key, *(word for field in fields for word in (field, "value"))) == count
        assert client("HEXPIRE", key, 3, "FIELDS", count, *fields) == [1] * count
    assert client("HPERSIST", "kept", "FIELDS", 1, "field0") == [1]
    node.restart()
    client = node.client()
    until(lambda: client("KEYS", "*") == ["kept"], "only the hash with a permanent field is listed", seconds=20)
    assert client("DBSIZE") == 1
