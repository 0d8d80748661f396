#!/usr/bin/env python3
"""Rewrites the generated pages of docs/reference:  docs/generator/update.py [--check] [PAGE...]

Each page is a file in templates/ whose {{placeholders}} are filled in from the program. The pages `cli` and `redis-commands`
ask the release binary, or GYRE_BINARY. The others read only the sources.
"""

import argparse
import difflib
import re
import sys
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "Tests"))

import cli_page
import http_page
import limits_page
import redis_page

# For each page, the function that returns the text of a placeholder.
PAGES: dict[str, Callable[[str], str]] = {
    "cli": cli_page.fill,
    "http-api": http_page.fill,
    "limits": limits_page.fill,
    "redis-commands": redis_page.fill,
}


def render(page: str) -> str:
    template = Path("docs/generator/templates") / f"{page}.md.in"
    text = re.sub(r"\{\{(.+?)\}\}", lambda match: PAGES[page](match[1]), (ROOT / template).read_text())
    return f"<!-- Generated. Edit the program or {template}, and run docs/generator/update.py. -->\n\n{text}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--check", action="store_true", help="change nothing, and fail if a page is out of date")
    parser.add_argument("pages", nargs="*", metavar="PAGE", help=f"{', '.join(PAGES)} (default: all)")
    arguments = parser.parse_args()
    differences: list[str] = []
    for page in arguments.pages or PAGES:
        if page not in PAGES:
            parser.error(f"unknown page '{page}'; choose from {', '.join(PAGES)}")
        path = ROOT / "docs/reference" / f"{page}.md"
        text = render(page)
        if arguments.check:
            differences += difflib.unified_diff(path.read_text().splitlines(), text.splitlines(), path.name, "generated", n=0, lineterm="")
        else:
            path.write_text(text)
    if differences:
        sys.exit("\n".join([*differences, "the reference is out of date; run docs/generator/update.py"]))


if __name__ == "__main__":
    main()
