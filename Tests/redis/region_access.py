"""Regions are linked only while their nodes enforce the same access mode.

python3 region_access.py GYRE [TEST...]
"""

import contextlib
import json
import signal
import subprocess
import sys
import tempfile
import traceback

from nodes import Node, is_error, settle, until

GYRE = sys.argv[1]
MISMATCH = "auth is off in region us, but region eu runs with --auth on"


class Region(Node):
    """A region of one node."""

    def __init__(self, home, name, *flags):
        self.data = f"{home}/{name}"
        self.plain = [GYRE, "serve", f"--name={name}1", f"--data={self.data}", f"--region={name}", "--partitions=8", "--replicas=1"]
        super().__init__([*self.plain, *flags])
        self.name = name

    def restart(self, *flags):
        self.stop()
        self.command = [*self.plain, *flags]
        self.start()

    def gyre(self, *words, codes=(0,)):
        line = [GYRE, *words, f"--node={self.data}/admin.sock", "--timeout=20s"]
        done = subprocess.run(line, capture_output=True, text=True, check=False, timeout=120)
        assert codes is None or done.returncode in codes, (words, done.returncode, done.stdout, done.stderr)
        return done.stdout + done.stderr

    def add(self, other, codes=(0,)):
        return self.gyre("region", "add", other.name, f"127.0.0.1:{other.ports['listen']}", codes=codes)

    def links(self):
        return json.loads(self.gyre("region", "list", "--json", codes=None))["regions"]

    def users(self):
        return self.gyre("user", "list")


@contextlib.contextmanager
def regions(eu_flags=(), us_flags=()):
    with contextlib.ExitStack() as stack:
        home, both = stack.enter_context(tempfile.TemporaryDirectory()), []
        for name, flags in ("eu", eu_flags), ("us", us_flags):
            both.append(Region(home, name, *flags))
            stack.callback(both[-1].stop, signal.SIGKILL)
        for region in both:
            settle(GYRE, [region])
        yield both


def wait_for_mismatch(*both):
    for region in both:
        until(lambda region=region: MISMATCH in region.gyre("status", codes=None), f"the status of {region.name} names the modes", 20)
        assert [link["state"] for link in region.links()] == ["down"]


def wait_for_link(*both):
    until(lambda: all(region.links()[0]["state"] == "up" for region in both), "the link is up")


def a_closed_region_is_not_linked_with_an_open_one():
    with regions(["--auth=on"]) as (eu, us):
        assert MISMATCH in eu.add(us, codes=[64])
        assert MISMATCH in us.add(eu, codes=[64])
        assert eu.links() == us.links() == []
        # The modes in force are equal, although only one of them is stored.
        us.gyre("user", "add", "ops", "--grant=admin:*")
        us.gyre("auth", "on")
        eu.add(us)
        wait_for_link(eu, us)

        us.gyre("auth", "off")
        wait_for_mismatch(eu, us)
        us.gyre("auth", "on")
        wait_for_link(eu, us)


def a_link_is_suspended_when_one_region_closes():
    with regions() as (eu, us):
        eu.add(us)
        wait_for_link(eu, us)
        eu.restart("--auth=on")
        eu.gyre("put", "--bucket=redis", "wage", "100")
        us.gyre("user", "add", "stranger", "--grant=admin:*")
        wait_for_mismatch(eu, us)
        assert us.client()("GET", "wage") is None
        assert "stranger" not in eu.users()

        us.gyre("user", "remove", "stranger")
        us.restart("--auth=on")
        wait_for_link(eu, us)
        eu.gyre("region", "wait")
        assert us.gyre("get", "--bucket=redis", "wage").strip() == "100"
        assert is_error(us.client()("GET", "wage"), "NOAUTH")


def the_stored_mode_crosses_a_link():
    with regions() as (eu, us):
        eu.add(us)
        eu.gyre("user", "add", "ops", "--grant=admin:*")
        us.stop()
        eu.gyre("auth", "on")
        us.start()
        until(lambda: us.gyre("auth", codes=None).strip() == "auth is on", "us has the mode that it missed")
        us.gyre("auth", "off")
        until(lambda: eu.gyre("auth").strip() == "auth is off", "eu is open again")
        wait_for_link(eu, us)


TESTS = [a_closed_region_is_not_linked_with_an_open_one, a_link_is_suspended_when_one_region_closes, the_stored_mode_crosses_a_link]


def main():
    tests = [test for test in TESTS if test.__name__ in sys.argv[2:]] or TESTS
    failed = 0
    for test in tests:
        try:
            test()
            print(f"ok: {test.__name__}")
        except (AssertionError, OSError, ValueError):
            failed += 1
            print(f"FAILED: {test.__name__}\n{traceback.format_exc()[-600:]}")
    print(f"{len(tests) - failed} passed, {failed} failed")
    return failed > 0


sys.exit(main())
