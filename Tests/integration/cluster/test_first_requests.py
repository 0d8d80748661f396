"""A node that has just started lets requests wait until it is connected to a quorum."""

from harness import together

COMMANDS = [
    (("GET", "cart"), "apples"),
    (("MGET", "cart", "none"), ["apples", None]),
    (("SET", "plain", 1), "OK"),
    (("INCR", "counter"), 1),
    (("MSET", "a", 1, "b", 2), "OK"),
    (("EVAL", "return redis.call('incr', KEYS[1])", 2, "c", "d"), 1),
    (("KEYS", "cart"), ["cart"]),
]


def test_requests_that_arrive_before_a_quorum_is_connected_succeed(cluster):
    first, second, third = cluster(3, partitions=16)
    assert first.client()("SET", "cart", "apples") == "OK"
    third.stop()
    first.stop()
    with second.paused():
        first.start()
        clients = [first.client() for _ in COMMANDS]
        for client, (command, _) in zip(clients, COMMANDS, strict=True):
            client.send([command])

        def resume():
            # This round trip lets the node read the earlier requests first.
            assert first.client()("PING") == "PONG"
            second.resume()

        response, _ = together(lambda: first.http("GET", "/buckets/redis/keys/cart?timeout=20000"), resume)
    assert [client.reply() for client in clients] == [reply for _, reply in COMMANDS]
    assert response.text == "apples"
