"""A backup to S3 that is killed. This test mostly waits, so it has its own file, which runs beside the others."""

from backups import single
from s3_destination import KEYS, assert_restores, filled_site, on_s3, receipts
from s3_proxy import Proxy


def test_a_backup_that_is_killed_during_an_upload(cluster, bucket):
    site = filled_site(cluster)
    destination = on_s3(bucket)
    with Proxy(bucket.garage.port) as proxy:
        proxy.holds = lambda path: path.endswith("/receipt.json")
        proxy.cuts = proxy.holds
        with destination.using(AWS_ENDPOINT_URL=proxy.url).running_backup(site):
            assert proxy.is_holding.wait(60)
    abandoned = bucket.sizes()
    assert abandoned
    assert receipts(bucket) == []
    target = single(cluster, "t")
    assert "no completed backup" in destination.restore(target, code=74).stderr

    # This waits until the lease of the killed backup has expired.
    site.fill(KEYS, "new")
    destination.backup(site)
    assert len(destination.names()) == 1
    assert_restores(destination, target, suffix="new")
    assert [key for key in bucket.sizes() if key in abandoned] == []
