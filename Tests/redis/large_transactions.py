"""A crowd sends transactions of many times `--memory` at once: each is done whole or refused, and the nodes stay small and serve.

usage: large_transactions.py GYRE
"""

import re
import sys
import tempfile
from functools import partial
from pathlib import Path

from nodes import cluster, served, together
from transactions import metric, tally

MEMORY = 64 << 20
CLIENTS, KEYS, VALUE = 150, 40, b"x" * 100_000
# How many keys each reply allows. A transaction that runs out of time on a busy machine is still all or nothing.
KEYS_AFTER = {"OK": [KEYS], "UNKNOWN": [0, KEYS], "TIMEOUT": [0, KEYS]}
KEYS_AFTER |= {refusal: [0] for refusal in ("OVERLOADED", "EXECABORT", "UNAVAILABLE", "closed")}


def keys(number):
    return [f"{number}:{index}" for index in range(KEYS)]


def transact(client, number):
    try:
        if number % 2:
            return client("MSET", *(word for key in keys(number) for word in (key, VALUE)))
        reply = client.multi(*(["SET", key, VALUE] for key in keys(number)))
        return "OK" if reply == ["OK"] * KEYS else reply
    except ConnectionError:
        # That is how a node refuses a command that it has read only in part.
        return "closed"


def peak(node):
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]) << 10


with tempfile.TemporaryDirectory() as home, cluster(sys.argv[1], home, 3, f"--memory={MEMORY}") as nodes:
    assert served(partial(nodes[0].client(), "MSET", "a", 1, "b", 1)) == "OK"
    idle = max(map(peak, nodes))
    # The third node only keeps replicas.
    replies = together(*(partial(transact, nodes[number // 2 % 2].client(), number) for number in range(CLIENTS)))
    grown = max(map(peak, nodes)) - idle
    print(f"{dict(tally([str(reply).split()[0] for reply in replies]))}; a node grew by {grown >> 20} MiB")
    reader = nodes[2].client()
    for number, reply in enumerate(replies):
        found = served(partial(reader, "EXISTS", *keys(number)))
        assert found in KEYS_AFTER.get(str(reply).split()[0], []), f"{found} of {KEYS} keys are there after {reply!r}"
    assert set(replies) != {"OK"}, "the crowd is too small to reach the limit"
    # Three times the budget, as in docs/operations.md, and room for the caches and the store's buffers, which do not shrink with it.
    assert grown < 3 * MEMORY + (128 << 20), "the memory is not bounded"
    for number, node in enumerate(nodes):
        assert (reply := transact(node.client(), number)) == "OK", f"after the crowd: {reply}"
        assert metric(node, "gyre_transactions_not_atomic_total") == 0
