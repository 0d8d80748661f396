"""`gyre region wait` loses its connection while it waits."""

from harness import gyre
from harness.relay import REQUEST_KIND_OFFSET, relayed

# The kind of an inquiry, and the topic of a wait for the regions.
WAIT_REQUEST = bytes([0x22, 42])
LOST_CONNECTIONS = 3


def test_the_wait_continues_on_a_new_connection(cluster):
    (eu,) = cluster(1, prefix="eu", region="eu", partitions=16)
    (us,) = cluster(1, prefix="us", region="us", partitions=16)
    eu.gyre("put", "cart", "apples")
    eu.gyre("region", "add", "us", us.address, "--timeout=10s")
    dropped = []

    def drop_the_first_waits(_, frame):
        if frame.startswith(WAIT_REQUEST, REQUEST_KIND_OFFSET) and len(dropped) < LOST_CONNECTIONS:
            dropped.append(frame)
            return None
        return frame

    path = cluster.directory / "relay.sock"
    with relayed(eu, path, drop_the_first_waits):
        gyre("region", "wait", "--for=2m", "--timeout=20s", f"--node={path}")
    assert len(dropped) == LOST_CONNECTIONS
    assert us.gyre("get", "--raw", "cart").stdout == "apples"
