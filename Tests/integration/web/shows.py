"""For shell steps: opens a page and waits until a script is true in it. Otherwise it prints the text of the page and fails.

usage: PYTHONPATH=Tests python3 Tests/integration/web/shows.py URL SCRIPT [CHROMIUM_FLAG...]
"""

import sys

from browser import open_browser
from harness import Launcher
from pages import wait_for

url, script, *flags = sys.argv[1:]
with Launcher() as launcher:
    page = open_browser(launcher, *flags)
    page.call("Page.enable")
    page.call("Page.navigate", url=url)
    wait_for(page, script, f"{script} is true")
