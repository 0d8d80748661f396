"""Helpers for the tests of the status page."""

import base64
import json

from harness import SECRET, until
from harness.cli import ROOT

# The screenshots are kept for people to look at.
SCREENSHOTS = ROOT / ".build/status-page"
# Text that runs a script if the page ever treats it as markup.
MARKUP = '</script><img src=x onerror="window.ran=1">'
# A script that lists the elements whose content overflows.
TOO_WIDE = """[...document.querySelectorAll("html, nav, main *:not(svg *, input)")]
    .filter((one) => one.clientWidth > 0 && one.scrollWidth > one.clientWidth)
    .map((one) => one.className + " " + one.textContent.slice(0, 20))"""


def wait_for(page, script, what, seconds=60):
    """Waits until a script is true in the page."""
    try:
        until(lambda: page.value(script), what, seconds)
    except AssertionError as error:
        error.add_note("The page shows:\n" + page.value("document.documentElement.innerText")[:3000])
        raise


def resize(page, width, height=1000, scale=1, mobile=False):
    page.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=scale, mobile=mobile)


def screenshot(page, name, width, height, scheme, scale=1, mobile=False):
    resize(page, width, height, scale, mobile)
    page.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
    page.value("drawCharts()")
    wide = page.value(TOO_WIDE)
    assert not wide, f"elements overflow in {name}: {wide[:3]}"
    image = base64.b64decode(page.call("Page.captureScreenshot", format="png", captureBeyondViewport=True)["data"])
    SCREENSHOTS.mkdir(parents=True, exist_ok=True)
    (SCREENSHOTS / f"{name}.png").write_bytes(image)
    assert len(image) > 5_000, f"the screenshot {name} is empty"


def screenshots(page, name):
    """Takes one screenshot as wide as a phone, and one as wide as a desktop."""
    screenshot(page, f"{name}-phone", 360, 780, "dark", mobile=True)
    screenshot(page, name, 1240, 900, "light")


def requested(page):
    return [event["params"]["request"]["url"] for event in page.events if event["method"] == "Network.requestWillBeSent"]


def assert_no_errors(page, node):
    """Asserts that since the last call there was no error, refused request, request to another host, or injected markup."""
    assert page.value("!window.ran && document.querySelector('img') === null"), "text was treated as markup"
    problems = [
        event
        for event in page.events
        if event["method"] in ("Runtime.exceptionThrown", "Log.entryAdded")
        or event["method"] == "Runtime.consoleAPICalled"
        and event["params"]["type"] in ("error", "warning")
    ]
    assert not problems, f"the console has messages: {problems[:2]}"
    foreign = [address for address in requested(page) if not address.startswith((f"{node.url}/", "data:"))]
    assert requested(page) and not foreign, f"requests went to other hosts: {foreign[:3]}"
    page.events.clear()


def text_of(selector):
    return f"(document.querySelector({json.dumps(selector)})?.textContent.replaceAll('\\u00a0', ' ') ?? '')"


def shows(page, selector, *texts):
    """Waits until an element contains all these texts."""
    wait_for(page, f"{json.dumps(texts)}.every((text) => {text_of(selector)}.includes(text))", f"{selector} shows {texts}")


def click(page, selector, text):
    found = f"[...document.querySelectorAll({json.dumps(selector)})].find((one) => one.textContent.startsWith({json.dumps(text)}))"
    # One script finds and clicks the element, because the page may replace it at any time.
    wait_for(page, f"((one) => one?.checkVisibility() && (one.click(), true))({found})", f"{selector} with {text!r} can be clicked")


def visit(page, node, user=None, fragment=""):
    """Loads the status page again, as this user."""
    page.call("Page.navigate", url="about:blank")
    wait_for(page, "location.href === 'about:blank' && document.readyState === 'complete'", "the previous page is closed")
    login = {"Authorization": "Basic " + base64.b64encode(f"{user}:{SECRET}".encode()).decode()} if user else {}
    page.call("Network.setExtraHTTPHeaders", headers=login)
    page.events.clear()
    page.call("Page.navigate", url=f"{node.url}/{fragment}")
    shows(page, "h1", f"served by {node.name}", *([f"as {user}"] if user else []))
