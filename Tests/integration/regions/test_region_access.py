"""Regions are linked only while their nodes enforce the same authentication mode."""

from harness import is_error, until

MISMATCH = "the authentication mode is 'off' in region us, but region eu runs with --auth on"


def region(cluster, name, **options):
    """A region of one node."""
    (node,) = cluster(1, prefix=name, region=name, partitions=8, **options)
    return node


def admin(node, *words, code=0):
    return node.gyre(*words, admin=True, code=code).output


def link(node, other, code=0):
    return admin(node, "region", "add", other.settings["region"], other.address, code=code)


def link_states(node):
    return [row["state"] for row in node.json("region", "list", admin=True, code=None)["regions"]]


def wait_for_mismatch(*nodes):
    for node in nodes:
        until(lambda node=node: MISMATCH in admin(node, "status", code=None), f"the status of {node.name} names the modes")
        assert link_states(node) == ["down"]


def wait_for_link(*nodes):
    until(lambda: all(link_states(node) == ["up"] for node in nodes), "the link is up")


def test_a_region_that_requires_logins_is_not_linked_with_one_that_does_not(cluster):
    eu = region(cluster, "eu", auth="on")
    us = region(cluster, "us")
    assert MISMATCH in link(eu, us, code=64)
    assert MISMATCH in link(us, eu, code=64)
    assert link_states(eu) == link_states(us) == []
    # The modes in force are equal, although only one of them is stored.
    admin(us, "user", "add", "ops", "--grant=admin:*")
    admin(us, "auth", "on")
    link(eu, us)
    wait_for_link(eu, us)

    admin(us, "auth", "off")
    wait_for_mismatch(eu, us)
    admin(us, "auth", "on")
    wait_for_link(eu, us)


def test_a_link_is_suspended_when_one_region_starts_to_require_logins(cluster):
    eu = region(cluster, "eu")
    us = region(cluster, "us")
    link(eu, us)
    wait_for_link(eu, us)
    eu.restart(auth="on")
    # The restarted home region first waits for news from the other one.
    until(lambda: eu.gyre("put", "--bucket=redis", "wage", "100", admin=True, code=None).code == 0, "eu accepts writes")
    admin(us, "user", "add", "stranger", "--grant=admin:*")
    wait_for_mismatch(eu, us)
    assert us.client()("GET", "wage") is None
    assert "stranger" not in admin(eu, "user", "list")

    admin(us, "user", "remove", "stranger")
    us.restart(auth="on")
    wait_for_link(eu, us)
    admin(eu, "region", "wait")
    assert admin(us, "get", "--bucket=redis", "wage").strip() == "100"
    assert is_error(us.client()("GET", "wage"), "NOAUTH")


def test_the_stored_authentication_mode_crosses_a_link(cluster):
    eu = region(cluster, "eu")
    us = region(cluster, "us")
    link(eu, us)
    admin(eu, "user", "add", "ops", "--grant=admin:*")
    us.stop()
    admin(eu, "auth", "on")
    us.start()
    until(lambda: admin(us, "auth", code=None).strip() == "auth is on", "us has the mode that it missed")
    admin(us, "auth", "off")
    until(lambda: admin(eu, "auth").strip() == "auth is off", "eu has turned authentication off")
    wait_for_link(eu, us)
