"""Limits hold on every route: no input exhausts a node's memory or stalls its other clients.

Every command in the node's table gets the largest input that its row allows: alone, in MULTI and in a script. Other tests send many commands
that are each within the limits. A stall is measured in processor time of the node's thread, which does not grow on a busy machine.
"""

import json
import os
import re
import threading
import time
from contextlib import contextmanager, suppress
from functools import cache, partial
from pathlib import Path

import pytest
from harness import encoded, is_error, together, until

MEMORY = 256 << 20
# Three times the budget, as in docs/operating/install.md#memory, and room for the caches and the store's buffers.
PEAK_MOST = 3 * MEMORY + (128 << 20)
STALL_MOST = 3
ARGUMENTS, KEYS, SCRIPT_ARGUMENTS, MEMBERS = 65_536, 16_383, 7_000, 5_000
WORDS = {"LONG": b"1" * (8 << 20), "PATTERN": b"*" + b"a" * 4_000 + b"b*", "CHANNEL": b"a" * (64 << 10)}
FIELDS = "FIELDS COUNT [#]"
# What does not follow from a row. K is a large key of the command's type, whose member 0 is long. The words in brackets repeat as often as
# they may, COUNT times: # is each time another number and then always 0, and KEY each time another missing key and then always K.
SHAPES = {
    "set": "K LONG GET | K 1 IFEQ LONG",
    "getex": "K PERSIST", "setex psetex setrange lset": "K 1 LONG", "setbit": "K 67108863 1", "bitcount": "K 0 -1 BIT",
    "getrange substr lrange ltrim zrange zrevrange zremrangebyrank": "K 0 -1", "zrangestore": "new K 0 -1",
    "incr decr": "new", "incrby decrby incrbyfloat": "new 1", "hincrby hincrbyfloat zincrby": "K 1 1", "append": "new LONG",
    "expire pexpire expireat pexpireat": "K 4102444800 [GT]", "copy": "K new [REPLACE]", "rename renamenx rpoplpush": "K new",
    "restore restore-asking": "K 0 PAYLOAD [REPLACE] | new 0 LONG",
    "object": "ENCODING K", "memory": "USAGE K", "keys": "PATTERN", "scan": "0 COUNT 1000000 [MATCH PATTERN]",
    "sscan hscan zscan": "K 0 MATCH PATTERN | K 0 [COUNT 1]", "srandmember": "K -1000000", "hrandfield": "K -1000000 WITHVALUES",
    "zrandmember": "K -1000000 WITHSCORES", "spop lpop rpop zpopmin zpopmax": "K 1000000", "hset hmset zadd": "K [# #]",
    "hexpire hpexpire hexpireat hpexpireat": f"K 4102444800 {FIELDS}", "httl hpttl hexpiretime hpexpiretime hpersist": f"K {FIELDS}",
    "hgetex": f"K EX 100 {FIELDS}", "hgetdel": f"K {FIELDS}", "hsetex": "K EX 100 FIELDS COUNT [# #]", "move": "K 2", "lcs": "K K",
    "bitfield": "K [INCRBY i64 # 1]", "bitfield_ro": "K [GET i64 #]", "bitop": "XOR new [KEY]", "bitpos": "K 1 0 -1 BIT", "pfadd": "new [#]",
    "geoadd": "K [1 1 #]", "geodist": "K 1 LONG", "georadius georadius_ro": "K 0 0 inf km [ASC]",
    "georadiusbymember georadiusbymember_ro": "K 1 inf km [WITHCOORD]", "geosearch": "K FROMMEMBER 1 [BYBOX inf inf km]",
    "geosearchstore": "new K FROMMEMBER 1 BYRADIUS inf km", "sort": "K ALPHA BY * STORE new", "sort_ro": "K ALPHA [GET *]",
    "lpos": "K LONG [COUNT 0]", "lrem": "K 0 LONG", "linsert": "K BEFORE 1 LONG", "lmove": "K new LEFT LEFT", "smove": "K new 1",
    "blmove": "K new LEFT LEFT 1", "brpoplpush": "K new 1", "blpop brpop bzpopmin bzpopmax": "[KEY] 0.001",
    "lmpop": "COUNT [KEY] LEFT", "blmpop": "0.001 COUNT [KEY] LEFT", "zmpop": "COUNT [KEY] MIN", "bzmpop": "0.001 COUNT [KEY] MIN",
    "sintercard zintercard zunion zinter zdiff": "COUNT [KEY]", "zunionstore zinterstore zdiffstore": "new COUNT [KEY]",
    "zrank zrevrank": "K LONG", "zcount zrangebyscore zremrangebyscore": "K -inf +inf", "zrevrangebyscore": "K +inf -inf",
    "zlexcount zrangebylex zremrangebylex xrange": "K - +", "zrevrangebylex xrevrange": "K + -", "xadd": "K * [# #]", "xtrim": "K MAXLEN 0",
    "xread": "[COUNT 0] STREAMS K 0", "xreadgroup": "GROUP group c STREAMS K > | GROUP group LONG STREAMS K 0", "xack": "K group [#]",
    "xgroup": "CREATE K LONG 0 | DESTROY K group", "xclaim": "K group c 0 [#] FORCE", "xautoclaim": "K group c 0 0 COUNT 1000000",
    "xpending": "K group - + 1000000", "xinfo": "STREAM K FULL COUNT 0", "xsetid": "K 1000000",
    "eval eval_ro": "return{KEYS,ARGV} COUNT [KEY]", "evalsha evalsha_ro": "LONG COUNT [KEY]", "script": "EXISTS [#]",
    "function": "LOAD [REPLACE] LIBRARY | LIST WITHCODE | DUMP | RESTORE LONG", "fcall fcall_ro": "f1 COUNT [KEY]",
    "publish": "CHANNEL LONG", "pubsub": "NUMSUB [#] | CHANNELS PATTERN", "ping": "LONG", "select": "0", "hello": "2 [SETNAME #]",
    "spublish": "CHANNEL LONG", "sentinel": "GET-MASTER-ADDR-BY-NAME LONG", "wait": "1 1", "waitaof": "1 1 1",
    "auth": "LONG LONG", "client": "LIST ID [1]", "command": "INFO [get]", "acl": "GETUSER LONG", "slowlog": "GET -1",
    "config": "GET PATTERN", "latency": "HISTORY LONG", "module": "LIST", "flushdb flushall": "SYNC", "gyre.get": "redis K", "gyre.put": "bucket new LONG",
    "gyre.del": "bucket new CAUSAL | bucket new LONG", "gyre.query": "b@ordered LIMIT 1000 | b@ordered FROM LONG | b@ordered CURSOR LONG | b INDEX t_bin TERM LONG",
}  # fmt: skip
SHAPES = {name: shapes.split(" | ") for names, shapes in SHAPES.items() for name in names.split()}
ROUTES = ["alone", "multi", "script"]
# CI sends every command alone. These stand for the others in MULTI and in scripts: many arguments, many keys, a huge reply, a costly pattern.
ALL_ROUTES_IN_CI = {"hset", "zunionstore", "srandmember", "keys"}
# These need a transaction or cluster mode.
REFUSED = {"exec", "discard", "cluster", "asking", "readonly", "readwrite"}
TYPES = {
    "@hyperloglog": "visitors",
    "@hash": "hash",
    "@list": "list",
    "@set": "set",
    "@sortedset": "zset",
    "@stream": "stream",
    "@keyspace": "hash",
    "@geo": "zset",
}


def seconds(task):
    """The processor time of a process or a thread, by its directory in /proc."""
    return sum(map(int, (task / "stat").read_text().rpartition(")")[2].split()[11:13])) / os.sysconf("SC_CLK_TCK")


class Observer:
    """Another client of the node, which pings all the time."""

    def __init__(self, node):
        self.node = node
        self.client = node.client()
        self.lock = threading.Lock()
        tasks = Path(f"/proc/{node.pid}/task").iterdir()
        (self.thread,) = (task for task in tasks if (task / "comm").read_text().startswith("gyre-node"))
        self.stall = 0
        threading.Thread(target=self.run, daemon=True).start()

    def peak(self):
        return self.node.memory_bytes("VmHWM")

    def ping(self):
        with self.lock:
            before = seconds(self.thread)
            assert self.client("PING") == "PONG"
            self.stall = max(self.stall, seconds(self.thread) - before)

    def run(self):
        # A node that has ended fails the ping at the end of the case.
        with suppress(OSError, ValueError):
            while True:
                self.ping()
                time.sleep(0.01)

    @contextmanager
    def during(self, what):
        self.stall = 0
        yield
        self.ping()
        assert self.stall < STALL_MOST, f"{what}: a PING has waited for {self.stall:.1f} s of work"
        assert self.peak() < PEAK_MOST, f"{what}: the node has taken {self.peak() >> 20} MiB"


@pytest.fixture(scope="module")
def observer(module_cluster):
    (node,) = module_cluster(1, durability="none", memory=MEMORY)
    return Observer(node)


@pytest.fixture
def node(observer, request):
    """The shared node. Its memory and its stalls are checked when the test ends."""
    with observer.during(request.node.name):
        yield observer.node


def talk(node, commands, pause=0):
    """Sends encoded commands on a connection of their own. Returns the beginning and the end of the replies."""
    client, mark = node.client(), b"+RESET\r\n$3\r\nend\r\n"

    def read():
        time.sleep(pause)
        head = tail = b""
        while not tail.endswith(mark):
            more = client.socket.recv(1 << 20)
            assert more, f"the connection has ended after {tail}"
            head, tail = head + more[: 200 - len(head)], (tail + more[-300:])[-300:]
        return head, tail[: -len(mark)]

    _, replies = together(partial(client.socket.sendall, commands + b"RESET\r\nECHO end\r\n"), read)
    client.close()
    return replies


def multi(commands):
    return b"MULTI\r\n" + commands + b"EXEC\r\n"


@cache
def repeated(group, count, is_same):
    text = " ".join(group).replace("KEY", "K" if is_same else "missing:#")
    if is_same:
        return encoded([WORDS.get(word, word) for word in text.replace("#", "0").split()]).partition(b"\n")[2] * count
    return encoded([WORDS.get(word, word) for number in range(count) for word in text.replace("#", str(number)).split()]).partition(b"\n")[
        2
    ]


def inputs(shape, most):
    """The commands of a shape with at most so many arguments, encoded."""
    before, group, after = (part.split() for part in (*re.split(r"[][]", shape), "", "")[:3])
    count = (most - len(before) - len(after)) // len(group) if group else 0
    count = min(count, KEYS if "KEY" in group else 10_000 if "PATTERN" in group else count)
    ends = [[WORDS.get(word, word) for word in words] for words in (before, after)]
    if "COUNT" in before[-1:] and {"KEY", "#"} & {*group}:
        ends[0][-1] = count
    first, last = (encoded(words).partition(b"\n")[2] for words in ends)
    for is_same in (False, True) if {"KEY", "#"} & {*group} else (True,):
        yield b"*%d\r\n" % (len(before) + count * len(group) + len(after)) + first + repeated(tuple(group), count, is_same) + last


def shapes(name, arity, first_key, last_key, step):
    if name in SHAPES:
        return SHAPES[name]
    if last_key < 0:
        return ["[KEY #]" if step == 2 else "[KEY]"]
    fixed = ["K"] * (first_key > 0)
    if arity < 0:
        return [" ".join([*fixed, "[#]"])]
    return {" ".join(fixed + [word] * (arity - 1 - len(fixed))) for word in ("LONG", "0")}


def fill(client):
    """A large key of each type, in database 1."""
    members, long = range(1, MEMBERS), b"a" * (256 << 10)
    pairs = [word for member in members for word in (member, member)]
    commands = [
        ["SELECT", 1],
        ["SET", "string", WORDS["LONG"]],
        ["HSET", "hash", 0, long, long, 0, *pairs],
        ["RPUSH", "list", long, *members],
    ]
    commands += [["SADD", "set", long, *members], ["ZADD", "zset", 0, long, *pairs], ["PFADD", "visitors", *members]]
    assert not any(is_error(reply, "") for reply in client.pipeline(commands))
    assert len(client.multi(*(["XADD", "stream", member, "field", long if member == 1 else member] for member in members))) == MEMBERS - 1
    assert client("XGROUP", "CREATE", "stream", "group", 0) == "OK"
    assert client("XREADGROUP", "GROUP", "group", "first", "COUNT", MEMBERS // 2, "STREAMS", "stream", ">")


@pytest.fixture(scope="module")
def command_table(observer):
    """The rows of COMMAND by name. Also stores the large keys and the large function library."""
    client = observer.node.client()
    fill(client)
    WORDS["PAYLOAD"] = observer.node.client(decode=False).pipeline([["SELECT", 1], ["DUMP", "hash"]])[1]
    WORDS["CAUSAL"] = client("GYRE.GET", "bucket", "new")[0]
    functions = b"for i=1,1024 do redis.register_function{function_name='f'..i,callback=function(k) return k end,flags={'no-writes'}} end"
    WORDS["LIBRARY"] = b"#!lua name=large\n" + functions.ljust((8 << 20) - 100)
    assert client("FUNCTION", "LOAD", WORDS["LIBRARY"]) == "large"
    return {row[0]: row for row in client("COMMAND")}


def requests(route, command):
    """The encoded requests that send the largest forms of `command`, a name and a shape, by this route."""
    if route == "script":
        return inputs(f"EVAL return(redis.call(unpack(ARGV))) 0 {command}", SCRIPT_ARGUMENTS)
    return map(multi, inputs(command, ARGUMENTS)) if route == "multi" else inputs(command, ARGUMENTS)


def send_largest_inputs(observer, row, route):
    name, arity, flags, first_key, last_key, step, categories, *_ = row
    node = observer.node
    kind = next((TYPES[one] for one in categories if one in TYPES), "string")
    heads = []
    for shape in shapes(name, arity, first_key, last_key, step):
        for request in requests(route, f"{name} {shape}"):
            if not heads or "write" in flags:
                with node.client() as client:
                    client("DEL", "new")
                    # Most of these commands need K. A flush needs a key to delete.
                    if re.search(r"\bK(EY)?\b", shape) or name.startswith("flush"):
                        assert client.pipeline([["SELECT", 1], ["COPY", kind, "K", "DB", 0, "REPLACE"]]) == ["OK", 1]
            with observer.during(f"{name} {shape} ({route})"):
                heads.append(talk(node, request)[0])
            # Scripts cannot flush, so the keys remain.
            if name == "flushall" and route != "script":
                fill(node.client())
    if route == "alone" and name not in REFUSED:
        # A command that only ever fails for its syntax has not been tried.
        is_tried = any(not re.match(rb"-(ERR|WRONGTYPE) (?!the pattern takes)", head) for head in heads)
        assert is_tried, f"{name} needs a line in SHAPES: {heads[0]}"


def is_done(reply, wanted):
    """On a very busy machine a long transaction runs out of its time."""
    return reply == wanted or is_error(reply, "TOOLARGE the transaction exceeded the time limit")


def test_transaction_with_too_large_replies_is_refused(node):
    client = node.client()
    client("SET", "k", b"x" * (1 << 20))
    assert is_error(client.multi(["SET", "refused", 1], *[["GET", "k"]] * 5_000), "OVERLOADED")
    assert client("EXISTS", "refused") == 0


def test_unread_replies_wait_without_a_refusal(node):
    node.client()("SET", "k", b"x" * 60_000)
    assert b"OVERLOADED" not in talk(node, multi(b"GET k\r\n" + b"PUBSUB NUMSUB\r\n" * 20_000), pause=1.5)[1]


def test_too_many_random_members_are_refused(node):
    client = node.client()
    client("SADD", "m", b"x" * 400)
    assert is_error(client("SRANDMEMBER", "m", -2_000_000), "TOOLARGE")
    assert is_error(client.multi(["SRANDMEMBER", "m", -1_000_000]), "OVERLOADED")
    assert is_error(client("EVAL", "return #redis.call('SRANDMEMBER', 'm', -1000000)", 1, "m"), "")


def test_transaction_that_grows_too_many_keys_is_refused(node):
    client = node.client()
    client("WATCH", "grown:0")
    assert is_error(client.multi(*(["SETRANGE", f"grown:{number}", (8 << 20) - 1, "x"] for number in range(300))), "TOOLARGE")
    client("SADD", "source", *range(30_000))
    client("WATCH", "grown:0")
    assert is_error(client.multi(*(["COPY", "source", f"grown:{number}"] for number in range(1_000))), ("OVERLOADED", "TOOLARGE"))
    assert client("EXISTS", "grown:0") == 0


def test_subscriber_with_too_costly_patterns_is_disconnected(node):
    client, publisher = node.client(), node.client()
    for first in range(0, 12_000, 1_000):
        client.pipeline([["PSUBSCRIBE", f"*{'?' * 4_000}{number}*"] for number in range(first, first + 1_000)])
    assert publisher("PUBSUB", "NUMPAT") == 12_000
    assert publisher("PUBLISH", WORDS["CHANNEL"], "message") == 0
    assert client.file.read() == b""


def test_many_messages_against_many_patterns(node):
    client = node.client()
    client.pipeline([["PSUBSCRIBE", f"*{'a' * 100}{number}*"] for number in range(100)])
    assert is_done(node.client().multi(["SET", "k", 1], *[["PUBLISH", "a" * 1_000, "message"]] * 60), ["OK", *[0] * 60])
    client.close()


def test_too_many_watched_keys_are_refused(node):
    assert (
        b"at most 131072 keys"
        in talk(node, encoded(["WATCH", *range(65_536)]) + encoded(["WATCH", *range(65_536, 131_072)]) + b"WATCH k\r\n")[1]
    )


def test_many_bit_changes_in_a_large_string(node):
    client = node.client()
    client("SETBIT", "bits", (64 << 20) - 1, 1)
    assert client.multi(*(["SETBIT", "bits", bit, 1] for bit in range(20_000))) == [0] * 20_000
    assert client("BITCOUNT", "bits") == 20_001


@pytest.mark.long
def test_many_searches_in_a_long_list(node):
    client = node.client()
    client("RPUSH", "searched", *range(60_000))
    assert is_done(client.multi(*[["LPOS", "searched", "none"]] * 500), [None] * 500)


@pytest.mark.long
def test_repeated_adds_of_many_members(node):
    talk(node, encoded(["SADD", "members", *range(30_000)]) * 20)
    assert node.client()("SCARD", "members") == 30_000


def test_large_entry_for_many_blocked_consumers(node):
    client, consumers = node.client(), [node.client() for _ in range(200)]
    for group, consumer in enumerate(consumers):
        client("XGROUP", "CREATE", "fanned", group, 0, "MKSTREAM")
        consumer.send([["XREADGROUP", "GROUP", group, "c", "BLOCK", 0, "STREAMS", "fanned", ">"]])
    until(lambda: f"blocked_clients:{len(consumers)}" in client("INFO", "clients"), "all consumers are blocked")
    client("XADD", "fanned", "1-1", "field", b"x" * (7 << 20))
    # It comes after the first replies, so these pile up unread.
    client("XACK", "fanned", 0, "0-1")

    def receive(consumer):
        reply = consumer.reply()
        consumer.close()
        return reply if is_error(reply, "") else len(reply[0][1][0][1][1])

    sizes = together(*(partial(receive, consumer) for consumer in consumers))
    # On a very busy machine a consumer gives up waiting for memory, and then it has taken nothing.
    for group, size in enumerate(sizes):
        assert size == 7 << 20 or (is_error(size, "OVERLOADED") and client("XPENDING", "fanned", group)[0] == 0), size
    client("DEL", "fanned")


def test_reading_one_stream_thousands_of_times_is_refused(node):
    client = node.client()
    client.multi(*(["XADD", "pending", "*", "field", 1] for _ in range(MEMBERS)), ["XGROUP", "CREATE", "pending", "group", 0])
    assert len(client("XREADGROUP", "GROUP", "group", "other", "STREAMS", "pending", ">")[0][1]) == MEMBERS
    for command in ["XREADGROUP", "GROUP", "group", "c"], ["XREAD"]:
        assert is_error(client(*command, "STREAMS", *["pending"] * 8_000, *[0] * 8_000), "TOOLARGE")


@pytest.mark.long
def test_pfcount_of_thousands_of_keys(node):
    client, keys = node.client(decode=False), [f"counter:{number}" for number in range(8_000)]
    _, count, dense = client.pipeline([["PFADD", "counter", *range(20_000)], ["PFCOUNT", "counter"], ["GET", "counter"]])
    for first in range(0, len(keys), 500):
        assert client.pipeline([["SET", key, dense] for key in keys[first : first + 500]]) == ["OK"] * 500
    assert client("PFCOUNT", *keys) == count
    client("DEL", *keys)


def test_deep_map_costs_about_as_much_as_a_flat_one(node):
    process = Path(f"/proc/{node.pid}")

    def post(depth, attempt):
        document = {"update": {f"{number}_counter": 1 for number in range(20_000)}}
        for _ in range(depth):
            document = {"update": {"a_map": document}}
        body = json.dumps(document)
        before = seconds(process)
        path = f"/types/maps/buckets/b/datatypes/{depth}-{attempt}?timeout=60000"
        response = node.http("POST", path, body, {"Content-Type": "application/json"})
        assert response.status == 204, response.text
        return seconds(process) - before

    flat, deep = (min(post(depth, attempt) for attempt in range(3)) for depth in (0, 15))
    assert deep < 4 * flat + 0.1, f"a deep map takes {deep:.2f} s, and a flat one {flat:.2f} s"


def largest_input_cases():
    for name in SHAPES:
        for route in ROUTES:
            yield pytest.param(name, route, marks=[] if route == "alone" or name in ALL_ROUTES_IN_CI else [pytest.mark.long])


@pytest.mark.parametrize(("name", "route"), list(largest_input_cases()))
def test_largest_input(observer, command_table, name, route):
    send_largest_inputs(observer, command_table[name], route)


@pytest.mark.long
@pytest.mark.parametrize("route", ROUTES)
def test_largest_input_of_commands_without_a_shape(observer, command_table, route):
    for name in sorted(command_table.keys() - SHAPES.keys() - {"quit"}):
        send_largest_inputs(observer, command_table[name], route)
