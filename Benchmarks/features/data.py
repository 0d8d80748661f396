"""Fills a store with the data that the rows use."""

from collections.abc import Sequence

from support.http_client import HTTPClient
from support.rig import SECRET, Command

from .sizes import KEYS, MEMBERS, ORDERED_BUCKET, VALUE, Shape
from .store import GyreStore, Store, run_commands

PIPELINE_LENGTH = 500
SCRIPT = "return redis.call('HGET', KEYS[1], ARGV[1])"
LIBRARY = """#!lua name=library
local function read(keys, arguments) return redis.call('HGET', keys[1], arguments[1]) end
redis.register_function{function_name='read', callback=read, flags={'no-writes'}}
"""


def load(store: Store, commands: Sequence[Command], database: int = 0) -> None:
    with store.client() as client:
        run_commands(client, [["SELECT", database]])
        for first in range(0, len(commands), PIPELINE_LENGTH):
            run_commands(client, commands[first : first + PIPELINE_LENGTH])


def load_keys(store: Store, database: int = 0, count: int | None = None) -> None:
    numbers = range(count or store.shape.counts[KEYS])
    load(store, [["SET", store.shape.key(number), VALUE] for number in numbers], database)


def additions(shape: Shape, number: int) -> dict[str, Command]:
    """For each collection, the command that adds one member, without its key."""
    member = shape.member(number)
    return {
        "hash": ["HSET", member, VALUE[:20]],
        "expiring": ["HSETEX", "EX", 86_400, "FIELDS", 1, member, VALUE[:20]],
        "list": ["RPUSH", member],
        "set": ["SADD", member],
        "zset": ["ZADD", number, member],
        "lexical": ["ZADD", 0, member],
        "stream": ["XADD", f"{number + 1}-0", "field", VALUE[:20]],
        "queue": ["XADD", "*", "field", VALUE[:20]],
        # The points of this grid are about 1 km apart.
        "geo": ["GEOADD", number % 1000 / 100, number // 1000 / 100, member],
        "hll": ["PFADD", member],
    }


def load_values(store: Store) -> None:
    """Creates one key of each type, whose name is that of its placeholder."""
    shape = store.shape
    members = [additions(shape, number) for number in range(shape.counts[MEMBERS])]
    for name in members[0]:
        load(store, [[member[name][0], shape.name(name), *member[name][1:]] for member in members])
    stream = shape.name("stream")
    others: list[Command] = [
        ["SET", shape.name("string"), shape.long_value()],
        # Every entry of this stream is pending.
        ["XGROUP", "CREATE", stream, "group", 0],
        ["XREADGROUP", "GROUP", "group", "consumer", "STREAMS", stream, ">"],
        ["XGROUP", "CREATE", shape.name("queue"), "group", "$"],
        ["SCRIPT", "LOAD", SCRIPT],
        ["FUNCTION", "LOAD", LIBRARY],
        ["ACL", "SETUSER", "ada", "on", f">{SECRET}", "~*", "+@all"],
    ]
    for command in others:
        load(store, [command])


def load_rows(store: GyreStore) -> None:
    """Fills the ordered bucket. Each row has its number as a term."""
    client = HTTPClient([store.nodes[0].ports["http"]])
    numbers = range(store.shape.counts[KEYS])
    puts = [{"op": "put", "key": store.shape.row(number), "value": VALUE, "indexes": {"number_int": [number]}} for number in numbers]
    for first in range(0, len(puts), PIPELINE_LENGTH):
        run_batch(client, ORDERED_BUCKET, puts[first : first + PIPELINE_LENGTH])
    client.close()


def run_batch(client: HTTPClient, bucket: str, operations: Sequence[object]) -> None:
    answer = client.json("POST", f"/buckets/{bucket}/batch?timeout=60000", {"operations": operations})
    statuses = {result["status"] for result in answer["results"]}
    assert max(statuses) < 300, f"the operations of a batch had the statuses {statuses}"
