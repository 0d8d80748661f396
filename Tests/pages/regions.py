"""The status page of region eu, while its link to us is cut.

usage: regions.py CHROMIUM URL
"""

import sys

from browser import browser
from looks import claim_silence, conclude, pictures, shows, watch

chromium, url = sys.argv[1:]
with browser(chromium) as page:
    watch(page)
    page.call("Page.navigate", url=url)
    shows(page, "#regions", "down, lag", "us0 of 3 nodes", "euhere")
    pictures(page, ".build/status-page/regions")
    claim_silence(page, url)
sys.exit(conclude())
