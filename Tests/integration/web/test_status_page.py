"""The overview of the status page, under load and while nodes fail."""

import itertools

import pytest
from pages import TOO_WIDE, assert_no_errors, click, requested, resize, screenshot, shows, wait_for

VERDICT = "document.getElementById('verdict').textContent"

# Rows as long as they get, and what is then wider than its place: [] when all fits.
OVERFLOW = """(() => {
    view.nodes = view.nodes.map((node) => ({ ...node, address: "gyre-0.gyre-nodes.production.svc.cluster.local:7400",
        zone: "eu-central-1a", keys: 123456789, disk_bytes: 999 * 2 ** 30, disk_free_bytes: 999 * 2 ** 30 }));
    showNodes();
    return TOO_WIDE;
})()""".replace("TOO_WIDE", TOO_WIDE)

# The ring with unequal shares: how many of 100 points around it each node covers.
SHARES = """(() => {
    view.nodes = view.nodes.map((node, index) => ({ ...node, share: [0.6, 0.3, 0.1][index] }));
    drawRing(null);
    const points = Array.from({ length: 100 }, (_, index) => (index + 0.5) * Math.PI / 50)
        .map((angle) => new DOMPoint(88 * Math.sin(angle), -88 * Math.cos(angle)));
    return [...document.querySelectorAll("#ring path")].map((arc) => points.filter((point) => arc.isPointInFill(point)).length);
})()"""

# Keeps the last texts that each chart was labelled with, and where.
LABELS = """{
    const pen = CanvasRenderingContext2D.prototype, { fillText, clearRect } = pen;
    pen.clearRect = function (...all) { this.canvas.labels = []; clearRect.apply(this, all); };
    pen.fillText = function (text, x, y) { this.canvas.labels.push([text, x]); fillText.call(this, text, x, y); };
}"""


def assert_time_axis(page, chart):
    """The times of day under a chart: each half minute of the last two, the newest on the right."""
    labels = page.value(f"document.getElementById('{chart}').labels")
    times = sorted((x, text) for text, x in labels if text.count(":") == 2)
    now = page.value("(() => { const now = new Date(); return now.getHours() * 3600 + now.getMinutes() * 60 + now.getSeconds(); })()")
    ages = [(now - sum(int(part) * unit for part, unit in zip(text.split(":"), (3600, 60, 1)))) % 86400 for _, text in times]
    steps = {older - newer for older, newer in itertools.pairwise(ages)}
    assert len(times) >= 3 and steps == {30} and ages[-1] < 45, (chart, times)


@pytest.mark.timed
def test_overview_shows_the_cluster_and_its_failures(cluster, page):
    nodes = cluster(3)
    node = nodes[0]
    node.gyre("put", "hello", "world", "--timeout=10s")
    load = cluster.spawn(
        cluster.binary, "bench", f"--node={node.address}", "--workload=a", "--clients=8", "--rate=500", "--duration=600s", "--keys=1000"
    )
    check_healthy_overview(page, node)
    check_failure_of_a_peer(page, nodes[2])
    load.kill()
    check_failure_of_the_serving_node(page, nodes)


def check_healthy_overview(page, node):
    page.call("Page.addScriptToEvaluateOnNewDocument", source=LABELS)
    page.call("Page.navigate", url=f"{node.url}/")
    normal = "document.querySelectorAll('.node[data-state=normal]').length === 3"
    wait_for(page, normal, "three normal nodes are shown")
    wait_for(page, f"{VERDICT} === 'healthy'", "the cluster is called healthy")
    wait_for(page, "document.querySelectorAll('#ring path').length >= 3", "the ring is drawn")
    shows(page, "h1", "served by n1", f"ID {node.json('status')['cluster_id']}")
    shows(page, ".node[data-name=n1]", "n1 this node")
    assert page.value(SHARES) == [60, 30, 10]
    assert page.value("document.querySelectorAll('#legend li').length") == 3
    # The figures come with an answer of their own, which may be later than the ring's: until then there is no number to read.
    moving = "Number(document.querySelector('#rate-numbers i')?.textContent.replace(/,/g, '')) > 0"
    wait_for(page, moving, "requests are counted")
    for chart in ("rate", "latency"):
        assert_time_axis(page, chart)
    wide = {}
    for width in range(360, 1601, 20):
        resize(page, width)
        if found := page.value(OVERFLOW):
            wide[width] = found[:2]
    assert not wide
    shows(page, "#nodes", "127.0.0.1")
    screenshot(page, "status-light", 1240, 1000, "light")
    screenshot(page, "status-narrow", 905, 1000, "light")
    screenshot(page, "status-dark", 1240, 1000, "dark")
    screenshot(page, "status-phone", 390, 844, "light", scale=2, mobile=True)
    # After the first request, the page asks only for the latest seconds.
    assert any(address.endswith("/stats?seconds=4") for address in requested(page))
    assert_no_errors(page, node)
    resize(page, 1240)


def check_failure_of_a_peer(page, peer):
    peer.kill()
    gone = "document.querySelector('.node[data-name=n3]').dataset.state !== 'normal'"
    # This bound is the promise under test.
    wait_for(page, gone, "the node's failure is shown", 10)
    named = f"{VERDICT} !== 'healthy' && document.getElementById('problems').textContent.includes('n3 ')"
    wait_for(page, named, "the list of problems names the node")
    wait_for(page, "document.querySelector('.node[data-name=n3]').dataset.state === 'down'", "the node is shown as down")
    # Its name is struck through, and its arc is gray.
    struck = "getComputedStyle(document.querySelector('.node[data-name=n3] b')).textDecorationLine === 'line-through'"
    fill = "getComputedStyle(document.querySelector('#ring [data-name=n3]')).fill.match(/\\d+/g)"
    assert page.value(f"{struck} && Math.max(...{fill}) - Math.min(...{fill}) < 25")
    shows(page, "#ring", "2 of 3 up")
    screenshot(page, "status-down", 1240, 1000, "dark")
    page.value("location.hash = '#keys?bucket=default&key=hello'")
    shows(page, "#key", "written 2", "n3not responding", "not in sync")
    click(page, "nav a", "Overview")


def check_failure_of_the_serving_node(page, nodes):
    nodes[0].kill()
    faint = "getComputedStyle(document.querySelector('main')).opacity < 1"
    age = "document.getElementById('freshness').textContent"
    looks_old = f"document.title.startsWith('○ no response') && {faint} && {age}.startsWith('last response')"
    wait_for(page, looks_old, "the page is marked as stale")
    screenshot(page, "status-gone", 1240, 1000, "light")
    nodes.start(wait=False)
    lives = f"document.title.startsWith('● ') && !({faint}) && {age} === 'live' && {VERDICT} === 'healthy'"
    wait_for(page, lives, "the page is live again")
