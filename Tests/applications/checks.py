"""Runs the checks that the command line names, or lists them."""

import sys


def run(checks):
    for one in checks:
        if sys.argv[2:] == ["--list"]:
            print(one.__name__)
        elif not sys.argv[2:] or one.__name__ in sys.argv[2:]:
            one()
            print(f"ok: {one.__name__}")
