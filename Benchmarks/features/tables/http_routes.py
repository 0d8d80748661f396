"""The HTTP routes. The aliases for Riak clients share their handlers."""

import json

from ..actions import Action, Interface, http, redis
from ..data import run_batch
from ..row import CONSTANT, LINEAR, Row
from ..session import Session
from ..sizes import BATCH, KEYS, KILOBYTES, MEMBERS, ORDERED_BUCKET, VALUE

GET = redis("GET $key")
SET = redis("SET $scratch $value")
RANGE = redis("ZRANGE $zset 0 9")
PUT_NEW = http("PUT /buckets/written/keys/$new", "$value")
SET_PROPERTIES = http("PUT /buckets/configured/props", '{"props":{"ttl_s":1$number}}')
NEW_COUNTER = http("POST /types/counters/buckets/written/datatypes/$new", '{"increment":1}')


def get_batch(session: Session) -> None:
    shape = session.store.shape
    run_batch(session.http, ORDERED_BUCKET, [{"op": "get", "key": shape.row(number)} for number in range(shape.counts[BATCH])])


def put_batch(session: Session) -> None:
    keys = [f"{key}-{session.number}" for key in session.value("scratch_keys")]
    run_batch(session.http, "written", [{"op": "put", "key": key, "value": VALUE} for key in keys])


def start_repair(session: Session) -> str:
    """Returns the ID of a short repair."""
    return str(json.loads(http("POST /v1/repair?partition=0")(session))["id"])


OBJECT_ROWS = [
    Row(http("GET /buckets/$rows/keys/$row"), KEYS, CONSTANT, like=GET, title="HTTP `GET`"),
    Row(http("GET /buckets/redis/keys/$string"), KILOBYTES, LINEAR, like=redis("GET $string")),
    Row(PUT_NEW, KEYS, CONSTANT, like=SET),
    Row(http("PUT /buckets/written/keys/$new", "$long_value"), KILOBYTES, LINEAR, like=redis("SET $scratch $long_value")),
    Row(http("PUT /buckets/written/keys/$new", "$value", {"If-None-Match": "*"}), KEYS, CONSTANT, like=SET),
    Row(http("PUT /buckets/written/keys/$new", "$value", {"X-Riak-Index-number_int": "$number"}), KEYS, CONSTANT, like=SET),
    Row(http("POST /buckets/written/keys/$new", "$value"), KEYS, CONSTANT, like=SET),
    Row(http("POST /buckets/written/keys", "$value"), KEYS, CONSTANT, like=SET),
    Row(http("POST /riak/written", "$value"), KEYS, CONSTANT, like=SET),
    Row(http("DELETE /buckets/written/keys/$new"), KEYS, CONSTANT, PUT_NEW),
]

QUERY_ROWS = [
    Row(http("GET /buckets/$rows/query?prefix=g0/&limit=10"), KEYS, CONSTANT, like=RANGE, title="HTTP range query of 10 rows"),
    Row(http("GET /buckets/$rows/query?prefix=g0/&limit=10&reverse=true"), KEYS, CONSTANT, like=redis("ZREVRANGE $zset 0 9")),
    Row(http("GET /buckets/$rows/query?prefix=g0/&limit=10&keys_only=true"), KEYS, CONSTANT, like=RANGE),
    Row(http("GET /buckets/$rows/query?limit=10"), KEYS, CONSTANT, like=RANGE),
    Row(http("GET /buckets/$rows/query?index=number_int&term=$term"), KEYS, CONSTANT, like=GET),
    Row(http("GET /buckets/$rows/query?index=number_int&from=100&limit=10"), KEYS, CONSTANT, like=RANGE),
    Row(http("GET /buckets/$rows/index/number_int/$term"), KEYS, CONSTANT, like=GET),
    Row(http("GET /buckets/$rows/index/number_int/0/$key_count"), KEYS, LINEAR, like=redis("KEYS *")),
    Row(Action(Interface.HTTP, "POST /buckets/$rows/batch of gets", get_batch), BATCH, LINEAR, like=redis("MGET $keys")),
    Row(Action(Interface.HTTP, "POST /buckets/written/batch of puts", put_batch), BATCH, LINEAR, like=redis("MSET $scratch_pairs")),
]

BUCKET_ROWS = [
    Row(http("GET /buckets/redis/keys?keys=true"), KEYS, LINEAR, like=redis("KEYS *")),
    Row(http("GET /buckets/$rows/keys?keys=stream"), KEYS, LINEAR, like=redis("KEYS *")),
    Row(http("GET /buckets?buckets=true"), KEYS, LINEAR),
    Row(http("GET /buckets/$rows/props"), KEYS, CONSTANT),
    Row(http("GET /riak/$rows"), KEYS, CONSTANT),
    Row(SET_PROPERTIES, KEYS, CONSTANT),
    Row(http("PUT /riak/configured", '{"props":{"ttl_s":2$number}}'), KEYS, CONSTANT),
    Row(http("DELETE /buckets/configured/props"), KEYS, CONSTANT, SET_PROPERTIES),
]

# These routes process the whole collection, even to change one member.
DATA_TYPE_ROWS = [
    Row(http("GET /types/sets/props"), KEYS, CONSTANT),
    Row(http("GET /types/counters/buckets/written/datatypes/$new"), KEYS, CONSTANT, NEW_COUNTER, like=GET),
    Row(http("POST /types/counters/buckets/written/datatypes/$scratch", '{"increment":1}'), KEYS, CONSTANT, like=redis("INCR $scratch")),
    Row(http("POST /types/counters/buckets/written/datatypes", '{"increment":1}'), KEYS, CONSTANT, like=redis("INCR $new")),
    Row(http("DELETE /types/counters/buckets/written/datatypes/$new"), KEYS, CONSTANT, NEW_COUNTER),
    Row(http("GET /types/sets/buckets/redis/datatypes/$set"), MEMBERS, LINEAR, like=redis("SMEMBERS $set")),
    Row(
        http("POST /types/sets/buckets/redis/datatypes/$set", '{"add":"extra"}'),
        MEMBERS,
        LINEAR,
        redis("SREM $set extra"),
        like=redis("SADD $set extra"),
    ),
    Row(http("POST /types/sets/buckets/written/datatypes", '{"add":"a"}'), KEYS, CONSTANT, like=redis("SADD $new a")),
    Row(http("DELETE /types/sets/buckets/redis/datatypes/$new"), MEMBERS, LINEAR, redis("COPY $set $new"), like=redis("DEL $new")),
    Row(http("GET /types/maps/buckets/redis/datatypes/$hash"), MEMBERS, LINEAR, like=redis("HGETALL $hash")),
    Row(
        http("POST /types/maps/buckets/redis/datatypes/$hash", '{"update":{"name_register":"a$number"}}'),
        MEMBERS,
        LINEAR,
        like=redis("HSET $hash name a$number"),
    ),
    Row(http("POST /types/maps/buckets/written/datatypes", '{"update":{"a_register":"b"}}'), KEYS, CONSTANT, like=redis("HSET $new a b")),
    Row(http("DELETE /types/maps/buckets/redis/datatypes/$new"), MEMBERS, LINEAR, redis("COPY $hash $new"), like=redis("DEL $new")),
]

MONITORING_ROWS = [
    Row(http("GET /ping"), KEYS, CONSTANT, like=redis("PING")),
    Row(http("GET /healthz"), KEYS, CONSTANT, like=redis("PING")),
    Row(http("GET /readyz"), KEYS, CONSTANT, like=redis("PING")),
    Row(http("GET /metrics"), KEYS, CONSTANT, like=redis("INFO")),
    Row(http("GET /stats"), KEYS, CONSTANT),
    Row(http("GET /openapi.json"), KEYS, CONSTANT),
    Row(http("GET /"), KEYS, CONSTANT),
    Row(http("GET /v1/status"), KEYS, CONSTANT, like=redis("INFO")),
    Row(http("GET /v1/ring"), KEYS, CONSTANT),
    Row(http("GET /v1/explain?bucket=redis&key=$key"), KEYS, CONSTANT),
    Row(http("GET /v1/explain/redis/$hash"), MEMBERS, LINEAR),
    Row(http("GET /v1/usage"), KEYS, CONSTANT),
    Row(http("GET /v1/top"), KEYS, CONSTANT),
    Row(http("GET /v1/clients"), KEYS, CONSTANT, like=redis("CLIENT LIST")),
    Row(http("GET /v1/jobs"), KEYS, CONSTANT),
    Row(http("GET /v1/settings"), KEYS, CONSTANT),
    Row(http("GET /v1/report"), KEYS, CONSTANT),
    Row(http("GET /v1/me"), KEYS, CONSTANT),
    Row(http("GET /v1/buckets"), KEYS, CONSTANT),
    Row(http("GET /v1/keys?bucket=redis&limit=10"), KEYS, CONSTANT, like=redis("SCAN 0")),
    Row(http("GET /v1/keys?bucket=$rows&limit=10"), KEYS, CONSTANT, like=RANGE),
    Row(http("GET /v1/key?bucket=redis&key=$hash"), MEMBERS, LINEAR, like=redis("HSCAN $hash 0")),
    Row(http("POST /v1/repair?partition=0"), KEYS, CONSTANT),
    Row(http("GET /v1/repair/$result"), KEYS, CONSTANT, start_repair),
    Row(http("DELETE /v1/repair/$result"), KEYS, CONSTANT, start_repair),
]

# The listings come first, because the writes add keys.
ROWS = [*BUCKET_ROWS, *MONITORING_ROWS, *QUERY_ROWS, *OBJECT_ROWS, *DATA_TYPE_ROWS]
