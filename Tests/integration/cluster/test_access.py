"""What users may do and receive over the Redis protocol, HTTP and the command line, and what the logs record of it."""

import base64
import contextlib
import hashlib
import http.client
import re
import select
import socket
import socketserver
import threading
import time

import pytest
from audit_log import audit_records
from harness import SECRET, Error, gyre, is_error, until


@pytest.fixture
def node(cluster):
    """A node that requires logins and keeps an audit log. The user `ops` has all permissions."""
    (node,) = cluster(1, partitions=8, audit=cluster.directory / "audit", audit_bucket="redis", audit_keys="on")
    node.require_login()
    return node


def acl_user(node, name, rules):
    """Applies ACL rules to a user, and returns a client that is logged in as that user."""
    assert node.client("ops")("ACL", "SETUSER", name, "on", f">{SECRET}", *rules.split()) == "OK", rules
    return node.client(name)


def grants_of(node, name):
    return node.json("user", "show", name, admin=True)["grants"]


def expect_permissions(client, allowed, refused):
    """`allowed` and `refused` are commands separated by `|`."""
    for command in filter(None, allowed.split("|")):
        assert not isinstance(reply := client(*command.split()), Error), (command, reply)
    for command in filter(None, refused.split("|")):
        assert is_error(reply := client(*command.split()), "NOPERM"), (command, reply)


def heard(subscriber, ops):
    """The channels and messages that have come until now."""
    ops("PUBLISH", "end", "")
    messages = []
    while (message := subscriber.reply()[-2:])[0] != "end":
        messages.append(tuple(message))
    return messages


def test_messages_and_scripts_need_a_grant(node):
    node.add_user("nobody", "read,write:carts")
    node.add_user("reader", "read:redis:3")
    node.add_user("writer", "write:redis:3")
    of_all = "SCRIPT FLUSH|SLOWLOG RESET|CONFIG SET slowlog-max-len 1|PUBLISH __keyevent@3__:expired k|PUBLISH __keyspace@3__:k del"
    of_readers = "PUBSUB CHANNELS|PSUBSCRIBE *"
    of_writers = "PUBLISH news x|CONFIG SET notify-keyspace-events gxKE"
    expect_permissions(node.client("nobody"), "PING|SLOWLOG LEN", f"{of_all}|{of_readers}|{of_writers}|SCRIPT LOAD return|SUBSCRIBE news")
    expect_permissions(node.client("writer"), f"SCRIPT LOAD return|{of_writers}", of_readers)
    expect_permissions(node.client("reader"), "", of_writers)
    expect_permissions(node.client("reader"), f"SCRIPT LOAD return|{of_readers}", "")
    expect_permissions(node.client("reader"), "", f"{of_all}|SUBSCRIBE __keyevent@0__:del")
    expect_permissions(node.client("reader"), "SUBSCRIBE __keyevent@3__:del", "")
    expect_permissions(node.client("ops"), "SCRIPT FLUSH|SLOWLOG RESET", "PUBLISH __keyevent@0__:expired k")


def test_slow_log_shows_arguments_only_to_users_who_may_monitor(node):
    node.add_user("auditor", "read,admin:*")
    node.add_user("clerk", "read,write:redis")
    auditor = node.client("auditor")
    clerk = node.client("clerk")
    assert auditor("CONFIG", "SET", "slowlog-log-slower-than", 0, "slowlog-max-len", 50) == "OK"
    assert auditor("CONFIG", "GET", "slowlog-*") == ["slowlog-log-slower-than", "0", "slowlog-max-len", "50"]
    assert clerk("SET", "salary", "1000") == "OK"
    assert ["SET", "salary", "1000"] in [entry[3] for entry in auditor("SLOWLOG", "GET")]
    assert ["SET"] in [entry[3] for entry in clerk("SLOWLOG", "GET")]
    assert "salary" not in str(clerk("SLOWLOG", "GET"))


def test_subscribers_are_notified_only_of_keys_that_they_may_read(node):
    node.add_user("writer", "write:redis")
    node.add_user("second", "read:redis:1")
    ops = node.client("ops")
    team = acl_user(node, "hearer", "~mine:* &* +@read +psubscribe")
    subscribers = [team, acl_user(node, "writer", "+psubscribe"), node.client("second")]
    for subscriber in subscribers:
        subscriber.send([["PSUBSCRIBE", "__key*", "end"]])
        assert [subscriber.reply()[2], subscriber.reply()[2]] == [1, 2]
    for key in ("mine:1", "session:TOKEN"):
        assert ops.pipeline([["SET", key, 1], ["DEL", key]]) == ["OK", 1]
    mine = [("__keyspace@0__:mine:1", "del"), ("__keyevent@0__:del", "mine:1")]
    assert (messages := [heard(subscriber, ops) for subscriber in subscribers]) == [mine, [], []], messages


def test_a_rule_changes_only_what_it_names(node):
    node.add_user("shop", "read,write:redis", "read:carts")
    ops = node.client("ops")
    for line, grants in [
        ("on", ["read:carts", "read,write:redis"]),
        ("-@write", ["read:carts", "read:redis"]),
        ("+@write -@dangerous &news", ["read:carts", "read,write:redis"]),
        ("reset on ~* +@all", ["read:carts", "read,write,list:redis"]),
    ]:
        assert ops("ACL", "SETUSER", "shop", *line.split()) == "OK", line
        assert grants_of(node, "shop") == grants, (line, grants_of(node, "shop"))
    more = acl_user(node, "more", "~* +@read")
    assert ops("ACL", "SETUSER", "more", "+set") == "OK"
    expect_permissions(more, "GET k|SET k 1", "DEL k|INCR k|PING")
    # What follows in a pipeline finds the user.
    assert ops.pipeline([["ACL", "SETUSER", "quick", "on"], ["ACL", "DELUSER", "quick"], ["ACL", "GETUSER", "quick"]]) == ["OK", 1, None]


LINES = [
    ("~* &* +@all", "SET k v|PUBLISH a b|KEYS nothing", ""),
    ("allkeys allchannels allcommands -@dangerous", "SET k v|SCAN 0|ACL WHOAMI|CLIENT ID|TIME", "FLUSHALL|KEYS *|INFO|CONFIG GET save"),
    ("~* +@all -@dangerous +info -debug -del", "INFO|UNLINK k", "DEL k|FLUSHDB"),
    ("~cached:* +get", "GET cached:1", "GET other|SET cached:1 v|STRLEN cached:1|PING"),
    ("~* -@all +@hash +client|setname", "HSET h a 1|HGET h a|CLIENT SETNAME a", "GET k|SET k v|CLIENT ID"),
    ("~app1:* ~x? +@all", "MSET app1:a 1 xy 2|COPY xy xz DB 1", "MGET app1:a app2:a|RENAME xy app2:a|COPY xy b DB 1|WATCH b"),
    ("%R~in:* %W~out:* +@all", "GET in:1|SET out:1 v", "SET in:1 v|GET out:1|SET out:1 v GET"),
    ("resetchannels &news:* +@pubsub", "PUBLISH news:1 x", "PUBLISH other x|SUBSCRIBE news:1 other|PSUBSCRIBE *|GET k"),
    ("resetchannels &news:* +@pubsub", "SPUBLISH news:1 x", "SPUBLISH other x|SSUBSCRIBE news:1 other"),
    ("~* -@all +@read +@connection", "GET k|PING", "SET k v|PUBLISH a b|INFO"),
    ("+@all", "PING", "GET k"),
    ("sanitize-payload ~* resetchannels alldbs +@all -commandlog -select +select|0", "SELECT 0|GET k", "SELECT 1|CONFIG RESETSTAT"),
]


def test_common_acl_rules_are_enforced(node):
    ops = node.client("ops")
    for number, (line, allowed, refused) in enumerate(LINES):
        expect_permissions(acl_user(node, f"line{number}", line), allowed, refused)
        # What is shown makes the same user again.
        shown = next(text for text in ops("ACL", "LIST") if text.startswith(f"user line{number} "))
        expect_permissions(acl_user(node, f"again{number}", shown.split(" ", 2)[2]), allowed, refused)
    assert ops("ACL", "GETUSER", "line3")[4:10] == ["commands", "-@all +get", "keys", "~cached:*", "channels", ""]
    assert ops("ACL", "DRYRUN", "line3", "GET", "cached:1") == "OK" != ops("ACL", "DRYRUN", "line3", "GET", "other")
    assert ops("ACL", "SETUSER", "hashed", "on", "#" + hashlib.sha256(b"pass word").hexdigest()) == "OK"
    node.client("hashed", "pass word")
    for line in ["nopass", "-flushal", "+@nothing", "-get|x", "db=0", "<other", "#12", "~* ~a", "(~a +get)", "~" + "a" * 257]:
        assert is_error(ops("ACL", "SETUSER", "wrong", *line.split()), "ERR"), line
    assert ops("ACL", "GETUSER", "wrong") is None


def test_passwords_can_be_rotated(node):
    ops = node.client("ops")

    def accepted():
        return [password for password in ("old", "new", "hashed") if node.client()("AUTH", "ann", password) == "OK"]

    digest = hashlib.sha256(b"hashed").hexdigest()
    assert ops("ACL", "SETUSER", "ann", "on", f"#{digest}", ">old") == "OK"
    assert ops("ACL", "SETUSER", "ann", ">new", "<old") == "OK"
    assert accepted() == ["new", "hashed"]
    assert ops("ACL", "SETUSER", "ann", f"!{digest}") == "OK"
    assert is_error(ops("ACL", "SETUSER", "ann", "off", "!" + hashlib.sha256(b"new").hexdigest()), "ERR")
    assert accepted() == ["new"]
    newest = ops("ACL", "LOG", 1)[0]
    assert newest[newest.index("entry-id") + 1] > 0


def test_acl_rules_are_enforced_over_every_protocol(node, tmp_path):
    team = acl_user(node, "team", "~team:* +@all")
    careful = acl_user(node, "careful", "~* +@all -@dangerous -del")
    node.gyre("user", "grant", "team", "read,write,list:*", admin=True)
    assert careful("MSET", "team:1", "a", "other:1", "b") == "OK"
    expect_permissions(team, "GYRE.GET redis team:1|GYRE.GET carts any", "GYRE.GET redis other:1|GYRE.PUT redis other:1 v|FLUSHDB|FLUSHALL")
    expect_permissions(team, "", "GYRE.DEL redis other:1 context")
    for user, method, path, status in [
        ("team", "GET", "/buckets/redis/keys/team:1", 200),
        ("team", "PUT", "/buckets/redis/keys/team:2", 204),
        ("team", "PUT", "/buckets/carts/keys/other:1", 204),
        ("team", "GET", "/buckets/redis/keys/other:1", 403),
        ("team", "PUT", "/riak/redis:1/other:1", 403),
        ("team", "DELETE", "/buckets/redis/keys/other:1", 403),
        ("team", "GET", "/v1/explain/redis/other:1", 403),
        ("team", "POST", "/buckets/redis/keys", 403),
        ("careful", "DELETE", "/buckets/redis/keys/other:1", 403),
    ]:
        assert node.http(method, path, None if method == "GET" else "v", user=user).status == status, (user, method, path)
    for path in ("/buckets/redis/keys?keys=true", "/riak/redis?keys=true"):
        assert sorted(node.http("GET", path, user="team").json()["keys"]) == ["team:1", "team:2"]
    assert sorted(node.gyre("keys", "--bucket=redis", user="team").output.split()) == ["team:1", "team:2"]
    assert node.gyre("get", "--bucket=redis", "team:1", user="team").output.strip() == "a"
    for user, command in [
        ("team", "get --bucket=redis other:1"),
        ("team", "put --bucket=redis other:1 v"),
        ("team", "delete --bucket=redis other:1"),
        ("team", "explain --bucket=redis other:1"),
        ("team", "bucket clear redis"),
        ("team", f"backup {tmp_path}/refused"),
        ("careful", "bucket clear redis"),
        ("careful", "delete --bucket=redis other:1"),
    ]:
        result = node.gyre(*command.split(), user=user, code=None)
        assert result.code != 0 and "has no permissions" in result.output, (user, command)
    assert careful("GET", "other:1") == "b"


def test_the_logs_record_users_and_their_actions(node, tmp_path):
    node.add_user("logged", "read:carts")
    ops = node.client("ops")
    assert ops("ACL", "SETUSER", "logged", "off", "~a*") == "OK"
    changes = [line.get("change") for line in audit_records(node, subject="logged")]
    assert changes == ["grant read:carts; add secret", "rules ~a*; disable"], changes
    ops("MGET", "first", "second")
    assert audit_records(node, operation="mget", key="second") and audit_records(node, operation="mget", key="first")
    assert is_error(node.client()("AUTH", "swapped-secret", "ops"), "WRONGPASS")
    assert node.http("GET", "/stats", secret="ops", user="swapped-secret").status == 401
    assert is_error(node.client()("AUTH", "ops", "wrong"), "WRONGPASS") and audit_records(node, user="ops", result="wrong")
    node.gyre("backup", f"{tmp_path}/backup", user="ops")
    assert audit_records(node, operation="backup", user="ops", result="ok")
    assert ops("FLUSHALL") == "OK"
    lines = audit_records(node)
    assert "swapped" not in f"{lines} {ops('ACL', 'LOG')}"
    addresses = {line["address"] for line in lines if line.get("listener") in ("resp", "http", "gyre")}
    assert addresses and all(re.fullmatch(r"127\.0\.0\.1:\d+", address) for address in addresses), addresses
    until(lambda: any("requested FLUSHALL" in line and "ops" in line for line in node.log().splitlines()), "the flush is logged")


def test_only_the_owner_can_read_the_data(node):
    def readable(*paths):
        return [path.name for path in paths if path.stat().st_mode & 0o077]

    assert readable(node.data, *node.data.rglob("*")) == []
    node.stop()
    stores = [node.data / name for name in ("store", "store.put-back-1", "damaged-1")]
    for directory in [node.data, node.data / "other", *stores]:
        directory.mkdir(exist_ok=True)
        directory.chmod(0o755)
    node.start()
    assert readable(node.data, node.data / "other", *stores) == [node.data.name, "other"]


def test_stored_scripts_are_shared_and_cannot_be_replaced(node):
    team = acl_user(node, "scripter", "~* +@all")
    digest = node.client("ops")("SCRIPT", "LOAD", "return 'kept'")
    assert node.gyre("bucket", "clear", "redis:scripts", user="scripter", code=None).code != 0
    assert node.gyre("put", "--bucket=redis:scripts", digest, "return 1", user="scripter", code=None).code != 0
    assert node.http("DELETE", f"/buckets/redis:scripts/keys/{digest}", user="scripter").status == 403
    assert is_error(team("GYRE.PUT", "redis:scripts", digest, "return 1"), "NOPERM")
    response = node.http("GET", f"/buckets/redis:scripts/keys/{digest}", user="scripter")
    assert (response.status, response.text) == (200, "return 'kept'")
    assert team("EVALSHA", team("SCRIPT", "LOAD", "return 'own'"), 0) == "own"


def test_monitor_needs_access_to_all_keys_and_channels(node):
    node.add_user("blind", "admin:*")
    node.add_user("watcher", "read,admin:*")
    for client in node.client("blind"), acl_user(node, "plain", "~* +@all"):
        expect_permissions(client, "", "MONITOR")
    for rule in "~app:*", "&app:*":
        acl_user(node, "watcher", f"allkeys allchannels {'resetkeys' if rule[0] == '~' else 'resetchannels'} {rule}")
        expect_permissions(node.client("watcher"), "", "MONITOR")
    watcher = acl_user(node, "watcher", "allchannels")
    assert watcher("MONITOR") == "OK"
    audit_records(node, operation="monitor", user="watcher", result="ok")
    ops = node.client("ops")
    assert watcher.reply().endswith('] "AUTH" "(redacted)" "(redacted)"')
    node.gyre("user", "revoke", "watcher", "admin:*", admin=True)
    ops("GET", "k")
    assert watcher.file.read() == b""


def test_changing_functions_needs_write_access_to_all_keys(node):
    code = """#!lua name=shared
        redis.register_function('put', function(_, words) return redis.call('set', words[1], 1) end)
        redis.register_function('may', function(_, words) return redis.acl_check_cmd('get', words[1]) end)"""
    author = acl_user(node, "author", "~* +@all")
    tenant = acl_user(node, "tenant", "~lib* +@all")
    assert author("FUNCTION", "LOAD", code) == "shared"
    changes = "FUNCTION LOAD x|FUNCTION DELETE shared|FUNCTION FLUSH|FUNCTION RESTORE x|GYRE.PUT redis:functions libraries x"
    expect_permissions(tenant, "FUNCTION LIST|FCALL put 0 lib1", f"FCALL put 0 other|FCALL put 1 other lib1|{changes}")
    expect_permissions(acl_user(node, "looker", "~* +@all -@write"), "FUNCTION LIST", changes)
    assert [tenant("FCALL", "may", 0, key) for key in ("lib1", "other")] == [1, None]
    assert node.gyre("bucket", "clear", "redis:functions", user="author", code=None).code != 0


def test_files_need_grants_on_their_bucket(node, tmp_path):
    node.add_user("loader", "read,write:sheet")
    node.add_user("saver", "read,list:sheet")
    node.gyre("put", "--bucket=sheet", "k", "v", admin=True)
    words = f"{tmp_path}/sheet.csv", "--bucket=sheet"
    assert [node.gyre("export", *words, user=user, code=None).code for user in ("loader", "saver")] == [64, 0]
    node.gyre("delete", "--bucket=sheet", "k", admin=True)
    assert [node.gyre("import", *words, user=user, code=None).code for user in ("saver", "loader")] == [64, 0]


def test_an_import_names_the_keys_that_it_may_not_use_and_copies_the_rest(node, tmp_path):
    ops = node.client("ops")
    path = f"{tmp_path}/rules.rdb"
    keys = [*(f"mine:{n}" for n in range(20)), "hidden", "readable"]
    acl_user(node, "mover", "~mine:* %R~readable +@all")
    assert ops.pipeline([["SELECT", 9], *(["SET", key, 1] for key in keys)]) == ["OK"] * 23
    node.gyre("export", path, "--database=9", user="ops")
    assert ops("FLUSHDB") == "OK"
    text = node.gyre("import", path, user="mover", code=64).output
    assert all(f"failed: '{key}' in database 9 (denied" in text for key in keys[20:]), text
    assert sorted(ops("KEYS", "*")) == sorted(keys[:20])


def test_a_login_counts_while_logins_are_optional(cluster):
    # Without an audit log, a node checks nothing of anonymous clients.
    (node,) = cluster(1, partitions=8)
    anybody = node.client()
    assert anybody("ACL", "SETUSER", "reader", "on", f">{SECRET}", "~app:*", "+@read", "+eval_ro", "+multi", "+exec") == "OK"
    assert anybody("MSET", "app:1", "a", "other", "b") == "OK"
    reader = node.client("reader")
    expect_permissions(
        reader, "GET app:1", "SET app:1 x|GET other|FLUSHALL|ACL SETUSER reader +@all|GYRE.PUT carts k v|GYRE.DEL redis app:1 c"
    )
    assert reader("KEYS", "*") == ["app:1"]
    assert is_error(reader("EVAL_RO", "return redis.call('GET', 'other')", 0), "NOPERM")
    assert is_error(reader.multi(["SET", "app:1", "x"]), "EXECABORT")
    for method, key, status in ("GET", "app:1", 200), ("GET", "other", 403), ("PUT", "app:1", 403), ("DELETE", "app:1", 403):
        assert node.http(method, f"/buckets/redis/keys/{key}", user="reader").status == status, (method, key)
    assert node.http("GET", "/buckets/redis/keys?keys=true", user="reader").json()["keys"] == ["app:1"]
    assert node.http("GET", "/buckets/redis/keys/other", secret="wrong", user="reader").status == 401
    response = node.http("GET", "/buckets/redis/keys/other", user="no-user")
    assert (response.status, response.text) == (200, "b")
    assert node.gyre("keys", "--bucket=redis", user="reader").output.split() == ["app:1"]
    for command in "put --bucket=redis app:1 x", "get --bucket=redis other", "user remove reader":
        node.gyre(*command.split(), user="reader", code=64)
    assert anybody("MGET", "app:1", "other") == ["a", "b"]

    node.gyre("auth", "audit", admin=True)
    assert reader("SET", "app:1", "x") == "OK"
    assert node.http("PUT", "/buckets/redis/keys/app:1", "y", user="reader").status == 204
    node.gyre("put", "--bucket=redis", "app:1", "z", user="reader")
    node.gyre("auth", "off", admin=True)
    expect_permissions(reader, "GET app:1", "SET app:1 x")
    for logout in ["RESET"], ["AUTH", "default", "anything"]:
        assert node.client("reader").pipeline([logout, ["SET", "other", "c"]])[1] == "OK"


def test_the_keys_of_the_feed_are_in_the_audit_log(node, cluster):
    acl_user(node, "follower", "~fed:* +@read")
    node.gyre("user", "grant", "follower", "list:*", admin=True)
    ops = node.client("ops")
    with contextlib.closing(http.client.HTTPConnection(node.host, node.ports["http"], timeout=60)) as web:
        web.request("GET", "/v1/changes", headers={"Authorization": "Basic " + base64.b64encode(f"follower:{SECRET}".encode()).decode()})
        events = web.getresponse()
        words = "watch", "--bucket=redis", f"--node={node.address}", "--user=follower", "--timeout=20s"
        watch = cluster.spawn(node.binary, *words, env={"GYRE_SECRET": SECRET}, ready="^token")
        assert events.readline()
        assert ops.pipeline([["SET", "unfed", "v"], ["SET", "fed:1", "v"]]) == ["OK", "OK"]
        assert any(b"fed:1" in line for line in events)
        until(lambda: "fed:1" in watch.log(), "gyre watch prints the key")
        for listener in "http", "gyre":
            audit_records(node, operation="watch", user="follower", listener=listener, category="read", bucket="redis", key="fed:1")
        assert not [line for line in audit_records(node, user="follower") if line.get("key") == "unfed"]
        watch.kill()
        node.gyre("user", "revoke", "follower", "list:*", admin=True)
        audit_records(node, operation="watch", user="follower", listener="http", result="denied")


def test_long_lists_stay_with_their_users(node, tmp_path):
    app = acl_user(node, "app", "~app:* +@all")
    ops = node.client("ops")
    node.gyre("user", "grant", "app", "read,write,list:*", admin=True)

    def fill(client, key):
        assert [client("RPUSH", key, *[f"{key} " * ((1 << 20) // 6)] * 7) for _ in range(5)][-1] == 35

    fill(ops, "other")
    foreign = node.gyre("keys", "--bucket=gyre:list-segments", admin=True).output.split()
    fill(app, "app:q")
    # The shortest name is that of the registry, which has the names of the lists.
    for key in min(foreign, key=len), max(foreign, key=len):
        expect_permissions(app, "", f"GYRE.GET gyre:list-segments {key}|GYRE.PUT gyre:list-segments {key} x")
        for method in "GET", "PUT", "DELETE":
            assert node.http(method, f"/buckets/gyre:list-segments/keys/{key}", user="app").status == 403, (method, key)
        for command in "get", "collection", "explain", "delete":
            result = node.gyre(command, "--bucket=gyre:list-segments", key, user="app", code=None)
            assert result.code != 0 and "has no permissions" in result.output, (command, key)
    assert "has no permissions" in node.gyre("bucket", "clear", "gyre:list-segments", user="app", code=None).output
    assert node.gyre("keys", "--bucket=gyre:list-segments", user="app").output.split() == []

    assert app("LINDEX", "app:q", 17).startswith("app:q")
    node.gyre("export", f"{tmp_path}/own.rdb", "--no-functions", user="app")
    with open(f"{tmp_path}/own.rdb", "rb") as file:
        exported = file.read()
    assert exported.count(b"app:q " * ((1 << 20) // 6)) == 35 and b"other" not in exported
    assert app("LPOP", "app:q").startswith("app:q")
    assert node.http("DELETE", "/buckets/redis/keys/app:q", user="app").status == 204
    assert ops("LINDEX", "other", 17).startswith("other")


def test_no_client_publishes_sentinel_events(node):
    ops = node.client("ops")
    assert is_error(ops("PUBLISH", "+reboot", "master gyre 127.0.0.1 1"), "ERR clients cannot publish")
    assert "clients cannot publish" in ops("EVAL", "return redis.call('PUBLISH', '+sdown', 'x')", 0)
    assert "clients cannot publish" in str(ops.multi(["PUBLISH", "+slave", "x"]))


def test_a_slow_login_does_not_count_toward_the_timeout_of_the_command(node):
    """Hashing a password on a busy machine can take longer than the client allows for connecting or for a health probe."""

    class SlowLogin(socketserver.BaseRequestHandler):
        """Forwards a connection to the node, and delays the second request, which is the login."""

        def handle(self):
            with contextlib.suppress(OSError), socket.create_connection((node.host, node.ports["listen"])) as upstream:
                requests = 0
                while True:
                    source = select.select([self.request, upstream], [], [])[0][0]
                    if not (data := source.recv(65_536)):
                        return
                    if source is upstream:
                        self.request.sendall(data)
                        continue
                    requests += 1
                    if requests == 2:
                        time.sleep(2.5)
                    upstream.sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), SlowLogin) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            words = "put", "k", "v", f"--node=127.0.0.1:{proxy.server_address[1]}", "--user=ops"
            gyre(*words, "--timeout=2s", env={"GYRE_SECRET": SECRET})
            assert "secret" in gyre(*words, "--timeout=2s", env={"GYRE_SECRET": "wrong"}, code=None).output
        finally:
            proxy.shutdown()
    assert node.gyre("get", "k", user="ops").stdout.strip() == "v"
