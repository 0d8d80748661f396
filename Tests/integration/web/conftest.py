import pytest
from browser import open_browser
from pages import resize


@pytest.fixture
def page(cluster):
    """The page of a new browser. Its `events` collect console messages and requests."""
    page = open_browser(cluster)
    for domain in ("Page", "Runtime", "Log", "Network"):
        page.call(f"{domain}.enable")
    resize(page, 1240)
    return page
