"""The regions panel of the status page."""

from pages import assert_no_errors, screenshots, shows, visit


def test_unreachable_region_is_shown_as_down(cluster, page):
    (eu,) = cluster(1, region="eu", partitions=8)
    us = cluster(3, region="us", partitions=8)
    eu.gyre("region", "add", "us", us[0].address, "--timeout=10s")
    eu.gyre("region", "wait", "--for=60s", "--timeout=10s")
    # Paused nodes keep their connections open, as a cut link does.
    for node in us:
        node.pause()
    assert eu.client()("INCR", "counter") == 1
    visit(page, eu)
    shows(page, "#regions", "down, lag", "us0 of 3 nodes", "euthis region")
    screenshots(page, "regions")
    assert_no_errors(page, eu)
