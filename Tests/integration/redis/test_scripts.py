"""Scripts run in separate processes: a script cannot crash or stall a node, and leaves no state for the next one."""

import hashlib
import os
import random
import signal
from pathlib import Path

import pytest
from harness import Error, is_error, served, together, until

STOPPED = "ERR the script exceeded its time or memory limit"
LOOP = "while true do end"


def processes(node):
    """The IDs of its script processes."""
    return [int(name) for name in os.listdir("/proc") if name.isdigit() and state(name)[1:2] == [str(node.pid)]]


def state(process):
    """The fields of /proc/PID/stat from the state on; none once the process is gone."""
    try:
        return Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return []


def seconds_used(process):
    return sum(map(int, state(process)[11:13])) / os.sysconf("SC_CLK_TCK")


def busy_process(node, client, *words):
    """Sends a script that takes long, and returns the process that runs it."""
    before = {process: seconds_used(process) for process in processes(node)}
    client.send([words])
    busy = []
    until(lambda: busy.extend(p for p in processes(node) if seconds_used(p) > before.get(p, 0) + 0.1) or busy, "it runs")
    return busy[0]


def test_runaway_scripts_are_stopped_without_effect(nodes):
    def run(body):
        client = nodes[0].client()
        reply = client("EVAL", f"redis.call('set', ARGV[1], 1) {body}", 0, body)
        assert isinstance(reply, Error) and reply.endswith("; nothing was changed"), (body, reply)
        assert client("EXISTS", body) == 0

    bodies = [
        "string.find(string.rep('a',200000), string.rep('a?',200000))",
        f"xpcall(function() {LOOP} end, function() {LOOP} end)",
        "local s = string.rep('x', 1e6) while true do pcall(s.upper, s) end",
        "string.find(string.rep('a',100), string.rep('a*',100) .. 'b')",
        "local t = {} while true do pcall(function() t[#t+1] = string.rep('x', 1e6) .. #t end) end",
    ]
    used = seconds_used(nodes[0].pid)
    together(*(lambda body=body: run(body) for body in bodies))
    client = nodes[0].client()
    assert is_error(client("SCRIPT", "LOAD", "return x" + " and x" * 400_000), STOPPED)
    assert seconds_used(nodes[0].pid) - used < 3, "the node itself has done the work"
    assert client("EVAL", "return 1", 0) == 1


def test_script_process_is_sandboxed(nodes):
    assert nodes[0].client()("EVAL", "return 1", 0) == 1
    process = Path(f"/proc/{processes(nodes[0])[0]}")
    status = dict(line.split(":\t", 1) for line in (process / "status").read_text().splitlines() if ":\t" in line)
    said = nodes[0].gyre("status")
    assert status["Seccomp"] == "2" or "seccomp" in said.stdout
    assert (status["Name"], status["Threads"], status["NoNewPrivs"]) == ("gyre-script", "1", "1")
    limits = (process / "limits").read_text()
    assert all(line.split()[-3:-1] == ["0", "0"] for line in limits.splitlines() if "open files" in line or "processes" in line)
    # Only root may look into a process that cannot be dumped.
    if os.access(process / "fd", os.R_OK):
        assert [os.readlink(file)[:5] for file in (process / "fd").iterdir()] == ["pipe:"] * 2
        assert b"PATH=" not in (process / "environ").read_bytes().replace(b"LD_LIBRARY_PATH=", b"")


def test_killed_script_process_is_replaced(nodes):
    client = nodes[1].client()
    os.kill(busy_process(nodes[1], client, "EVAL", f"redis.call('set', 'lost', 1) {LOOP}", 0), signal.SIGKILL)
    assert is_error(client.reply(), "ERR the script process crashed") and client("EXISTS", "lost") == 0
    assert client("EVAL", "return 1", 0) == 1
    for process in processes(nodes[1]):
        os.kill(process, signal.SIGKILL)
        until(lambda process=process: state(process)[:1] in ([], ["Z"]), "it has ended")
    assert client("EVAL", "return 2", 0) == 2


def test_script_kill_stops_a_script(nodes):
    client, other = nodes[0].client(), nodes[0].client()
    assert is_error(other("SCRIPT", "KILL"), "NOTBUSY")
    busy_process(nodes[0], client, "EVAL", f"redis.call('set', KEYS[1], 1) {LOOP}", 1, "killed")
    assert other("SCRIPT", "KILL") == "OK"
    assert is_error(client.reply(), "ERR Script killed by user") and other("EXISTS", "killed") == 0


def test_consecutive_scripts_have_their_own_state_and_replies(nodes):
    client = nodes[0].client()
    script = "local seen = rawget(_G, 'left') rawset(_G, 'left', 1) return seen or redis.call('incr', KEYS[1])"
    commands = [["EVAL", script, 1, "sequence"]] * 300
    failing = [["EVALSHA", "0" * 40, 0], ["EVAL", "error('failed')", 0], ["EVAL", "return {", 0]]
    replies = client.multi(*commands, *failing, *commands)
    assert replies[:300] + replies[303:] == list(range(1, 601))
    assert is_error(replies[300], "NOSCRIPT") and all(is_error(reply, "ERR") for reply in replies[301:303])
    assert client.pipeline(commands) == list(range(601, 901))


def test_script_kill_stops_one_script_of_a_pipeline(nodes):
    client, other = nodes[0].client(), nodes[0].client()
    increment = ["EVAL", "return redis.call('incr', KEYS[1])", 1, "survivors"]
    client.send([increment, increment, ["EVAL", f"redis.call('incr', KEYS[1]) {LOOP}", 1, "survivors"], increment])
    until(lambda: other("SCRIPT", "KILL") == "OK", "the third script has run for 100 ms")
    first, second, killed, last = (client.reply() for _ in range(4))
    assert (first, second, last) == (1, 2, 3) and is_error(killed, "ERR Script killed by user")


def run_together(clients, commands):
    """Sends all commands before it reads a reply, so that their scripts share a process."""
    for client, command in zip(clients, commands, strict=True):
        client.send([command])
    return [client.reply() for client in clients]


def test_interleaved_scripts_have_their_own_state(nodes):
    script = """
        local own = tonumber(ARGV[1])
        rawset(_G, 'mine', own)
        math.randomseed(own)
        redis.setresp(2 + own % 2)
        local first = math.random(1e9)
        local count
        for _ = 1, 1 + own % 4 do count = redis.call('incr', KEYS[1]) end
        local isResp3 = redis.call('get', KEYS[2]) == nil
        return {rawget(_G, 'mine'), count, isResp3 and 1 or 0, first, math.random(1e9)}"""
    clients = [nodes[0].client() for _ in range(40)]
    commands = [["EVAL", script, 2, f"interleaved{number}", f"missing{number}", number] for number in range(len(clients))]
    random_numbers = [clients[0](*command)[3:] for command in commands]
    for runs in range(2, 12):
        expected = [[number, runs * (1 + number % 4), number % 2, *random_numbers[number]] for number in range(len(clients))]
        assert run_together(clients, commands) == expected


@pytest.mark.parametrize(
    "body",
    [
        LOOP,
        "local t = {} while true do t[#t+1] = string.rep('x', 1e6) .. #t end",
        "string.find(string.rep('a',200000), string.rep('a?',200000))",
    ],
    ids=["time", "memory", "stack"],
)
def test_runaway_script_does_not_fail_or_repeat_its_neighbors(nodes, body):
    """All clients run the same text, so the node cannot tell in advance which run exceeds a limit."""
    script = f"redis.call('incr', KEYS[1]) if ARGV[1] == '7' then {body} end return redis.call('incr', KEYS[1])"
    clients = [nodes[0].client() for _ in range(24)]
    keys = [f"neighbor{len(body)}:{number}" for number in range(len(clients))]
    assert clients[0]("EVAL", script, 1, f"warm{len(body)}", 0) == 2
    replies = run_together(clients, [["EVAL", script, 1, key, number] for number, key in enumerate(keys)])
    assert replies.pop(7).endswith("; nothing was changed")
    assert replies == [2] * 23
    assert clients[0]("MGET", *keys) == ["2"] * 7 + [None] + ["2"] * 16


def test_interleaved_scripts_have_the_limits_of_a_single_script(nodes):
    script = """
        redis.call('incr', KEYS[1])
        local large = string.rep('x', 12e6)
        local matched = select(2, string.find(string.rep('a', 5000), string.rep('a?', 5000)))
        return {redis.call('incr', KEYS[1]), #large, matched}"""
    clients = [nodes[0].client() for _ in range(16)]
    commands = [["EVAL", script, 1, f"demanding{number}"] for number in range(len(clients))]
    assert run_together(clients, commands) == [[2, 12_000_000, 5000]] * len(clients)


def test_only_one_script_creates_an_undeclared_key(nodes):
    """The scripts declare different keys, so only the comparison of the undeclared key orders them."""
    script = "return redis.call('setnx', ARGV[1], KEYS[1])"
    clients = [node.client() for node in nodes]
    for number in range(30):
        for index, client in enumerate(clients):
            client.send([["EVAL", script, 2, f"first{index}", f"second{index}", f"contested{number}"]])
        replies = [client.reply() for client in clients]
        assert sorted(replies) == [0, 0, 1]
        assert clients[0]("GET", f"contested{number}") == f"first{replies.index(1)}"


def test_absent_undeclared_keys_count_towards_the_limit(nodes):
    # Few calls and few formatted numbers keep the script below its limit on CPU time on a slow machine.
    script = """
        redis.call('set', KEYS[1], 1)
        local endings = {}
        for i = 1, 1000 do endings[i] = ':' .. i end
        for page = 1, 132 do
            local keys, prefix = {}, 'absent:' .. page
            for i, ending in ipairs(endings) do keys[i] = prefix .. ending end
            redis.call('exists', unpack(keys))
        end"""
    client = nodes[0].client()
    assert is_error(client("EVAL", script, 2, "over", "limit"), "TOOLARGE") and client("EXISTS", "over") == 0


def test_script_leaves_no_state_for_the_next(nodes):
    script = """
        local seen = {rawget(_G, 'left') or 0, string.left or 0, cjson.encode(1/3), type(redis.call('get', 'none'))}
        rawset(_G, 'left', 1) string.left = 1 cjson.encode_number_precision(2) redis.setresp(3)
        local large = string.rep('x', tonumber(ARGV[1]))
        return seen"""
    client = nodes[0].client()
    for size in [0, 0, 8_000_000, 0, 30_000_000, 0]:
        assert client("EVAL", script, 0, size // 2) == [0, 0, "0.33333333333333", "boolean"]
    client("EVAL", "math.randomseed(1)", 0)
    first = client("EVAL", "return math.random(1e9)", 0)
    client("EVAL", "math.randomseed(1)", 0)
    assert client("EVAL", "return math.random(1e9)", 0) != first


def test_similar_long_strings_are_interned_correctly(nodes):
    """Lua compares strings by their addresses, and Gyre replaces its hash of long ones."""
    script = """
        local seen = {}
        for round = 1, 3 do
            for i = 1, 4000 do
                local text = string.rep('x', 100) .. i .. string.rep('y', 400)
                if i % 2 == 0 then seen[text] = (seen[text] or 0) + 1 end
            end
        end
        local count = 0
        for _, times in pairs(seen) do count = count + (times == 3 and 1 or 1e6) end
        return count"""
    assert nodes[0].client()("EVAL", script, 0) == 2_000


def test_key_listings_include_the_scripts_own_writes(nodes):
    client = nodes[2].client()
    assert client("SELECT", 5) == "OK"
    names = [f"cache:{number}" for number in range(2_000)]
    assert client("MSET", *(word for name in [*names, "other"] for word in (name, 1))) == "OK"
    listing = """
        local r, found, cursor = redis.call, {}, '0'
        r('del', 'cache:0') r('rpush', 'cache:new', 1)
        repeat
            local page = r('scan', cursor, 'match', 'cache:*', 'count', 100, unpack(ARGV))
            for _, key in ipairs(page[2]) do found[#found + 1] = key end
            cursor = page[1]
        until cursor == '0'
        return {found, r('keys', 'cache:*'), r('dbsize')}"""
    scanned, listed, count = client("EVAL", listing, 0)
    assert sorted(scanned) == sorted(listed) == sorted([*names[1:], "cache:new"]) and count == 2_001
    assert client("EVAL", listing, 0, "type", "list")[0] == ["cache:new"]
    clear = "for _, key in ipairs(redis.call('keys', ARGV[1])) do redis.call('del', key) end return redis.call('keys', '*')"
    assert client("EVAL", clear, 0, "cache:*") == client("KEYS", "*") == ["other"]


def test_scripts_behave_as_in_redis_7_2(nodes):
    """What the Redis of test_same_replies.py may be too old for, or words its errors otherwise."""
    client = nodes[0].client()
    assert client("RPUSH", "jobs", "a") == 1
    pops = "local r, k = redis.call, KEYS[1] return {r('blpop', k, 0), r('blpop', k, 0), r('blmove', k, 'x', 'left', 'left', 0)}"
    assert client("EVAL", pops, 1, "jobs") == [["jobs", "a"], None, None]
    numbers = "redis.call('rpush', KEYS[1], 0.1, 1e15, -2.5, 1/3) return redis.call('lrange', KEYS[1], 0, -1)"
    assert client("EVAL", numbers, 1, "numbers") == ["0.1", "1000000000000000", "-2.5", "0.3333333333333333"]
    assert is_error(client("EVAL", "error({code=1})", 0), "ERR unknown error")
    write = "\nreturn redis.call('set', 'flags', 1)"
    assert client("EVAL", "#!lua" + write, 0) == client("EVAL", "#!lua flags=allow-oom,no-cluster\r" + write, 0) == "OK"
    assert client("EVAL_RO", "#!lua flags=no-writes\nreturn redis.call('get', 'flags')", 0) == "1"
    for words, error in [
        (["EVAL", "#!lua flags=no-writes" + write, 0], "ERR Write commands are not allowed"),
        (["EVAL_RO", "#!lua\nreturn 1", 0], "ERR Can not execute a script with write flag"),
        (["EVAL", "#!lua flags=fast" + write, 0], "ERR Unexpected flag in script shebang: fast"),
        (["SCRIPT", "LOAD", "#!js" + write], "ERR Unexpected engine"),
        (["SCRIPT", "LOAD", "#!lua name=x" + write], "ERR Unknown lua shebang option"),
        (["EVAL", "#!lua", 0], "ERR Invalid script shebang"),
        (["SCRIPT", "LOAD", "#!lua\n\nreturn +"], "ERR Error compiling script (new function): user_script:3:"),
    ]:
        assert is_error(reply := client(*words), error), (words, reply)


def test_only_loaded_scripts_are_stored_permanently(nodes):
    def expires(script):
        digest = hashlib.sha1(script.encode()).hexdigest()
        return '"ttl_s":2' in nodes[0].gyre("get", "--json", "--bucket=redis:scripts", "--timeout=10s", digest).stdout

    first, second = (f"return {random.random()}" for _ in range(2))
    assert nodes[0].client()("EVAL", first, 0) == 0 and expires(first)
    assert not isinstance(nodes[0].client()("SCRIPT", "LOAD", first), Error) and not expires(first)
    assert not isinstance(nodes[0].client()("SCRIPT", "LOAD", second), Error)
    assert nodes[1].client()("EVAL", second, 0) == 0 and not expires(second)


def test_script_processes_end_with_their_node(cluster):
    (node,) = cluster(1)
    for how in signal.SIGKILL, signal.SIGTERM:
        client = node.client()
        assert served(lambda client=client: client("SET", "k", 1)) == "OK"
        process = busy_process(node, client, "EVAL", LOOP, 0)
        node.stop(how)
        until(lambda process=process: state(process)[:1] in ([], ["Z"]), "it has ended")
        node.start()


def test_scripts_can_be_turned_off(cluster):
    (node,) = cluster(1, scripts="off")
    client = node.client()
    replies = [client("EVAL", "return 1", 0), client("EVALSHA", "0" * 40, 0), client("SCRIPT", "LOAD", "return 1")]
    replies.append(client.multi(["SET", "k", 1], ["EVAL", "return 1", 0]))
    assert all(is_error(reply, "ERR scripts are disabled") for reply in replies), replies
    assert client("EXISTS", "k") == 0 and not processes(node)


def test_one_user_cannot_delay_the_scripts_of_another(cluster):
    (node,) = cluster(1, memory="64MiB")
    clients = [node.client() for _ in range(5)]
    for user in "one", "two":
        assert served(lambda user=user: clients[0]("ACL", "SETUSER", user, "on", ">a long password", "~*", "+@all")) == "OK"
    for client, user in zip(clients, ["two", *["one"] * 4], strict=True):
        assert client("AUTH", user, "a long password") == "OK"
    assert clients[0]("EVAL", "return 2", 0) == 2
    (own,) = processes(node)
    for client in clients[1:]:
        client.send([["EVAL_RO", LOOP, 0]])
    until(lambda: len(busy := set(processes(node)) - {own}) == 2 and min(map(seconds_used, busy)) > 0.05, "two scripts run")
    running = set(processes(node))
    assert clients[0]("EVAL", "return 2", 0) == 2
    assert set(processes(node)) == running, "it has waited for a script of the other user"
    assert all(is_error(client.reply(), STOPPED) for client in clients[1:])


def test_read_only_scripts_cannot_delay_a_script_that_holds_locks(cluster):
    (node,) = cluster(1, memory="64MiB")
    readers = [node.client() for _ in range(2)]
    writer = node.client()
    assert served(lambda: writer("INCR", "n")) == 1
    # These occupy both processes until the writer has run. A listing shows the keys that exist now.
    for reader in readers:
        reader.send([["EVAL_RO", "while #redis.call('keys', 'done') == 0 do end return 1", 0]])
    until(lambda: len(processes(node)) == 2, "two scripts run")
    assert writer("EVAL", "return redis.call('incr', KEYS[1])", 1, "done") == 1
    assert [reader.reply() for reader in readers] == [1, 1]


@pytest.mark.parametrize("size", [3, pytest.param(5, marks=pytest.mark.long)])
def test_readers_and_writers_of_undeclared_keys_do_not_deadlock(cluster, size):
    nodes = cluster(size, memory="64MiB")
    assert served(lambda: nodes[0].client()("MSET", "a", 0, "b", 0)) == "OK"
    write = "return {redis.call('incr', 'a'), redis.call('incr', 'b')}"
    read = ("EVAL_RO", "return {redis.call('get', 'a'), redis.call('get', 'b')}", 0)
    commands = [read, read, read, ("EVAL", write, 2, "a", "b"), ("EVAL", write, 0)]

    def run(number):
        client = nodes[number % size].client()
        for command in random.Random(number).sample(commands * 20, 100):
            reply = client(*command)
            assert isinstance(reply, list) and reply[0] == reply[1], reply

    together(*(lambda number=number: run(number) for number in range(4 * size)))
    assert nodes[0].client()("GET", "a") == str(4 * size * 40)


def test_functions_are_sandboxed_and_durable(nodes):
    code = f"""#!lua name=lib
        local calls = 0
        redis.register_function('count', function() calls = calls + 1 return calls end)
        redis.register_function('patch', function() string.len = nil end)
        redis.register_function('spin', function(keys) redis.call('set', keys[1], 1) {LOOP} end)"""
    client, other = nodes[0].client(), nodes[0].client()
    assert client("FUNCTION", "LOAD", code) == "lib"
    assert client.multi(["FCALL", "count", 0], ["FCALL", "count", 0]) == [1, 1]
    assert "readonly table" in client("FCALL", "patch", 0)
    assert "LOAD timeout" in client("FUNCTION", "LOAD", "REPLACE", f"#!lua name=lib\n{LOOP}")
    busy_process(nodes[0], client, "FCALL", "spin", 1, "spun")
    assert other("FUNCTION", "STATS")[1][:4] == ["name", "spin", "command", ["fcall", "spin", "1", "spun"]]
    assert other("FUNCTION", "KILL") == "OK" and is_error(client.reply(), "ERR Script killed") and other("EXISTS", "spun") == 0
    nodes.kill()
    nodes.start()
    assert [node.client()("FCALL", "count", 0) for node in nodes] == [1, 1, 1]


def test_a_call_with_too_many_arguments_names_the_limit(nodes):
    client = nodes[0].client()
    script = "return redis.call('sadd', KEYS[1], unpack(ARGV))"
    reply = client("EVAL", script, 1, "many", *range(7999))
    assert is_error(reply, "ERR") and "at most 8000 arguments" in reply, reply
    assert client("EVAL", script, 1, "many", *range(7998)) == 7998
