"""Subscribers, blocked clients and Sentinel clients in a cluster that is too large to broadcast to them."""

import itertools
import re
import select
import time

import pytest
from harness import until

# The smallest size at which blocked clients register at the owners and offers are not repeated.
NODE_COUNT = 10
# Prompt delivery is the promise under test. A lost notification delays a client until the recheck, every 10 s.
WAKE_SECONDS = 4
# How long a push reserves its element for the client that has waited longest.
PRIORITY_SECONDS = 0.2
# Places in line are cluster times, which differ between nodes by as much as the clock reports were delayed.
ARRIVAL_GAP_SECONDS = 0.1
# Membership needs up to 8 s to give up a silent node.
FAILOVER_SECONDS = 12
SUBSCRIBE_AND_PUBLISH = [("SUBSCRIBE", "PUBLISH"), ("PSUBSCRIBE", "PUBLISH"), ("SSUBSCRIBE", "SPUBLISH")]


def start(cluster, **options):
    nodes = cluster(NODE_COUNT, start=False, partitions=32, durability="none", **options)
    nodes.start(wait=False)
    wait_until_healthy(nodes)
    return nodes


def wait_until_healthy(nodes):
    """Asks only one node, because each `gyre status` involves all nodes."""
    until(lambda: nodes[0].is_healthy(len(nodes)), "the cluster is healthy", seconds=120, interval=0.25)


@pytest.fixture(scope="module")
def nodes(module_cluster):
    nodes = start(module_cluster)
    until(lambda: nodes[0].json("status")["strict"]["databases_in_force"] == 16, "the databases are strict", interval=0.25)
    return nodes


def first_to_receive(clients, what):
    ready, _, _ = select.select([client.socket for client in clients], [], [], WAKE_SECONDS)
    assert ready, f"{what} did not arrive within {WAKE_SECONDS} s"
    return next(client for client in clients if client.socket in ready)


def receive(client, what):
    """The next reply of a client that has at most one outstanding."""
    return first_to_receive([client], what).reply()


def subscribe(node, channel, command="SUBSCRIBE"):
    client = node.client()
    assert client(command, channel) == [command.lower(), channel, 1]
    return client


def block(node, *command):
    """Sends a blocking command on a new connection, and returns that connection when the command waits."""
    with node.client() as observer:

        def blocked_count():
            return int(re.search(r"blocked_clients:(\d+)", observer("INFO", "clients"))[1])

        before = blocked_count()
        client = node.client()
        client.send([command])
        until(lambda: blocked_count() > before, f"{command[0]} blocks on {node.name}", interval=0.005)
    return client


def block_in_line(nodes, queue):
    """Blocks one client on each node, in this order."""
    line = []
    for node in nodes:
        line.append(block(node, "BRPOP", queue, 0))
        # This read follows the blocked client's own.
        with node.client() as client:
            assert client("LLEN", queue) == 0
        time.sleep(ARRIVAL_GAP_SECONDS)
    return line


def check_served_in_order(line, queue, producers):
    for number, node in zip(range(len(line)), itertools.cycle(producers)):
        with node.client() as producer:
            began = time.monotonic()
            assert producer("LPUSH", queue, number) == 1
        client = first_to_receive(line, f"element {number} from {node.name}")
        elapsed = time.monotonic() - began
        assert client.reply() == [queue, str(number)]
        assert client is line[0] or elapsed >= PRIORITY_SECONDS, f"element {number} skipped {line.index(client)} clients"
        line.remove(client)
        client.close()


def block_readers(nodes, stream, after):
    return [block(node, "XREAD", "BLOCK", 0, "STREAMS", stream, after) for node in nodes]


def check_readers_are_woken(readers, stream, entry, node):
    with node.client() as producer:
        assert producer("XADD", stream, entry, "from", node.name) == entry
    for reader in readers:
        assert receive(reader, f"entry {entry} from {node.name}") == [[stream, [[entry, ["from", node.name]]]]]
        reader.close()


def first_owner(nodes, key):
    name = nodes[0].json("ring", "--bucket=redis", key)["owners"][0]["name"]
    return next(node for node in nodes if node.name == name)


@pytest.mark.parametrize(("subscription", "publication"), SUBSCRIBE_AND_PUBLISH)
def test_a_message_published_right_after_subscribing_arrives(nodes, subscription, publication):
    publishers = [node.client() for node in nodes]
    for node in nodes:
        channel = f"{subscription}:{node.name}"
        with subscribe(node, channel, subscription) as subscriber:
            for number, publisher in enumerate(publishers):
                publisher.send([[publication, channel, number]])
            assert [publisher.reply() for publisher in publishers] == [1] * NODE_COUNT
            assert sorted(int(subscriber.reply()[-1]) for _ in publishers) == list(range(NODE_COUNT))


@pytest.mark.timed
def test_blocked_clients_are_served_in_order(nodes):
    check_served_in_order(block_in_line(nodes[::-1] + nodes[:3], "jobs"), "jobs", nodes)


@pytest.mark.timed
def test_one_push_of_several_elements_serves_all_blocked_clients(nodes):
    line = [block(node, "BRPOP", "batch", 0) for node in nodes]
    assert nodes[0].client()("LPUSH", "batch", *range(NODE_COUNT)) == NODE_COUNT
    assert sorted(int(receive(client, "an element of the batch")[1]) for client in line) == list(range(NODE_COUNT))


@pytest.mark.timed
def test_an_entry_wakes_the_readers_on_all_nodes(nodes):
    for number, node in enumerate(nodes[:3]):
        check_readers_are_woken(block_readers(nodes, "events", f"{number}-1"), "events", f"{number + 1}-1", node)


@pytest.mark.timed
def test_blocked_clients_are_woken_after_an_owner_is_killed_and_after_it_returns(nodes):
    victim = first_owner(nodes, "orders")
    stream, later_queue = itertools.islice((key for key in map("key{}".format, range(1000)) if first_owner(nodes, key) is victim), 2)
    others = [node for node in nodes if node is not victim]
    line = block_in_line(others, "orders")
    later_line = block_in_line(others, later_queue)
    readers = block_readers(others, stream, "0-0")
    subscriber = subscribe(others[0], "news")

    victim.kill()
    try:
        check_readers_are_woken(readers, stream, "1-1", others[0])
        check_served_in_order(line, "orders", others[::-1])
    finally:
        victim.start()
        wait_until_healthy(nodes)

    check_served_in_order(later_line, later_queue, [victim, *others])
    victim.client()("PUBLISH", "news", "back")
    assert receive(subscriber, "the message from the restarted node") == ["message", "news", "back"]


@pytest.mark.timed
def test_sentinels_name_another_node_while_one_is_paused(nodes):
    sentinels = {node: node.client() for node in nodes}

    def agreed_node(asked):
        ports = {int(sentinels[node]("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "gyre")[1]) for node in asked}
        return next(node for node in nodes if node.ports["resp"] in ports) if len(ports) == 1 else None

    # A restarted node takes its share of the clients after it has served for 3 s, and no reply shows whether that has happened.
    time.sleep(3.5)
    assigned = until(lambda: agreed_node(nodes), "all Sentinels name the same node")
    others = [node for node in nodes if node is not assigned]
    listener = subscribe(others[0], "+switch-master")
    with assigned.paused():
        until(lambda: agreed_node(others) in others, "the other Sentinels name another node", FAILOVER_SECONDS)
        ports = [str(node.ports["resp"]) for node in (assigned, agreed_node(others))]
        assert listener.reply()[2].split() == ["gyre", "127.0.0.1", ports[0], "127.0.0.1", ports[1]]
    until(lambda: agreed_node(others) is assigned, "the resumed node is named again")
