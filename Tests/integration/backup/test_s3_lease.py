"""A backup to S3 keeps its lease during a slow upload, and stops if it has lost the lease."""

import signal
import time

import pytest
from s3_destination import filled_site, on_s3, receipts
from s3_proxy import Proxy

LEASE_SECONDS = 15


@pytest.mark.long
def test_a_slow_upload_outlasts_the_term_of_the_lease(cluster, bucket):
    site = filled_site(cluster)
    destination = on_s3(bucket)
    with Proxy(bucket.garage.port) as proxy:
        proxy.holds = lambda path: path.endswith(".records")
        with destination.using(AWS_ENDPOINT_URL=proxy.url).running_backup(site) as backup:
            assert proxy.is_holding.wait(60)
            time.sleep(LEASE_SECONDS + 1)
            assert "is running" in destination.backup(site, code=74).stderr
            proxy.release.set()
            assert backup.wait(60) == 0
    assert len(receipts(bucket)) == 1


@pytest.mark.long
def test_a_backup_that_was_overtaken_writes_no_receipt(cluster, bucket):
    site = filled_site(cluster)
    destination = on_s3(bucket)
    with Proxy(bucket.garage.port) as proxy:
        proxy.holds = lambda path: path.endswith(".records")
        with destination.using(AWS_ENDPOINT_URL=proxy.url).running_backup(site) as first:
            assert proxy.is_holding.wait(60)
            first.send_signal(signal.SIGSTOP)
            second = destination.backup(site, "--json").json()["backup"]
            proxy.release.set()
            first.send_signal(signal.SIGCONT)
            assert "the lease on" in first.communicate(timeout=60)[0]
            assert first.returncode == 74
    assert destination.names() == [second]
    destination.inspect("--verify")
