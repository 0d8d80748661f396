"""HTTP, the Redis protocol and the native protocol (through the command line) share contexts, content types and TTLs."""

import base64
import itertools
from dataclasses import dataclass

import pytest
from harness.node import SECRET
from harness.resp import is_error
from harness.wait import together, until

SIBLINGS = {"Accept": "application/vnd.gyre.siblings+json"}
HOUR_MS = 3_600_000


@dataclass
class Sibling:
    value: str
    content_type: str
    ttl_ms: float | None


class HTTP:
    def __init__(self, node):
        self.node = node

    def request(self, method, key, body=None, headers=None, query=""):
        return self.node.http(method, f"/buckets/carts/keys/{key}?timeout=20000{query}", body, headers)

    def get(self, key):
        response = self.request("GET", key, headers=SIBLINGS)
        document = response.json()
        assert response.status == (200 if document["siblings"] else 404)
        return document["context"], [Sibling(one["value"], one["content_type"], one["ttl_ms"]) for one in document["siblings"]]

    def put(self, key, value, context, content_type, ttl):
        response = self.request("PUT", key, value.encode(), {"X-Riak-Vclock": context, "Content-Type": content_type}, f"&ttl={ttl}")
        assert response.status in (204, 400), response.text
        return response.status == 204

    def delete(self, key, context):
        assert self.request("DELETE", key, headers={"X-Riak-Vclock": context}).status == 204


class Redis:
    def __init__(self, node):
        self.client = node.client()

    def get(self, key):
        context, siblings = self.client("GYRE.GET", "carts", key, "WITHPTTL")
        return context, [Sibling(value, content_type, None if ttl == -1 else ttl) for value, content_type, _, ttl in siblings]

    def put(self, key, value, context, content_type, ttl):
        reply = self.client("GYRE.PUT", "carts", key, value, context, "CONTENTTYPE", content_type, "TTL", ttl)
        assert not is_error(reply) or is_error(reply, "ERR invalid TTL"), reply
        return not is_error(reply)

    def delete(self, key, context):
        assert not is_error(self.client("GYRE.DEL", "carts", key, context))


class Native:
    def __init__(self, node):
        self.node = node

    def get(self, key):
        document = self.node.json("get", key, "--bucket=carts", code=None)
        siblings = []
        for one in [] if document.get("error") == "notFound" else document["siblings"]:
            ttl_ms = None if one["ttl_s"] is None else one["ttl_s"] * 1000
            siblings.append(Sibling(base64.b64decode(one["value_base64"]).decode(), one["content_type"], ttl_ms))
        return document["context"], siblings

    def put(self, key, value, context, content_type, ttl):
        options = [f"--context={context}", f"--content-type={content_type}", f"--ttl={ttl}"]
        result = self.node.gyre("put", key, value, "--bucket=carts", *options, code=None)
        assert result.code == 0 or "--ttl" in result.stderr, result.output
        return result.code == 0

    def delete(self, key, context):
        self.node.gyre("delete", key, "--bucket=carts", f"--context={context}")


@pytest.fixture(scope="module")
def nodes(module_cluster):
    return module_cluster(5)


@pytest.fixture(scope="module")
def protocols(nodes):
    return {"http": HTTP(nodes[0]), "redis": Redis(nodes[2]), "native": Native(nodes[4])}


@pytest.mark.parametrize(("first", "second"), list(itertools.permutations(["http", "redis", "native"], 2)))
def test_one_protocol_continues_what_another_has_read(protocols, first, second):
    reader = protocols[first]
    writer = protocols[second]
    key = f"{first}-{second}"
    empty, siblings = reader.get(key)
    assert siblings == []
    assert writer.put(key, "äpples", empty, "text/plain; charset=utf-8", "1h")
    assert reader.put(key, "[]", empty, "application/json", "7200")

    both, siblings = reader.get(key)
    short, long = sorted(siblings, key=lambda sibling: sibling.ttl_ms)
    assert (short.value, short.content_type) == ("äpples", "text/plain; charset=utf-8")
    assert (long.value, long.content_type) == ("[]", "application/json")
    assert 0.8 * HOUR_MS < short.ttl_ms < 1.01 * HOUR_MS
    assert 1.8 * HOUR_MS < long.ttl_ms < 2.01 * HOUR_MS

    assert writer.put(key, "merged", both, "text/plain", "1h")
    merged, siblings = reader.get(key)
    assert [sibling.value for sibling in siblings] == ["merged"]

    assert reader.put(key, "concurrent", empty, "text/plain", "1h")
    writer.delete(key, merged)
    last, siblings = reader.get(key)
    assert [sibling.value for sibling in siblings] == ["concurrent"]

    writer.delete(key, last)
    deleted, siblings = reader.get(key)
    assert siblings == []
    assert writer.put(key, "again", deleted, "text/plain", "1h")
    assert [sibling.value for sibling in reader.get(key)[1]] == ["again"]


def test_a_value_expires_for_all_protocols(protocols):
    for name, protocol in protocols.items():
        empty, _ = protocol.get("expiring")
        assert protocol.put("expiring", name, empty, "text/plain", "300ms")
    until(lambda: all(protocol.get("expiring")[1] == [] for protocol in protocols.values()), "the values have expired")


@pytest.mark.parametrize(
    ("ttl", "is_valid"),
    [("1.5", True), ("1h30m", True), ("36600d", True), ("36601d", False), ("0", False), ("-1", False), ("1M", False), ("", False)],
)
def test_all_protocols_accept_the_same_ttls(protocols, ttl, is_valid):
    context, _ = protocols["http"].get("rule")
    assert [protocol.put("rule", "v", context, "text/plain", ttl) for protocol in protocols.values()] == [is_valid] * 3


def test_the_document_has_binary_values_and_metadata(nodes):
    web = HTTP(nodes[1])
    value = bytes(range(256)) * 1000
    assert web.request("PUT", "binary", value, {"Content-Encoding": "gzip", "X-Riak-Meta-Shop": "north"}).status == 204
    response = web.request("GET", "binary", headers=SIBLINGS)
    assert "Content-Encoding" not in response.headers
    [sibling] = response.json()["siblings"]
    assert base64.b64decode(sibling["value_base64"], validate=True) == value
    assert "value" not in sibling
    assert (sibling["content_encoding"], sibling["metadata"]) == ("gzip", [{"name": "Shop", "value": "north"}])
    assert web.request("GET", "binary", headers=SIBLINGS, query=f"&vtag={sibling['vtag']}").body == value


def test_the_document_has_its_own_entity_tag(nodes):
    web = HTTP(nodes[1])
    web.request("PUT", "tagged", "a")
    tag = web.request("GET", "tagged", headers=SIBLINGS).headers["ETag"]
    assert web.request("GET", "tagged", headers=SIBLINGS | {"If-None-Match": tag}).status == 304
    assert web.request("GET", "tagged", headers={"If-None-Match": tag}).status == 200
    assert web.request("PUT", "tagged", "b", {"If-Match": tag}, "&ttl=1h").status == 204
    assert web.request("PUT", "tagged", "c", {"If-Match": tag}).status == 412
    assert web.get("tagged")[1][0].ttl_ms > 0


def test_writes_to_a_database_send_notifications(nodes):
    client = nodes[0].client()
    assert client("CONFIG", "SET", "notify-keyspace-events", "KA") == "OK"
    listener = nodes[0].client()
    assert listener("SUBSCRIBE", "__keyspace@0__:noted")[0] == "subscribe"
    context = client("GYRE.PUT", "redis", "noted", "v", "TTL", "1h")
    assert 3000 < client("TTL", "noted") <= 3601
    assert not is_error(client("GYRE.DEL", "redis", "noted", context))
    assert [listener.reply()[2] for _ in range(3)] == ["set", "expire", "del"]
    assert client("EXISTS", "noted") == 0


def test_scripts_and_watched_transactions_refuse_the_commands(nodes):
    client = nodes[0].client()
    context = client("GYRE.PUT", "carts", "kept", "v")
    for command in (["GYRE.DEL", "carts", "kept", context], ["GYRE.PUT", "carts", "kept", "w", context, "TTL", "1h"]):
        assert "not allowed from script" in client("EVAL", "return redis.call(unpack(ARGV))", 0, *command)
        assert client("WATCH", "other") == "OK"
        assert is_error(client.multi(command), "EXECABORT")
    assert [sibling[0] for sibling in client("GYRE.GET", "carts", "kept")[1]] == ["v"]


def test_the_document_refuses_a_collection(nodes):
    assert nodes[0].client()("SADD", "members", "a") == 1
    response = nodes[1].http("GET", "/buckets/redis/keys/members?timeout=20000", headers=SIBLINGS)
    assert response.status == 400
    assert "different type" in response.json()["message"]


def test_gyre_del_does_not_evade_a_rule_against_del(cluster):
    node = cluster(1)[0]
    node.require_login()
    admin = node.client("ops")
    assert admin("ACL", "SETUSER", "keeper", "on", f">{SECRET}", "~*", "+@all", "-del") == "OK"
    keeper = node.client("keeper")
    context = keeper("GYRE.PUT", "redis", "k", "v")
    assert is_error(keeper("GYRE.DEL", "redis", "k", context), "NOPERM")
    assert admin("ACL", "SETUSER", "keeper", "+del") == "OK"
    assert not is_error(keeper("GYRE.DEL", "redis", "k", context))


def test_gyre_del_is_described_like_its_neighbors(nodes):
    client = nodes[0].client()
    [row] = client("COMMAND", "INFO", "gyre.del")
    assert row[:7] == ["gyre.del", -4, ["write"], 2, 2, 1, ["@write", "@gyre", "@slow"]]
    assert client("COMMAND", "GETKEYS", "GYRE.DEL", "carts", "k", "context", "W", 2) == ["k"]
    assert {"gyre.get", "gyre.put", "gyre.del"} <= set(client("ACL", "CAT", "gyre"))


@pytest.mark.long
def test_readers_of_a_large_document_need_little_memory(cluster):
    node = cluster(1)[0]
    web = HTTP(node)
    # Each of these bytes has six in JSON.
    value = "\x01" * (16 << 20)
    assert web.request("PUT", "large", value).status == 204
    # The peak of the write would hide that of the reads.
    node.restart()
    until(lambda: web.request("GET", "other").status == 404, "the node serves reads")
    before = node.memory_bytes("VmHWM")
    assert all(together(*[lambda: web.get("large")[1][0].value == value] * 3))
    growth = node.memory_bytes("VmHWM") - before
    print(f"the peak memory has grown by {growth >> 20} MiB")
    assert growth < 6 * len(value)
