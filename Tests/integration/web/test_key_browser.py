"""Looks at keys of all types and sizes with the status page, as several users."""

import json
import urllib.parse

import pytest
from harness import SECRET, is_error
from pages import MARKUP, assert_no_errors, click, screenshots, shows, visit, wait_for

# Names, and how the page spells them.
ODD = {
    b"odd:\xff\x00": r"odd:\xff\x00",
    rb"odd:\xff\x00": r"odd:\x5cxff\x5cx00",
    "odd:\u202egnp.exe ".encode(): r"odd:\xe2\x80\xaegnp.exe\x20",
    "odd:é+ #?&%/App\\Job".encode(): "odd:é+ #?&%/App\\Job",
    b"odd:" + MARKUP.encode(): "odd:" + MARKUP,
    b"odd:" + b"long" * 1000: "odd:" + "long" * 1000,
    b"..": "..",
}


def fill(node):
    redis = node.client()
    replies = redis.pipeline(
        [
            ["SET", "team:json", '{"id":12345678901234567890,"tags":[],"a":"x, y"}', "EX", 7300],
            ["SET", "team:large", "a" + "é" * 200_000],
            ["SET", "team:binary", bytes(range(256))],
            ["SET", "team:markup", MARKUP + "\u202e"],
            ["INCRBY", "team:counter", 5000],
            ["RPUSH", "team:list", *[f"job {number}" for number in range(3000)]],
            ["RPUSH", "team:heavy", *[f"{number:02}" * 10_000 for number in range(40)]],
            ["SADD", "team:set", MARKUP, b"\xfe"],
            ["HSET", "team:hash", "name", "Ada", MARKUP, MARKUP, "soon", "gone"],
            ["HEXPIRE", "team:hash", 7300, "FIELDS", 1, "soon"],
            ["ZADD", "team:zset", "inf", "a", 2.5, "b", -1, "c"],
            ["XADD", "team:stream", "5-1", "event", MARKUP, "by", "ada"],
            ["SADD", "team:emptied", "x"],
            ["SREM", "team:emptied", "x"],
            ["MSET", *[word for number in range(130) for word in (f"user:{number}", number)]],
            *[["SET", key, f"odd {number}."] for number, key in enumerate(ODD)],
            ["SELECT", 3],
            ["SET", "third", "of database 3"],
        ]
    )
    assert not any(is_error(reply) for reply in replies), replies
    for value in ("plums", "cherries"):
        headers = {"Content-Type": "text/plain", "X-Riak-Meta-Shop": "<b>north</b>"}
        assert node.http("PUT", "/buckets/carts/keys/ada?w=all", body=value.encode(), headers=headers).status == 204
    for number in range(30):
        assert node.http("PUT", "/buckets/%FF/keys/many", body=b"%02d" % number * 10_000).status == 204
    # Two sets that have not seen each other, as after a partition.
    rows = [f'{{"key":"tags","type":"set","value":["{member}"],"siblings":2}}\n' for member in ("left", "right")]
    node.gyre("import", "-", "--format=jsonl", "--bucket=carts", input="".join(rows))


@pytest.fixture(scope="module")
def node(module_cluster):
    node = module_cluster(3)[0]
    fill(node)
    return node


def test_long_text_is_cut_between_characters(node):
    (large,) = node.http("GET", "/v1/key?bucket=redis&key=team:large").json()["siblings"]
    assert large["value"] == "a" + "é" * 32_767 and large["value_bytes"] == 400_001


def test_long_elements_come_in_pages(node):
    seen = []
    lengths = []
    start = 0
    while start is not None:
        body = node.http("GET", f"/v1/key?bucket=redis&key=team:heavy&from={start}").body
        (value,) = json.loads(body)["siblings"]
        seen += [(one["value"][:2], one["value_bytes"]) for one in value["members"]]
        start = value["next"]
        lengths.append(len(body))
    assert seen == [(f"{n:02}", 20_000) for n in range(40)] and max(lengths) < 300_000


def test_siblings_share_the_size_limit_and_are_not_cached(node):
    response = node.http("GET", "/v1/key?bucket=%FF&key=many")
    assert len(response.json()["siblings"]) == 30 and len(response.body) < 300_000
    assert response.headers["Cache-Control"] == "no-store"


def test_nothing_follows_the_end_of_a_collection(node):
    for key in ("list", "zset"):
        (value,) = node.http("GET", f"/v1/key?bucket=redis&key=team:{key}&from=2147483647").json()["siblings"]
        assert value["members"] == [] and value["next"] is None


def test_invalid_queries_and_changes_are_refused(node):
    for query in ("keys", "keys?bucket=b&cursor=9007199254740992", "keys?bucket=b&limit=0", "key?bucket=b", "key?bucket=b&key=k&from=-1"):
        assert node.http("GET", f"/v1/{query}").status == 400, query
    assert node.http("DELETE", "/v1/key?bucket=carts&key=ada").status == 405


def enter(page, bucket, text, button="Search"):
    page.value(
        f"document.getElementById('bucket').value = {json.dumps(bucket)}; document.getElementById('prefix').value = {json.dumps(text)}"
    )
    click(page, "#search button", button)


def lists(page, keys):
    found = "[...document.querySelectorAll('#key-list a')].map((one) => one.textContent)"
    wait_for(page, f"JSON.stringify({found}.sort()) === JSON.stringify({json.dumps(keys)}.sort())", f"the list has {keys[:3]}...")


def opens(page, key, *texts):
    click(page, "#key-list a", key)
    shows(page, "#key", key, "Replicas", *texts)


def test_values_of_all_types_are_shown(node, page):
    visit(page, node)
    click(page, "nav a", "Keys")
    enter(page, "redis", "team:")
    lists(
        page, [f"team:{key}" for key in ("json", "large", "binary", "markup", "counter", "list", "heavy", "set", "hash", "zset", "stream")]
    )
    opens(page, "team:json", "string", "TTL 2 h")
    click(page, "#key button", "JSON")
    shows(page, "#key pre", '{\n  "id": 12345678901234567890,\n  "tags": [],\n  "a": "x, y"\n}')
    screenshots(page, "key-json")
    opens(page, "team:large", "no TTL", "the first 64.0 KiB of 391 KiB")
    link = page.value("document.querySelector('#key a[download]').href").removeprefix(node.url)
    assert node.http("GET", link).text == "a" + "é" * 200_000
    opens(page, "team:binary", "00f0 f0 f1 f2", "@ABCDEFG")
    screenshots(page, "key-binary")
    opens(page, "team:markup", MARKUP + r"\xe2\x80\xae")
    opens(page, "team:counter", "5000")
    opens(page, "team:set", "2 members", MARKUP, r"\xfe")
    opens(page, "team:zset", "zset", "0c-11b2.52ainf")
    opens(page, "team:stream", "1 entry", "5-1event" + MARKUP + "byada")
    opens(page, "team:hash", "3 fields", "nameAda", MARKUP + MARKUP, "soongone2 h")
    screenshots(page, "key-hash")
    opens(page, "team:list", "3,000 elements", "0job 01job 1", "to 99 of 3,000")
    click(page, "#key button", "next")
    shows(page, "#key .members", "100job 100", "199job 199")
    screenshots(page, "key-list")
    page.value("document.querySelector('#key input').value = 2999; document.querySelector('#key form').requestSubmit()")
    shows(page, "#key", "2999job 2999", "to 2,999 of 3,000")
    page.value("history.back()")
    shows(page, "#key", "team:hash", "nameAda")
    enter(page, "redis", "team:emptied", "Open key")
    shows(page, "#key", "team:emptied", "Key not found")
    enter(page, "redis:3", "")
    opens(page, "third", "of database 3")
    enter(page, "carts", "")
    opens(page, "ada", "2 siblings", "plums", "cherries", "text/plain", "Shop<b>north</b>", "n12 versions", "n22 versions", "n32 versions")
    screenshots(page, "key-siblings")
    # The owners may have merged the two sets into one version by now.
    opens(page, "tags", "set2 members", "0left1right")
    assert_no_errors(page, node)


def test_keys_with_any_name_are_found(node, page):
    visit(page, node, fragment="#keys")
    enter(page, "redis", "user:")
    shows(page, "#keys-note", "100 keys found", "% of the bucket searched")
    click(page, "#keys-more", "Continue search")
    lists(page, [f"user:{number}" for number in range(130)])
    enter(page, "redis", "odd:")
    lists(page, [name for name in ODD.values() if name != ".."])
    for number, name in enumerate(ODD.values()):
        enter(page, "redis", name, "Open key")
        shows(page, "#key", name, f"odd {number}.", "Replicas", "partition")
    enter(page, r"\xff", "")
    opens(page, "many", "30 siblings", "partition")
    assert_no_errors(page, node)


def test_an_ordered_bucket_is_shown_in_its_order(node, page):
    keys = sorted([f"s/{number}" for number in range(30)] + [f"s/{MARKUP}"])
    assert not any(map(is_error, node.client().pipeline([["GYRE.PUT", "log@ordered", key, "v"] for key in keys])))
    visit(page, node, fragment="#keys")
    enter(page, "log@ordered", "s/")
    lists(page, keys)
    assert page.value("[...document.querySelectorAll('#key-list a')].map((one) => one.textContent)") == keys
    assert_no_errors(page, node)


def test_key_browser_enforces_grants(cluster, page):
    node = cluster(3)[0]
    fill(node)
    node.add_user("boss", "read,write,list,admin:*")
    node.add_user("shop", "read,list:carts")
    node.add_user("reader", "read:carts")
    node.add_user("lister", "list:carts")
    node.gyre("auth", "on", "--timeout=10s", admin=True)
    redis = node.client()
    replies = redis.pipeline([["AUTH", "boss", SECRET], ["ACL", "SETUSER", "team", "on", f">{SECRET}", "~team:h*", "+@all"]])
    assert replies == ["OK", "OK"], replies
    for user, path, status in [
        *[(None, path, 401) for path in ("me", "buckets", "keys?bucket=carts", "key?bucket=carts&key=ada", "explain?bucket=carts&key=ada")],
        *[("shop", path, 403) for path in ("keys?bucket=redis", "key?bucket=redis&key=user:1", "explain?bucket=redis&key=user:1")],
        ("shop", "key?bucket=carts&key=user:1&bucket=redis", 403),
        ("reader", "keys?bucket=carts", 403),
        ("lister", "key?bucket=carts&key=ada", 403),
        ("team", "key?bucket=redis&key=user:1", 403),
        ("team", "explain?bucket=redis&key=user:1", 403),
    ]:
        assert node.http("GET", f"/v1/{path}", user=user).status == status, (user, path)
    names = [one["bucket"] for one in node.http("GET", "/v1/buckets", user="shop").json()["buckets"]]
    assert names == ["carts"]
    visit(page, node, "shop", "#keys")
    click(page, ".chip", "carts")
    opens(page, "ada", "plums")
    screenshots(page, "key-one-bucket")
    for tab, panel in (("Usage", "usage"), ("Activity", "top"), ("Settings", "settings")):
        click(page, "nav a", tab)
        shows(page, f"#{panel}-panel", "You need the grant")
    assert page.value("['report', 'repair-start'].every((id) => document.getElementById(id).hidden)")
    assert_no_errors(page, node)
    click(page, "nav a", "Keys")
    enter(page, "redis", "user:1", "Open key")
    shows(page, "#key", "shop needs read permission on bucket redis")
    shows(page, "#keys-note", "shop needs list permission on bucket redis")
    visit(page, node, "reader", "#keys")
    click(page, ".chip", "carts")
    shows(page, "#keys-note", "do not have permission to list")
    enter(page, "carts", "ada", "Open key")
    shows(page, "#key", "plums")
    assert_no_errors(page, node)
    visit(page, node, "team", "#keys?" + urllib.parse.urlencode({"bucket": "redis", "key": "team:hash"}))
    lists(page, ["team:hash", "team:heavy"])
    shows(page, "#key", "nameAda")
    assert_no_errors(page, node)
