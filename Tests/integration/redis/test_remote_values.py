"""Many clients read large values through a node that does not own them."""

import time

import pytest
from harness import is_error, until

KEYS = 32


def value(key):
    return bytes([65 + key]) * 1_000_000


@pytest.mark.parametrize(("owner_memory", "may_refuse"), [("2GiB", False), ("32MiB", True)])
def test_large_replies_are_not_lost_between_nodes(cluster, owner_memory, may_refuse):
    nodes = cluster(1, memory="2GiB")
    owner = nodes.add(memory=owner_memory)
    clients = [nodes[0].client(decode=False) for _ in range(100)]
    for key in range(KEYS):
        assert clients[0]("SET", f"{key:02}", value(key)) == "OK"
    dropped = owner.metric("gyre_peer_messages_dropped_total")
    requests = [[(first + step) % KEYS for step in range(4)] for first in range(len(clients))]
    for client, keys in zip(clients, requests, strict=True):
        client.send([["GET", f"{key:02}"] for key in keys])
    refused = 0
    for client, keys in zip(clients, requests, strict=True):
        for key in keys:
            reply = client.reply()
            if is_error(reply, "OVERLOADED"):
                refused += 1
            else:
                assert reply == value(key)
    assert refused == 0 or may_refuse
    # Metrics are sampled once a second.
    time.sleep(1.5)
    assert owner.metric("gyre_peer_messages_dropped_total") == dropped
    until(lambda: owner.metric("gyre_client_memory_bytes") == 0, "the owner has released its memory")
