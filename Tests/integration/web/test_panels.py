"""The usage, activity and settings panels of the status page, for users with different grants."""

import pytest
from harness import SECRET, is_error, until
from pages import MARKUP, assert_no_errors, click, requested, screenshots, shows, visit

PANELS = ("usage", "jobs", "top", "clients", "settings", "report")
HOT = "hot" + MARKUP
LARGE = "large" + MARKUP


@pytest.fixture(scope="module")
def node(module_cluster):
    node = module_cluster(3)[0]
    node.add_user("chief", "read,write,list,admin:*")
    node.add_user("counter", "list:*")
    node.add_user("guest", "read,list:redis:*")
    node.gyre("auth", "on", "--timeout=10s", admin=True)
    replies = node.client("chief").pipeline([["SELECT", 7], ["SET", HOT, "v", "EX", 7300], ["SET", LARGE, "v" * 2_000_000]])
    assert not any(map(is_error, replies)), replies
    node.gyre("backup", module_cluster.directory / "<b>night", "--timeout=10s", admin=True)
    node.gyre("settings", "set", "log-level=warning", "--timeout=10s", admin=True)
    until(lambda: "gyre_bucket_keys{" in node.http("GET", "/metrics", user="chief").text, "the keys are counted")
    return node


def test_panel_routes_need_grants(node):
    for user, allowed in (("chief", PANELS), ("counter", ("usage", "jobs")), ("guest", ())):
        for panel in PANELS:
            status = node.http("GET", f"/v1/{panel}", user=user).status
            assert status == (200 if panel in allowed else 403), (user, panel)
        assert set(node.http("GET", "/v1/me", user=user).json()["may"]) - {"repair"} == set(allowed)
        has_buckets = "gyre_bucket_keys{" in str(node.http("GET", "/metrics", user=user).body)
        assert has_buckets == ("usage" in allowed)
    assert {node.http("GET", f"/v1/{panel}").status for panel in PANELS} == {401}


def test_administrator_sees_all_panels(node, page):
    redis = node.client("chief")
    assert redis.pipeline([["CLIENT", "SETNAME", "<b>worker</b>"], ["SELECT", 7]]) == ["OK", "OK"]
    visit(page, node, "chief", "#usage")
    shows(page, "#usage-panel", "redis:7db 721", "on disk at n3")
    screenshots(page, "usage")
    # Only the visible panel is requested.
    assert not any(url.endswith(("/top", "/clients", "/settings")) for url in requested(page))
    click(page, "#usage-panel a", "redis:7")
    shows(page, "#buckets-panel", "redis:7db 7 · 2 keys")
    shows(page, "#key-list", HOT, LARGE)
    click(page, "nav a", "Activity")

    def shows_hot_key():
        # A key is hot only while it was read in the last few seconds.
        redis.pipeline([["GET", HOT]] * 500)
        return HOT in page.value("document.getElementById('top-panel').textContent")

    until(shows_hot_key, "the hot key is shown", interval=0.2)
    shows(page, "#top-panel", HOT + "redis:7", LARGE + "redis:7db 7string")
    shows(page, "#clients-panel", "n1redischief<b>worker</b>", "n1httpchief")
    shows(page, "#jobs-panel", "Last backup finished", "<b>night")
    screenshots(page, "activity")
    click(page, "#top-panel a", LARGE)
    shows(page, "#key", LARGE, "the first 64.0 KiB")
    click(page, "nav a", "Settings")
    shows(page, "#settings-panel", "log-levelwarningallchanged; was info at startup", "namen1n1flag")
    screenshots(page, "settings")
    path = page.value("document.querySelector('#report:not([hidden]) a').getAttribute('href')")
    report = node.http("GET", path, user="chief")
    assert report.headers["Content-Disposition"].startswith('attachment; filename="gyre-report-')
    assert len(report.json()["nodes"]) == 3 and SECRET not in report.text
    assert_no_errors(page, node)


def test_grant_on_a_prefix_shows_only_the_buckets_under_it(node, page):
    visit(page, node, "guest", "#keys")
    shows(page, "#buckets-panel", "redis:7db 7 · 2 keys")
    names = [one["bucket"] for one in node.http("GET", "/v1/buckets", user="guest").json()["buckets"]]
    assert all(name.startswith("redis:") for name in names)
    assert_no_errors(page, node)
