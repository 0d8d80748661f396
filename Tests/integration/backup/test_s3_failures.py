"""A failing S3 store gives a clear error and no backup that claims to be complete, and the next backup succeeds."""

import pytest
from backups import single
from s3_destination import KEYS, Destination, assert_restores, filled_site, on_s3, receipts
from s3_proxy import Proxy


def assert_fails(destination, site, bucket, *expected):
    """Checks that a backup with --keep fails with this message, and that it neither adds nor removes a backup."""
    before = receipts(bucket)
    result = destination.backup(site, "--keep", "1", code=74)
    for text in expected:
        assert text in result.stderr
    assert "done" not in result.stdout
    assert receipts(bucket) == before


def test_wrong_settings_are_explained(cluster, bucket):
    site = filled_site(cluster)
    destination = on_s3(bucket)
    closed = f"http://127.0.0.1:{cluster.port()}"
    cases = [
        (destination.using(AWS_ACCESS_KEY_ID="GK" + "0" * 24), "does not know the access key"),
        (destination.using(AWS_SECRET_ACCESS_KEY="0" * 64), "check AWS_SECRET_ACCESS_KEY"),
        (destination.using(AWS_ACCESS_KEY_ID=""), "set AWS_ACCESS_KEY_ID"),
        (destination.using(AWS_REGION="eu-west-1"), "set AWS_REGION=garage"),
        (destination.using(AWS_ENDPOINT_URL=closed, AWS_MAX_ATTEMPTS=2), f"at {closed} after 2 attempts: Connection refused"),
        (Destination("s3://no-such-bucket/shop", bucket.env), "the bucket does not exist"),
    ]
    for wrong, message in cases:
        assert_fails(wrong, site, bucket, message)
        assert message in wrong.inspect("--list", code=74).stderr
        assert message in wrong.restore(site, code=74).stderr
    late = destination.using(**cluster.clock_offset(-3 * 24 * 3600))
    assert "synchronize the clock" in late.inspect("--list", code=74).stderr
    assert "no object has this prefix" in destination.inspect("--list", code=74).stderr
    bucket.forbid("write")
    assert_fails(destination, site, bucket, f"cannot write {destination.url}/", "s3:PutObject")
    assert bucket.sizes() == {}
    bucket.permit("write")
    destination.backup(site)
    assert_restores(destination, single(cluster, "t"))


def test_a_full_store_keeps_its_backups(cluster, bucket):
    site = filled_site(cluster)
    destination = on_s3(bucket)
    destination.backup(site)
    site.fill(KEYS, "new")
    bucket.set_quota(sum(bucket.sizes().values()) + 1000)
    assert_fails(destination, site, bucket, f"cannot write {destination.url}/", "the store is full")
    assert_restores(destination, single(cluster, "s"))
    bucket.set_quota(None)
    destination.backup(site, "--keep", "1")
    assert_restores(destination, single(cluster, "t"), suffix="new")


def test_a_connection_that_is_cut_during_any_upload(cluster, bucket):
    site = filled_site(cluster)
    destination = on_s3(bucket)
    destination.backup(site)
    # Each kind of object, such as `.records` or `receipt.json`.
    endings = {"." + key.rpartition(".")[2] if "/files/" in key else key.rpartition("/")[2] for key in bucket.sizes()}
    assert endings >= {".records", ".keys", "receipt.json"}
    with Proxy(bucket.garage.port) as proxy:
        for ending in sorted(endings):
            site.fill(KEYS, ending)
            proxy.cuts = lambda path, ending=ending: path.endswith(ending)
            unreliable = destination.using(AWS_ENDPOINT_URL=proxy.url, AWS_MAX_ATTEMPTS=1)
            assert_fails(unreliable, site, bucket, f"cannot write {destination.url}/", f"{ending} at {proxy.url}")
        assert_restores(destination, single(cluster, "s"))

        # Two cuts in a row are more than a new connection makes up for, so this needs the retries.
        site.fill(KEYS, "new")
        proxy.cut_count = 0
        proxy.cuts = lambda path: path.endswith(".records") and proxy.cut_count < 2
        destination.using(AWS_ENDPOINT_URL=proxy.url).backup(site, "--keep", "1")
        assert proxy.cut_count == 2
    assert_restores(destination, single(cluster, "t"), suffix="new")
    assert len(bucket.sizes()) == len(endings), "the objects of the failed backups are deleted"


@pytest.mark.parametrize("damage", ["flipped", "truncated", "missing"])
def test_a_damaged_object_is_named_and_nothing_is_restored(cluster, bucket, damage):
    site = filled_site(cluster)
    target = single(cluster, "t")
    destination = on_s3(bucket)
    destination.backup(site)

    def spoil(key):
        content = bytearray(bucket.get(key))
        if damage == "missing":
            bucket.delete(key)
        elif damage == "truncated":
            bucket.put(key, bytes(content[: len(content) // 2]))
        else:
            content[len(content) // 2] ^= 1
            bucket.put(key, bytes(content))

    needed = [key for key in bucket.sizes() if not key.endswith(("receipt.json", "checksums.txt"))]
    for key in needed:
        intact = bucket.get(key)
        spoil(key)
        name = key.rpartition("/")[2]
        assert name in destination.inspect("--verify", code=74).output
        assert name in destination.restore(target, code=74).stderr
        assert target.missing(KEYS) == len(KEYS)
        bucket.put(key, intact)

    records = next(key for key in needed if key.endswith(".records"))
    spoil(records)
    result = destination.backup(site, "--keep", "1")
    assert records.rpartition("/")[2] in result.stderr
    assert_restores(destination, target)
