"""Many clients send transactions that together are many times as large as `--memory`."""

from functools import partial

from concurrent_clients import tally
from harness import served, together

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
    return node.memory_bytes("VmHWM")


def test_large_transactions_are_atomic_or_refused_in_bounded_memory(cluster):
    nodes = cluster(3, memory=MEMORY)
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
    # Three times the budget, as in docs/operating/install.md#memory, and room for the caches and the store's buffers,
    # which do not shrink with it.
    assert grown < 3 * MEMORY + (128 << 20), "the memory is not bounded"
    for number, node in enumerate(nodes):
        assert (reply := transact(node.client(), number)) == "OK", f"after the crowd: {reply}"
        assert node.metric("gyre_transactions_not_atomic_total") == 0
