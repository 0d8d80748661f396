"""Redis commands on keys of any type, on strings and on the whole database."""

from ..actions import Action, Interface, redis
from ..row import CONSTANT, LINEAR, Row, State
from ..session import Session
from ..sizes import BATCH, KEYS, KILOBYTES, MEMBERS
from ..store import run_commands

SET_SCRATCH = redis("SET $scratch $value")
SET_EXPIRING = redis("SET $scratch $value EX 86400")
SET_LONG = redis("SET $scratch $long_value")
SET_BATCH = redis("MSET $scratch_pairs")
DELETE_SCRATCH = redis("DEL $scratch")
COPY_HASH = redis("COPY $hash $scratch REPLACE")
NEW_HASH = redis("COPY $hash $new")
NEW_STRING = redis("SET $new $long_value")


def scan_next_page(session: Session) -> None:
    session.result, _ = run_commands(session.redis, [["SCAN", session.result or 0]])


NEXT_PAGE = Action(Interface.REDIS, "SCAN cursor", scan_next_page)

KEY_ROWS = [
    Row(redis("EXISTS $hash"), MEMBERS, CONSTANT),
    Row(redis("EXISTS $string"), KILOBYTES, CONSTANT),
    Row(redis("TYPE $hash"), MEMBERS, CONSTANT),
    Row(redis("TOUCH $hash"), MEMBERS, CONSTANT),
    Row(redis("TTL $hash"), MEMBERS, CONSTANT),
    Row(redis("PTTL $string"), KILOBYTES, CONSTANT),
    Row(redis("EXPIRETIME $key"), KEYS, CONSTANT),
    Row(redis("PEXPIRETIME $key"), KEYS, CONSTANT),
    Row(redis("EXPIRE $hash 86400"), MEMBERS, CONSTANT, redis("PERSIST $hash")),
    Row(redis("PERSIST $hash"), MEMBERS, CONSTANT, redis("EXPIRE $hash 86400")),
    # A change of the TTL replicates a string.
    Row(redis("EXPIRE $scratch 86400"), KILOBYTES, LINEAR, SET_LONG),
    Row(redis("PEXPIRE $scratch 86400000"), KEYS, CONSTANT, SET_SCRATCH),
    Row(redis("EXPIREAT $scratch 4000000000"), KEYS, CONSTANT, SET_SCRATCH),
    Row(redis("PEXPIREAT $scratch 4000000000000"), KEYS, CONSTANT, SET_SCRATCH),
    Row(redis("DEL $scratch"), KEYS, CONSTANT, SET_SCRATCH),
    Row(redis("DEL $scratch"), MEMBERS, LINEAR, COPY_HASH),
    Row(redis("DEL $scratch_keys"), BATCH, LINEAR, SET_BATCH, title="`DEL`"),
    Row(redis("UNLINK $scratch"), KILOBYTES, LINEAR, SET_LONG),
    Row(COPY_HASH, MEMBERS, LINEAR),
    Row(redis("RENAME $scratch $new"), MEMBERS, LINEAR, COPY_HASH),
    Row(redis("RENAMENX $scratch $new"), KEYS, CONSTANT, SET_SCRATCH),
    Row(redis("MOVE $new 1"), MEMBERS, LINEAR, NEW_HASH),
    Row(redis("DUMP $hash"), MEMBERS, LINEAR),
    Row(redis("RESTORE $scratch 0 $result REPLACE"), MEMBERS, LINEAR, redis("DUMP $hash")),
    Row(redis("MEMORY USAGE $hash"), MEMBERS, CONSTANT),
    Row(redis("OBJECT ENCODING $hash"), MEMBERS, CONSTANT),
    Row(redis("SORT $list ALPHA STORE $scratch"), MEMBERS, LINEAR),
    Row(redis("SORT_RO $set ALPHA LIMIT 0 10"), MEMBERS, LINEAR),
]

STRING_ROWS = [
    Row(redis("GET $key"), KEYS, CONSTANT),
    Row(redis("GET $string"), KILOBYTES, LINEAR),
    Row(SET_SCRATCH, KEYS, CONSTANT),
    Row(SET_LONG, KILOBYTES, LINEAR),
    Row(redis("SETEX $scratch 86400 $value"), KEYS, CONSTANT),
    Row(redis("PSETEX $scratch 86400000 $value"), KEYS, CONSTANT),
    Row(redis("SETNX $scratch $value"), KEYS, CONSTANT, DELETE_SCRATCH),
    Row(redis("GETSET $key $value"), KEYS, CONSTANT),
    Row(redis("GETDEL $scratch"), KEYS, CONSTANT, SET_SCRATCH),
    Row(redis("GETEX $scratch PERSIST"), KEYS, CONSTANT, SET_EXPIRING),
    Row(redis("DELIFEQ $scratch $value"), KEYS, CONSTANT, SET_SCRATCH),
    Row(redis("MGET $keys"), BATCH, LINEAR, title="`MGET`"),
    Row(SET_BATCH, BATCH, LINEAR, title="`MSET`"),
    Row(redis("MSETNX $scratch_pairs"), BATCH, LINEAR, redis("DEL $scratch_keys")),
    Row(redis("INCR $scratch"), KEYS, CONSTANT),
    Row(redis("INCRBY $scratch 5"), KEYS, CONSTANT),
    Row(redis("INCRBYFLOAT $scratch 0.5"), KEYS, CONSTANT),
    Row(redis("DECR $scratch"), KEYS, CONSTANT),
    Row(redis("DECRBY $scratch 5"), KEYS, CONSTANT),
    Row(redis("LCS $key $key"), KEYS, CONSTANT),
    # After the first partial change, the nodes cache the string and replicate only its changes.
    Row(redis("SETRANGE $string 500 $value"), KILOBYTES, CONSTANT),
    Row(redis("APPEND $string x"), KILOBYTES, CONSTANT),
    Row(redis("STRLEN $string"), KILOBYTES, CONSTANT),
    Row(redis("GETRANGE $string 500 599"), KILOBYTES, CONSTANT),
    Row(redis("SUBSTR $string 500 599"), KILOBYTES, CONSTANT),
    Row(redis("SETBIT $string 4000 1"), KILOBYTES, CONSTANT, redis("SETBIT $string 4000 0")),
    Row(redis("GETBIT $string 4000"), KILOBYTES, CONSTANT),
    Row(redis("BITFIELD $string INCRBY u8 4000 1"), KILOBYTES, CONSTANT),
    Row(redis("BITFIELD_RO $string GET u8 4000"), KILOBYTES, CONSTANT),
    Row(redis("BITPOS $string 1"), KILOBYTES, CONSTANT),
    Row(redis("BITCOUNT $string"), KILOBYTES, LINEAR),
    Row(redis("BITOP NOT $scratch $string"), KILOBYTES, LINEAR),
    Row(redis("PFCOUNT $hll"), MEMBERS, CONSTANT),
    # A write replicates the whole HyperLogLog, which grows with its members until it has 12 kB.
    Row(redis("PFADD $hll $new"), MEMBERS, LINEAR),
    Row(redis("PFMERGE $scratch $hll"), MEMBERS, LINEAR, DELETE_SCRATCH),
]

DATABASE_ROWS = [
    Row(NEXT_PAGE, KEYS, CONSTANT, title="`SCAN`, one page"),
    Row(redis("SCAN 0 COUNT 100"), KEYS, CONSTANT),
    Row(redis("KEYS *"), KEYS, LINEAR),
    Row(redis("RANDOMKEY"), KEYS, CONSTANT),
    Row(redis("DBSIZE"), KEYS, CONSTANT),
    Row(redis("SELECT 2; FLUSHDB"), KEYS, CONSTANT, redis("SELECT 2; SET $key $value")),
    Row(redis("FLUSHALL"), KEYS, LINEAR, state=State.UNSHARED, title="`FLUSHALL`"),
]

UNCACHED_ROWS = [
    Row(redis("GET $key"), KEYS, CONSTANT, state=State.UNCACHED),
    Row(redis("GET $new"), KILOBYTES, LINEAR, NEW_STRING, state=State.UNCACHED),
    Row(redis("EXISTS $new"), KILOBYTES, CONSTANT, NEW_STRING, state=State.UNCACHED),
    Row(redis("TTL $new"), KILOBYTES, CONSTANT, NEW_STRING, state=State.UNCACHED),
    Row(redis("EXISTS $new"), MEMBERS, CONSTANT, NEW_HASH, state=State.UNCACHED),
    Row(redis("TTL $new"), MEMBERS, CONSTANT, NEW_HASH, state=State.UNCACHED),
    Row(redis("TYPE $new"), MEMBERS, CONSTANT, redis("COPY $set $new"), state=State.UNCACHED),
    # The first command on a member loads the whole collection.
    Row(redis("HGET $new $member"), MEMBERS, LINEAR, NEW_HASH, state=State.UNCACHED, title="`HGET`, uncached"),
    Row(redis("HSET $new $member $value"), MEMBERS, LINEAR, NEW_HASH, state=State.UNCACHED),
    Row(redis("LPOP $new"), MEMBERS, LINEAR, redis("COPY $list $new"), state=State.UNCACHED),
    Row(redis("ZSCORE $new $member"), MEMBERS, LINEAR, redis("COPY $zset $new"), state=State.UNCACHED),
]

FLUSHED_ROWS = [
    Row(redis("FLUSHALL"), KEYS, CONSTANT, SET_SCRATCH, state=State.FLUSHED),
    Row(redis("FLUSHDB"), KEYS, CONSTANT, SET_SCRATCH, state=State.FLUSHED),
    Row(redis("KEYS *"), KEYS, CONSTANT, SET_SCRATCH, state=State.FLUSHED),
    Row(redis("SCAN 0"), KEYS, CONSTANT, SET_SCRATCH, state=State.FLUSHED),
    Row(redis("RANDOMKEY"), KEYS, CONSTANT, SET_SCRATCH, state=State.FLUSHED),
    Row(redis("DBSIZE"), KEYS, CONSTANT, state=State.FLUSHED),
    Row(redis("EXISTS $key"), KEYS, CONSTANT, state=State.FLUSHED),
    Row(redis("SET $key $value"), KEYS, CONSTANT, state=State.FLUSHED),
]

ROWS = [*DATABASE_ROWS, *KEY_ROWS, *STRING_ROWS, *UNCACHED_ROWS, *FLUSHED_ROWS]
