"""What users may do and hear, over the Redis protocol, HTTP and the command line, and what the logs say of it.

python3 access.py GYRE [TEST...]
"""

import base64
import contextlib
import hashlib
import http.client
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import traceback

from nodes import Client, Error, is_error, settle, until

GYRE = os.path.abspath(sys.argv[1])
# It looks like a generated one, and so is cheap to check.
SECRET = "gyre_" + "5e" * 32


class Node:
    """A node with the user `ops`, who may do everything, and with access on."""

    def __init__(self, home, name, *flags, audited=True):
        self.home, self.data, self.audit_path = home, f"{home}/{name}", f"{home}/{name}.audit"
        places = [f"--{kind}=127.0.0.1:0" for kind in ("listen", "resp", "http")]
        audit = [f"--audit={self.audit_path}", "--audit-bucket=redis", "--audit-keys=on"] if audited else []
        with open(f"{self.data}.log", "w") as log:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig=KILL", GYRE, "serve", f"--name={name}", f"--data={self.data}", "--partitions=8", "--replicas=1"]
                + [*places, *audit, *flags],
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )
        self.ports = {kind: int(port) for kind, port in re.findall(r"(\w+)=127.0.0.1:(\d+)", self.process.stdout.readline())}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate()

    def gyre(self, *words, user=None):
        """The exit code and the output of a command, as the owner unless a user is named."""
        login = [f"--node=127.0.0.1:{self.ports['listen']}", f"--user={user}"] if user else [f"--node={self.data}/admin.sock"]
        return gyre(*words, *login, secret=user and SECRET)

    def add(self, name, *grants):
        code, text = self.gyre("user", "add", name, "--password-file=-", *[f"--grant={grant}" for grant in grants])
        assert code == 0, text

    def lock(self):
        self.add("ops", "read,write,list,admin:*")
        assert self.gyre("auth", "on")[0] == 0

    def login(self, user, secret=SECRET):
        client = Client(self.ports["resp"])
        assert (reply := client("AUTH", user, secret)) == "OK", reply
        return client

    def user(self, name, line):
        """A client of the user that a line of rules makes."""
        assert (reply := self.login("ops")("ACL", "SETUSER", name, "on", f">{SECRET}", *line.split())) == "OK", (line, reply)
        return self.login(name)

    def http(self, user, method, path, body=None, secret=SECRET):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.ports["http"], timeout=30)) as connection:
            connection.request(method, path, body, {"Authorization": "Basic " + base64.b64encode(f"{user}:{secret}".encode()).decode()})
            answer = connection.getresponse()
            return answer.status, answer.read().decode()

    def grants(self, name):
        return json.loads(self.gyre("user", "show", name, "--json")[1])["grants"]

    def audit(self, **fields):
        """The lines of the audit log with these fields, once there is one."""

        def found():
            with open(self.audit_path) as file:
                return [line for text in file if text.endswith("\n") and fields.items() <= (line := json.loads(text)).items()]

        until(found, f"the audit log has {fields}", 5)
        return found()


def gyre(*words, secret=None):
    environment = {**os.environ, "GYRE_SECRET": secret} if secret else None
    said = subprocess.run([GYRE, *words], input=SECRET, env=environment, check=False, capture_output=True, text=True, timeout=60)
    return said.returncode, said.stdout + said.stderr


def verdicts(client, allowed, refused):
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


def messages_and_scripts_need_a_grant(node):
    node.add("nobody", "read,write:carts")
    node.add("reader", "read:redis:3")
    of_all = "SCRIPT FLUSH|SLOWLOG RESET|PUBLISH __keyevent@3__:expired k|PUBLISH __keyspace@3__:k del"
    of_grants = "PUBLISH news x|PUBSUB CHANNELS|SCRIPT LOAD return|CONFIG SET notify-keyspace-events gxKE|PSUBSCRIBE *"
    verdicts(node.login("nobody"), "PING|SLOWLOG LEN", f"{of_all}|{of_grants}|SUBSCRIBE news")
    verdicts(node.login("reader"), of_grants, "")
    verdicts(node.login("reader"), "", f"{of_all}|SUBSCRIBE __keyevent@0__:del")
    verdicts(node.login("reader"), "SUBSCRIBE __keyevent@3__:del", "")
    verdicts(node.login("ops"), "SCRIPT FLUSH|SLOWLOG RESET", "PUBLISH __keyevent@0__:expired k")


def subscribers_hear_of_their_own_keys_only(node):
    node.add("writer", "write:redis")
    node.add("second", "list:redis:1")
    ops, team = node.login("ops"), node.user("hearer", "~mine:* +@read")
    subscribers = [team, node.login("writer"), node.login("second")]
    for subscriber in subscribers:
        subscriber.send([["PSUBSCRIBE", "__key*", "end"]])
        assert [subscriber.reply()[2], subscriber.reply()[2]] == [1, 2]
    for key in ("mine:1", "session:TOKEN"):
        assert ops.pipeline([["SET", key, 1], ["DEL", key]]) == ["OK", 1]
    mine = [("__keyspace@0__:mine:1", "del"), ("__keyevent@0__:del", "mine:1")]
    assert (messages := [heard(subscriber, ops) for subscriber in subscribers]) == [mine, [], []], messages


def a_rule_changes_only_what_it_names(node):
    node.add("shop", "read,write:redis", "read:carts")
    ops = node.login("ops")
    for line, grants in [
        ("on", ["read:carts", "read,write:redis"]),
        ("-@write", ["read:carts", "read:redis"]),
        ("+@write -@dangerous &news", ["read:carts", "read,write:redis"]),
        ("reset on ~* +@all", ["read:carts", "read,write,list:redis"]),
    ]:
        assert ops("ACL", "SETUSER", "shop", *line.split()) == "OK", line
        assert node.grants("shop") == grants, (line, node.grants("shop"))
    more = node.user("more", "~* +@read")
    assert ops("ACL", "SETUSER", "more", "+set") == "OK"
    verdicts(more, "GET k|SET k 1|PING", "DEL k|INCR k")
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
]


def lines_as_people_write_them_hold(node):
    ops = node.login("ops")
    for number, (line, allowed, refused) in enumerate(LINES):
        verdicts(node.user(f"line{number}", line), allowed, refused)
        # What is shown makes the same user again.
        shown = next(text for text in ops("ACL", "LIST") if text.startswith(f"user line{number} "))
        verdicts(node.user(f"again{number}", shown.split(" ", 2)[2]), allowed, refused)
    assert ops("ACL", "GETUSER", "line3")[4:10] == ["commands", "-@all +get", "keys", "~cached:*", "channels", "&*"]
    assert ops("ACL", "DRYRUN", "line3", "GET", "cached:1") == "OK" != ops("ACL", "DRYRUN", "line3", "GET", "other")
    assert ops("ACL", "SETUSER", "hashed", "on", "#" + hashlib.sha256(b"pass word").hexdigest()) == "OK"
    node.login("hashed", "pass word")
    for line in ["nopass", "-flushal", "+@nothing", "+get|x", "#12", "~* ~a", "(~a +get)", "~" + "a" * 257]:
        assert is_error(ops("ACL", "SETUSER", "wrong", *line.split()), "ERR"), line
    assert ops("ACL", "GETUSER", "wrong") is None


def rules_hold_over_every_protocol(node):
    team, careful = node.user("team", "~team:* +@all"), node.user("careful", "~* +@all -@dangerous -del")
    assert node.gyre("user", "grant", "team", "read,write,list:*")[0] == 0
    assert careful("MSET", "team:1", "a", "other:1", "b") == "OK"
    verdicts(team, "GYRE.GET redis team:1|GYRE.GET carts any", "GYRE.GET redis other:1|GYRE.PUT redis other:1 v|FLUSHDB|FLUSHALL")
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
        assert (answer := node.http(user, method, path, None if method == "GET" else "v"))[0] == status, (user, method, path, answer)
    for path in ("/buckets/redis/keys?keys=true", "/riak/redis?keys=true"):
        assert sorted(json.loads(node.http("team", "GET", path)[1])["keys"]) == ["team:1", "team:2"]
    assert sorted(node.gyre("keys", "--bucket=redis", user="team")[1].split()) == ["team:1", "team:2"]
    assert node.gyre("get", "--bucket=redis", "team:1", user="team")[1].strip() == "a"
    for user, command in [
        ("team", "get --bucket=redis other:1"),
        ("team", "put --bucket=redis other:1 v"),
        ("team", "delete --bucket=redis other:1"),
        ("team", "explain --bucket=redis other:1"),
        ("team", "bucket clear redis"),
        ("team", f"backup {node.home}/refused"),
        ("careful", "bucket clear redis"),
        ("careful", "delete --bucket=redis other:1"),
    ]:
        code, text = node.gyre(*command.split(), user=user)
        assert code != 0 and "has no permissions" in text, (user, command, text)
    assert careful("GET", "other:1") == "b"


def the_logs_say_who_did_what(node):
    node.add("logged", "read:carts")
    ops = node.login("ops")
    assert ops("ACL", "SETUSER", "logged", "off", "~a*") == "OK"
    changes = [line.get("change") for line in node.audit(subject="logged")]
    assert changes == ["grant read:carts; add secret", "rules ~a*; disable"], changes
    ops("MGET", "first", "second")
    assert node.audit(operation="mget", key="second") and node.audit(operation="mget", key="first")
    assert is_error(Client(node.ports["resp"])("AUTH", "swapped-secret", "ops"), "WRONGPASS")
    assert node.http("swapped-secret", "GET", "/stats", secret="ops")[0] == 401
    assert is_error(Client(node.ports["resp"])("AUTH", "ops", "wrong"), "WRONGPASS") and node.audit(user="ops", result="wrong")
    assert (said := node.gyre("backup", f"{node.home}/backup", user="ops"))[0] == 0, said
    assert node.audit(operation="backup", user="ops", result="ok")
    assert ops("FLUSHALL") == "OK"
    lines = node.audit()
    assert "swapped" not in f"{lines} {ops('ACL', 'LOG')}"
    addresses = {line["address"] for line in lines if line.get("listener") in ("resp", "http", "gyre")}
    assert addresses and all(re.fullmatch(r"127\.0\.0\.1:\d+", address) for address in addresses), addresses
    with open(f"{node.data}.log") as log:
        assert any("flushall" in line and "ops" in line for line in log)


def the_data_directory_is_its_owners(node):
    assert os.stat(node.data).st_mode & 0o777 == 0o700


class Encrypted:
    """Two connections with one certificate, for Redis and for HTTP."""

    def __init__(self, node, certs, name):
        context = ssl.create_default_context(cafile=f"{certs}/ca.pem")
        context.load_cert_chain(f"{certs}/{name}.pem", f"{certs}/{name}-key.pem")
        self.redis = Client(node.ports["resp"])
        self.redis.file.close()
        self.redis.socket = context.wrap_socket(self.redis.socket, server_hostname="localhost")
        self.redis.file = self.redis.socket.makefile("rb")
        self.http = http.client.HTTPSConnection("localhost", node.ports["http"], context=context, timeout=30)
        self.http.sock = context.wrap_socket(socket.create_connection(("127.0.0.1", node.ports["http"]), 30), server_hostname="localhost")
        self.http.auto_open = False

    def works(self):
        """Whether each of the two is let in."""
        redis = web = False
        with contextlib.suppress(OSError):
            redis = self.redis("ACL", "USERS") == ["ops"]
        with contextlib.suppress(OSError, http.client.HTTPException):
            self.http.request("GET", "/stats")
            (answer := self.http.getresponse()).read()
            web = answer.status == 200
        return redis, web


@contextlib.contextmanager
def encrypting(home, *names):
    """Nodes of one cluster that require TLS, and the directory of the certificates."""
    os.mkdir(home)
    certs = f"{home}/certs"
    for words in (["init"], *[["node", name] for name in names], ["user", "ops"]):
        assert gyre("certs", *words, f"--dir={certs}")[0] == 0
    with contextlib.ExitStack() as stack:
        nodes = []
        for name in names:
            files = [f"--tls-cert={certs}/{name}.pem", f"--tls-key={certs}/{name}-key.pem", f"--tls-ca={certs}/ca.pem"]
            seeds = [f"--seed=127.0.0.1:{first.ports['listen']}" for first in nodes[:1]]
            nodes.append(stack.enter_context(Node(home, name, *files, *seeds)))
        os.environ["GYRE_TLS_CA"] = f"{certs}/ca.pem"
        stack.callback(os.environ.pop, "GYRE_TLS_CA")
        settle(GYRE, nodes)
        nodes[0].lock()
        yield nodes, certs


def a_dropped_ca_takes_its_connections_along(other):
    with encrypting(f"{other.home}/ca", "n1", "n2") as ((node, _), certs):

        def change(*commands):
            with open(f"{node.data}.log") as log:
                log.read()
                for words in commands:
                    assert gyre("certs", *words.split(), f"--dir={certs}")[0] == 0
                node.process.send_signal(signal.SIGHUP)
                until(lambda: "certificate renewed" in log.read(), "the files are read")

        old = Encrypted(node, certs, "ops")
        change("init --renew", "node n1", "user ops")
        new = Encrypted(node, certs, "ops")
        assert old.works() == new.works() == (True, True)
        change("init --drop-old")
        until(lambda: old.works() == (False, False), "the connections of the old CA end", 5)
        assert new.works() == (True, True)
        # The other node has kept its certificate.
        with open(f"{node.data}.log") as log:
            ended = [line for line in log if "trusted no more" in line]
        assert len(ended) >= 3 and any("peer" in line for line in ended), ended


def the_certificate_of_a_removed_node_is_no_login(other):
    with encrypting(f"{other.home}/removed", "n1", "n2") as ((node, second), certs):
        before = Encrypted(node, certs, "n2")
        assert before.works() == (True, True)
        second.process.kill()
        assert (said := node.gyre("remove", "n2", "--force"))[0] == 0, said
        until(lambda: before.works() == (False, False), "the connections of the removed node lose their rights", 5)
        assert Encrypted(node, certs, "n2").works() == (False, False)
        assert Encrypted(node, certs, "n1").works() == (True, True)
        files = [f"--tls-cert={certs}/n2.pem", f"--tls-key={certs}/n2-key.pem", f"--node=127.0.0.1:{node.ports['listen']}"]
        assert "was removed" in gyre("user", "list", *files)[1]
        assert node.audit(operation="remove", subject="n2")


def tls_has_no_cbc(other):
    with encrypting(f"{other.home}/ciphers", "n1") as ((node,), certs):

        def shakes_hands(ciphers):
            context = ssl.create_default_context(cafile=f"{certs}/ca.pem")
            context.maximum_version = ssl.TLSVersion.TLSv1_2
            context.set_ciphers(ciphers)
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", node.ports["resp"]), 30) as plain:
                context.wrap_socket(plain, server_hostname="localhost").close()
                return True
            return False

        assert [shakes_hands(ciphers) for ciphers in ("ECDHE+AESGCM", "ECDHE+CHACHA20", "AES:!AESGCM:!AESCCM")] == [True, True, False]


def stored_scripts_are_everybodys(node):
    team = node.user("scripter", "~* +@all")
    digest = node.login("ops")("SCRIPT", "LOAD", "return 'kept'")
    assert node.gyre("bucket", "clear", "redis:scripts", user="scripter")[0] != 0
    assert node.gyre("put", "--bucket=redis:scripts", digest, "return 1", user="scripter")[0] != 0
    assert node.http("scripter", "DELETE", f"/buckets/redis:scripts/keys/{digest}")[0] == 403
    assert is_error(team("GYRE.PUT", "redis:scripts", digest, "return 1"), "NOPERM")
    assert node.http("scripter", "GET", f"/buckets/redis:scripts/keys/{digest}") == (200, "return 'kept'")
    assert team("EVALSHA", team("SCRIPT", "LOAD", "return 'own'"), 0) == "own"


def a_monitor_may_see_everything(node):
    node.add("blind", "admin:*")
    node.add("watcher", "read,admin:*")
    for client in node.login("blind"), node.user("plain", "~* +@all"):
        verdicts(client, "", "MONITOR")
    for rule in "~app:*", "&app:*":
        node.user("watcher", f"allkeys allchannels {'resetkeys' if rule[0] == '~' else 'resetchannels'} {rule}")
        verdicts(node.login("watcher"), "", "MONITOR")
    watcher = node.user("watcher", "allchannels")
    assert watcher("MONITOR") == "OK"
    node.audit(operation="monitor", user="watcher", result="ok")
    ops = node.login("ops")
    assert watcher.reply().endswith('] "AUTH" "(redacted)" "(redacted)"')
    assert node.gyre("user", "revoke", "watcher", "admin:*")[0] == 0
    ops("GET", "k")
    assert watcher.file.read() == b""


def only_who_may_change_all_keys_changes_functions(node):
    code = """#!lua name=shared
        redis.register_function('put', function(_, words) return redis.call('set', words[1], 1) end)
        redis.register_function('may', function(_, words) return redis.acl_check_cmd('get', words[1]) end)"""
    author, tenant = node.user("author", "~* +@all"), node.user("tenant", "~lib* +@all")
    assert author("FUNCTION", "LOAD", code) == "shared"
    changes = "FUNCTION LOAD x|FUNCTION DELETE shared|FUNCTION FLUSH|FUNCTION RESTORE x|GYRE.PUT redis:functions libraries x"
    verdicts(tenant, "FUNCTION LIST|FCALL put 0 lib1", f"FCALL put 0 other|FCALL put 1 other lib1|{changes}")
    verdicts(node.user("looker", "~* +@all -@write"), "FUNCTION LIST", changes)
    assert [tenant("FCALL", "may", 0, key) for key in ("lib1", "other")] == [1, None]
    assert node.gyre("bucket", "clear", "redis:functions", user="author")[0] != 0


def files_need_grants_on_their_bucket(node):
    node.add("loader", "read,write:sheet")
    node.add("saver", "read,list:sheet")
    assert node.gyre("put", "--bucket=sheet", "k", "v")[0] == 0
    words = f"{node.home}/sheet.csv", "--bucket=sheet"
    assert [node.gyre("export", *words, user=user)[0] for user in ("loader", "saver")] == [64, 0]
    assert node.gyre("delete", "--bucket=sheet", "k")[0] == 0
    assert [node.gyre("import", *words, user=user)[0] for user in ("saver", "loader")] == [64, 0]


def an_import_names_the_keys_that_it_may_not_use_and_copies_the_rest(node):
    ops, path = node.login("ops"), f"{node.home}/rules.rdb"
    keys = [*(f"mine:{n}" for n in range(20)), "hidden", "readable"]
    node.user("mover", "~mine:* %R~readable +@all")
    assert ops.pipeline([["SELECT", 9], *(["SET", key, 1] for key in keys)]) == ["OK"] * 23
    assert node.gyre("export", path, "--database=9", user="ops")[0] == 0
    assert ops("FLUSHDB") == "OK"
    code, text = node.gyre("import", path, user="mover")
    assert code == 64 and all(f"failed: '{key}' in database 9 (denied" in text for key in keys[20:]), text
    assert sorted(ops("KEYS", "*")) == sorted(keys[:20])


def a_login_counts_while_logins_are_optional(other):
    # Without an audit log, a node checks nothing of anonymous clients.
    with Node(other.home, "optional", audited=False) as node:
        settle(GYRE, [node])
        anybody = Client(node.ports["resp"])
        assert anybody("ACL", "SETUSER", "reader", "on", f">{SECRET}", "~app:*", "+@read", "+eval_ro", "+multi", "+exec") == "OK"
        assert anybody("MSET", "app:1", "a", "other", "b") == "OK"
        reader = node.login("reader")
        verdicts(reader, "GET app:1", "SET app:1 x|GET other|FLUSHALL|ACL SETUSER reader +@all|GYRE.PUT carts k v")
        assert reader("KEYS", "*") == ["app:1"]
        assert is_error(reader("EVAL_RO", "return redis.call('GET', 'other')", 0), "NOPERM")
        assert is_error(reader.multi(["SET", "app:1", "x"]), "EXECABORT")
        for method, key, status in ("GET", "app:1", 200), ("GET", "other", 403), ("PUT", "app:1", 403), ("DELETE", "app:1", 403):
            assert node.http("reader", method, f"/buckets/redis/keys/{key}")[0] == status, (method, key)
        assert json.loads(node.http("reader", "GET", "/buckets/redis/keys?keys=true")[1])["keys"] == ["app:1"]
        assert node.http("reader", "GET", "/buckets/redis/keys/other", secret="wrong")[0] == 401
        assert node.http("no-user", "GET", "/buckets/redis/keys/other") == (200, "b")
        assert node.gyre("keys", "--bucket=redis", user="reader")[1].split() == ["app:1"]
        for command in "put --bucket=redis app:1 x", "get --bucket=redis other", "user remove reader":
            assert node.gyre(*command.split(), user="reader")[0] == 64, command
        assert anybody("MGET", "app:1", "other") == ["a", "b"]

        assert node.gyre("auth", "audit")[0] == 0
        assert reader("SET", "app:1", "x") == "OK"
        assert node.http("reader", "PUT", "/buckets/redis/keys/app:1", "y")[0] == 204
        assert node.gyre("put", "--bucket=redis", "app:1", "z", user="reader")[0] == 0
        assert node.gyre("auth", "off")[0] == 0
        verdicts(reader, "GET app:1", "SET app:1 x")
        for logout in ["RESET"], ["AUTH", "default", "anything"]:
            assert node.login("reader").pipeline([logout, ["SET", "other", "c"]])[1] == "OK"


def the_keys_of_the_feed_are_in_the_audit_log(node):
    node.user("follower", "~fed:* +@read")
    assert node.gyre("user", "grant", "follower", "list:*")[0] == 0
    ops = node.login("ops")
    with contextlib.ExitStack() as stack:
        web = stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.ports["http"], timeout=30)))
        web.request("GET", "/v1/changes", headers={"Authorization": "Basic " + base64.b64encode(f"follower:{SECRET}".encode()).decode()})
        events = web.getresponse()
        line = ["timeout", "60", GYRE, "watch", "--bucket=redis", f"--node=127.0.0.1:{node.ports['listen']}", "--user=follower"]
        watch = stack.enter_context(subprocess.Popen(line, env={**os.environ, "GYRE_SECRET": SECRET}, stdout=subprocess.PIPE))
        stack.callback(watch.terminate)
        assert events.readline() and watch.stdout.readline()
        assert ops.pipeline([["SET", "unfed", "v"], ["SET", "fed:1", "v"]]) == ["OK", "OK"]
        for stream in events, watch.stdout:
            assert any(b"fed:1" in text for text in stream)
        for listener in "http", "gyre":
            node.audit(operation="watch", user="follower", listener=listener, category="read", bucket="redis", key="fed:1")
        assert not [line for line in node.audit(user="follower") if line.get("key") == "unfed"]
        watch.terminate()
        assert node.gyre("user", "revoke", "follower", "list:*")[0] == 0
        node.audit(operation="watch", user="follower", listener="http", result="denied")


def long_lists_stay_with_their_users(other):
    with Node(other.home, "lists") as node:
        settle(GYRE, [node])
        node.lock()
        app, ops = node.user("app", "~app:* +@all"), node.login("ops")
        assert node.gyre("user", "grant", "app", "read,write,list:*")[0] == 0

        def fill(client, key):
            assert [client("RPUSH", key, *[f"{key} " * ((1 << 20) // 6)] * 7) for _ in range(5)][-1] == 35

        fill(ops, "other")
        foreign = node.gyre("keys", "--bucket=gyre:list-segments")[1].split()
        fill(app, "app:q")
        # The shortest name is that of the registry, which has the names of the lists.
        for key in min(foreign, key=len), max(foreign, key=len):
            verdicts(app, "", f"GYRE.GET gyre:list-segments {key}|GYRE.PUT gyre:list-segments {key} x")
            for method in "GET", "PUT", "DELETE":
                assert node.http("app", method, f"/buckets/gyre:list-segments/keys/{key}")[0] == 403, (method, key)
            for command in "get", "collection", "explain", "delete":
                code, text = node.gyre(command, "--bucket=gyre:list-segments", key, user="app")
                assert code != 0 and "has no permissions" in text, (command, key, text[:200])
        assert "has no permissions" in node.gyre("bucket", "clear", "gyre:list-segments", user="app")[1]
        assert node.gyre("keys", "--bucket=gyre:list-segments", user="app")[1].split() == []

        assert app("LINDEX", "app:q", 17).startswith("app:q")
        assert (said := node.gyre("export", f"{other.home}/own.rdb", user="app"))[0] == 0, said
        with open(f"{other.home}/own.rdb", "rb") as file:
            exported = file.read()
        assert exported.count(b"app:q " * ((1 << 20) // 6)) == 35 and b"other" not in exported
        assert app("LPOP", "app:q").startswith("app:q")
        assert node.http("app", "DELETE", "/buckets/redis/keys/app:q")[0] == 204
        assert ops("LINDEX", "other", 17).startswith("other")


def no_client_publishes_sentinel_events(node):
    ops = node.login("ops")
    assert is_error(ops("PUBLISH", "+reboot", "master gyre 127.0.0.1 1"), "ERR only Gyre")
    assert "only Gyre" in ops("EVAL", "return redis.call('PUBLISH', '+sdown', 'x')", 0)
    assert "only Gyre" in str(ops.multi(["PUBLISH", "+slave", "x"]))


TESTS = [
    a_login_counts_while_logins_are_optional,
    the_keys_of_the_feed_are_in_the_audit_log,
    long_lists_stay_with_their_users,
    no_client_publishes_sentinel_events,
    files_need_grants_on_their_bucket,
    an_import_names_the_keys_that_it_may_not_use_and_copies_the_rest,
    only_who_may_change_all_keys_changes_functions,
    a_monitor_may_see_everything,
    stored_scripts_are_everybodys,
    messages_and_scripts_need_a_grant,
    subscribers_hear_of_their_own_keys_only,
    a_rule_changes_only_what_it_names,
    lines_as_people_write_them_hold,
    rules_hold_over_every_protocol,
    the_logs_say_who_did_what,
    the_data_directory_is_its_owners,
    a_dropped_ca_takes_its_connections_along,
    the_certificate_of_a_removed_node_is_no_login,
    tls_has_no_cbc,
]


def main():
    tests = [test for test in TESTS if test.__name__ in sys.argv[2:]] or TESTS
    failed = 0
    with tempfile.TemporaryDirectory() as home, Node(home, "n1") as node:
        node.lock()
        for test in tests:
            try:
                test(node)
                print(f"ok: {test.__name__}")
            except (AssertionError, OSError, TypeError, ValueError):
                failed += 1
                print(f"FAILED: {test.__name__}\n{traceback.format_exc()[-600:]}")
    print(f"{len(tests) - failed} passed, {failed} failed")
    return failed > 0


sys.exit(main())
