"""No number crashes a node: every command, option and stored number is given the limits of 64-bit integers and of doubles.

The commands are those of conversations.py. First each number in turn is replaced by each extreme, and each command is truncated. Then
many numbers are replaced at once, at random; EXTREMES_SEED selects other combinations. The Lua functions get the extremes too.
"""

import os
import random
import re

import pytest
from collection_conversations import COLLECTIONS
from conversations import CONVERSATIONS, words_of
from data_conversations import DATA, REDIS_8
from harness import Error, encoded

EXTREMES = [
    -(2**63), -(2**63) + 1, 2**63 - 1, 2**63, 2**64 - 1, -(2**31), 2**31 - 1, 2**32, 2**53, 2**63 // 1000, -(2**63 // 1000), 0, -1,
    "1.7976931348623157e308", "-1.7976931348623157e308", "5e-324", "inf", "-inf", "nan", "-0", f"1e{-(2**63)}", f"1e{2**63 - 1}",
]  # fmt: skip
NUMBER = re.compile(r"(?<![\w.])-?\d+(?:\.\d+)?(?![\w.])")
# What the comparison has not, since Redis answers it otherwise or is too old for it.
MORE = """
HSET h f1 1 f2 2 | HEXPIRE h 100 FIELDS 1 f1 | HPEXPIRE h 100000 GT FIELDS 1 f1 | HTTL h FIELDS 1 f1 | HPTTL h FIELDS 1 f1 | HEXPIRETIME h FIELDS 1 f1 | HINCRBY h f1 1 | HPERSIST h FIELDS 1 f1
HSET h f1 1 | HEXPIREAT h 4102444800 FIELDS 1 f1 | HPEXPIREAT h 4102444800000 LT FIELDS 1 f1 | HPEXPIRETIME h FIELDS 1 f1 | HPTTL h FIELDS 1 f1 | HINCRBYFLOAT h f1 1 | HSCAN h 0 COUNT 5 NOVALUES
SET k 1 PXAT 4102444800000 | PTTL k | INCR k | GETEX k PXAT 4102444800000 | COPY k j DB 1 | RENAME k j | PEXPIRETIME j | MEMORY USAGE j SAMPLES 5 | OBJECT IDLETIME j
ZADD z 1 m1 2 m2 | ZINCRBY z 1 m1 | ZRANK z m1 WITHSCORE | ZUNION 1 z WEIGHTS 2 WITHSCORES | ZINTERSTORE d 2 z z WEIGHTS 1 3 | ZSCAN d 0 | ZPOPMAX d 1 | BZMPOP 1 1 z MAX COUNT 1
XADD s 5-1 f v | XADD s * f v | XADD s NOMKSTREAM MINID ~ 1-1 LIMIT 5 6-* f v | XTRIM s MAXLEN ~ 5 LIMIT 5 | XREVRANGE s (9-1 (1-1 COUNT 5 | XGROUP CREATE s g 0 ENTRIESREAD 1 | XREADGROUP GROUP g c STREAMS s > | XPENDING s g - + 5 | XINFO STREAM s FULL
SCAN 0 MATCH x COUNT 10 TYPE string | SLOWLOG GET 1 | LATENCY LATEST | CLIENT KILL ID 99999 | HELLO 2 | ACL GENPASS 64 | ACL LOG 1 | CONFIG GET save | INFO server | COMMAND INFO get | AUTH 1
SET k 1 | WAIT 1 100 | WAITAOF 1 1 100 | SENTINEL MASTER 1 | SENTINEL GET-MASTER-ADDR-BY-NAME mymaster | MONITOR
SET k 1 | DELIFEQ k 1 | GYRE.DEL bucket k 1 | GYRE.QUERY b@ordered LIMIT 1 | GYRE.QUERY b INDEX n_int FROM 1 TO 1 | READONLY | READWRITE | ASKING | GYRE.STANDALONE
GYRE.PUT bucket k 1 W 1 PW 1 TTL 100 | GYRE.GET bucket k R 1 PR 1 WITHPTTL | EVALSHA_RO 1 0 | FLUSHDB 1 | FLUSHALL 1 | KEYS 1 1 | DBSIZE 1 | RESET
"""
# Outside a transaction these would wait for as long as the number says.
WAITING = {"BLPOP", "BRPOP", "BLMOVE", "BRPOPLPUSH", "BLMPOP", "BZPOPMIN", "BZPOPMAX", "BZMPOP"}
LUA = """
local numbers = {-2^63, 2^63, -2^31, 2^31 - 1, 2^31, 2^32, -1, 0, 1, 1/0, -1/0, 0/0, 1.7e308}
local library, name = ARGV[1] == '_G' and _G or _G[ARGV[1]], ARGV[2]
for _, first in ipairs{{{1, 2, 3}}, {'abc'}, {'abc', 'b'}, {{'a'}, ','}, {255}, {'%d'}, {'%c'}, {'i8'}, {}} do
    for _, a in ipairs(numbers) do
        for _, b in ipairs(numbers) do
            local words = {unpack(first)}
            words[#words + 1] = a
            words[#words + 1] = b
            pcall(library[name], unpack(words))
        end
    end
end
"""
# These run for as long as the number says, and trap on none.
LUA_LOOPS = {"table.insert", "string.rep"}


@pytest.fixture(scope="module")
def shared_nodes(module_cluster):
    return module_cluster(1, durability="none")


@pytest.fixture
def node(nodes):
    return nodes[0]


def conversations():
    lines = (CONVERSATIONS + COLLECTIONS + DATA + REDIS_8 + MORE).split("\n")
    return [line.split(" | ") for line in lines if line]


class Sweep:
    def __init__(self, node):
        self.client = node.client()
        self.count = 0

    def run(self, texts, is_isolated):
        """A conversation on keys of its own. Isolated, it is one write and nothing waits; otherwise each command reads what the one before stored."""
        self.count += 1
        commands = [words_of(text, f"{self.count}.") for text in texts]
        if is_isolated:
            commands = [["WATCH", "w"], ["MULTI"], *commands, ["EXEC"]]
        else:
            commands = [words for words in commands if words[0] not in WAITING and "BLOCK" not in words]
        self.ask(commands)

    def ask(self, commands):
        self.client.socket.sendall(b"".join(map(encoded, [*commands, ["RESET"], ["ECHO", "that was all"]])))
        tail = b""
        while not tail.endswith(b"that was all\r\n"):
            more = self.client.socket.recv(1 << 20)
            assert more, f"the node has ended in: {commands}"
            tail = tail[-20:] + more


def extremes_for(text):
    """Each large negative count of random members draws a million of them, so one has to do."""
    return [one for one in EXTREMES if "RAND" not in text or one == EXTREMES[0] or not isinstance(one, int) or one >= -1]


def variants(text, select):
    """The command with one number replaced by each extreme that `select` picks, or with its last words left out."""
    if text.startswith("EVAL"):
        return
    for found in NUMBER.finditer(text):
        for extreme in select(extremes_for(text)):
            yield f"{text[: found.start()]}{extreme}{text[found.end() :]}"
    words = text.split()
    if '"' not in text:
        yield from (" ".join(words[:count]) for count in range(2, len(words)))


def may_be_queued(client, text):
    replies = client.pipeline([["WATCH", "w"], ["MULTI"], words_of(text, ""), ["RESET"]])
    return replies[2] == "QUEUED"


def test_every_command_is_in_a_conversation(node):
    named = {text.split()[0].lower() for texts in conversations() for text in texts}
    commands = {name for name in node.client()("COMMAND", "LIST") if "|" not in name}
    assert commands - named - {"quit"} == set()


@pytest.mark.parametrize("is_complete", [pytest.param(False, id="sample"), pytest.param(True, id="complete", marks=pytest.mark.long)])
def test_commands_survive_extreme_numbers(node, is_complete):
    sweep = Sweep(node)
    asker = node.client()
    chance = random.Random(int(os.environ.get("EXTREMES_SEED", "1")))

    def select(extremes):
        """The sample has the smallest and the largest 64-bit integer, which cause most overflows, and one other extreme."""
        return extremes if is_complete else dict.fromkeys([-(2**63), 2**63 - 1, chance.choice(extremes)])

    for texts in conversations():
        queued = [text for text in texts if may_be_queued(asker, text)]
        for text in dict.fromkeys(texts):
            for variant in variants(text, select):
                if text in queued:
                    sweep.run([variant if other == text else other for other in queued], is_isolated=True)
                elif variant.split()[0] not in WAITING:
                    sweep.run([variant], is_isolated=False)
        for _ in range(20 if is_complete else 3):
            share = chance.random()

            def replace(found, share=share):
                return str(chance.choice(EXTREMES)) if chance.random() < share else found[0]

            sweep.run(
                [text if text.startswith("EVAL") or "RAND" in text else NUMBER.sub(replace, text) for text in texts], is_isolated=False
            )
    assert asker("DBSIZE") > 0


def test_blocking_pop_survives_extreme_timeouts(node):
    waiting = [node.client() for _ in EXTREMES]
    for client, timeout in zip(waiting, EXTREMES, strict=True):
        client.send([["BLPOP", "queue", timeout]])
    assert node.client()("RPUSH", "queue", *EXTREMES) == len(EXTREMES)
    for client in waiting:
        reply = client.reply()
        assert reply is None or isinstance(reply, Error) or reply[0] == "queue"


def test_lua_functions_survive_extreme_numbers(node):
    client = node.client()
    listing = "local t = {} for name, value in pairs(_G[ARGV[1]]) do if type(value) == 'function' then t[#t + 1] = name end end return t"
    for library in ("_G", "string", "table", "math", "bit", "cjson", "cmsgpack", "struct", "coroutine", "redis"):
        for name in client("EVAL", listing, 0, library):
            if f"{library}.{name}" not in LUA_LOOPS:
                try:
                    reply = client("EVAL", LUA, 0, library, name)
                except ConnectionError as error:
                    raise AssertionError(f"the node has ended in {library}.{name}") from error
                assert reply is None or "time or memory limit" in reply, reply


def test_extreme_numbers_give_the_right_results(node):
    client = node.client()
    assert client.pipeline([["ZADD", "z", -(2**63), "m"], ["ZSCORE", "z", "m"]]) == [1, "-9.223372036854776e+18"]
    assert client.pipeline([["SET", "k", 1], ["PEXPIREAT", "k", -(2**63)], ["EXISTS", "k"]]) == ["OK", 1, 0]
    assert isinstance(client("EVAL", "return unpack({1,2,3}, 0, 2147483647)", 0), Error)
    assert client("EVAL", "return bit.tohex(255, -2147483648)", 0) == "000000FF"
