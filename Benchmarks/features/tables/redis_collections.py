"""Redis commands on hashes, lists, sets and streams."""

from ..actions import redis
from ..row import CONSTANT, LINEAR, Row
from ..sizes import MEMBERS

ADD_FIELD = redis("HSET $hash extra $value")
ADD_EXPIRING_FIELD = redis("HSETEX $expiring EX 86400 FIELDS 1 $member $value")
PERSIST_FIELD = redis("HPERSIST $expiring FIELDS 1 $member")
PUSH = redis("RPUSH $list extra")
PUSH_LEFT = redis("LPUSH $list extra")
POP = redis("RPOP $list")
POP_LEFT = redis("LPOP $list")
ADD_ENTRY = redis("XADD $queue * field $value")
ADD_CAPPED_ENTRY = redis("XADD $queue MAXLEN $members * field $value")

HASH_ROWS = [
    Row(redis("HGET $hash $member"), MEMBERS, CONSTANT, title="`HGET`"),
    Row(redis("HMGET $hash $member $middle_member"), MEMBERS, CONSTANT),
    Row(redis("HEXISTS $hash $member"), MEMBERS, CONSTANT),
    Row(redis("HSTRLEN $hash $member"), MEMBERS, CONSTANT),
    Row(redis("HLEN $hash"), MEMBERS, CONSTANT),
    Row(redis("HRANDFIELD $hash"), MEMBERS, CONSTANT),
    Row(redis("HSCAN $hash 0"), MEMBERS, CONSTANT),
    Row(redis("HGETALL $hash"), MEMBERS, LINEAR),
    Row(redis("HKEYS $hash"), MEMBERS, LINEAR),
    Row(redis("HVALS $hash"), MEMBERS, LINEAR),
    Row(redis("HSET $hash $member $number"), MEMBERS, CONSTANT, title="`HSET`"),
    Row(redis("HMSET $hash $member a$number"), MEMBERS, CONSTANT),
    Row(redis("HSETNX $hash $member 1"), MEMBERS, CONSTANT, redis("HDEL $hash $member")),
    Row(redis("HINCRBY $hash $member 1"), MEMBERS, CONSTANT, redis("HSET $hash $member 1")),
    Row(redis("HINCRBYFLOAT $hash $member 0.5"), MEMBERS, CONSTANT, redis("HSET $hash $member 1")),
    Row(redis("HDEL $hash extra"), MEMBERS, CONSTANT, ADD_FIELD),
    Row(redis("HGETDEL $hash FIELDS 1 extra"), MEMBERS, CONSTANT, ADD_FIELD),
    Row(ADD_EXPIRING_FIELD, MEMBERS, CONSTANT),
    Row(redis("HGET $expiring $member"), MEMBERS, CONSTANT),
    Row(redis("HTTL $expiring FIELDS 1 $member"), MEMBERS, CONSTANT),
    Row(redis("HPTTL $expiring FIELDS 1 $member"), MEMBERS, CONSTANT),
    Row(redis("HEXPIRETIME $expiring FIELDS 1 $member"), MEMBERS, CONSTANT),
    Row(redis("HPEXPIRETIME $expiring FIELDS 1 $member"), MEMBERS, CONSTANT),
    Row(PERSIST_FIELD, MEMBERS, CONSTANT, ADD_EXPIRING_FIELD),
    Row(redis("HGETEX $expiring EX 86400 FIELDS 1 $member"), MEMBERS, CONSTANT, PERSIST_FIELD),
    Row(redis("HEXPIRE $expiring 86400 FIELDS 1 $member"), MEMBERS, CONSTANT, PERSIST_FIELD),
    Row(redis("HPEXPIRE $expiring 86400000 FIELDS 1 $member"), MEMBERS, CONSTANT, PERSIST_FIELD),
    Row(redis("HEXPIREAT $expiring 4000000000 FIELDS 1 $member"), MEMBERS, CONSTANT, PERSIST_FIELD),
    Row(redis("HPEXPIREAT $expiring 4000000000000 FIELDS 1 $member"), MEMBERS, CONSTANT, PERSIST_FIELD),
    # This command must check every field for expiry.
    Row(redis("HLEN $expiring"), MEMBERS, LINEAR),
]

LIST_ROWS = [
    Row(redis("LLEN $list"), MEMBERS, CONSTANT),
    Row(redis("LINDEX $list $middle"), MEMBERS, CONSTANT),
    Row(redis("LRANGE $list 0 9"), MEMBERS, CONSTANT),
    Row(redis("LRANGE $list 0 -1"), MEMBERS, LINEAR),
    Row(redis("LPOS $list $middle_member"), MEMBERS, LINEAR),
    Row(redis("LSET $list $middle $middle_member"), MEMBERS, CONSTANT, redis("LSET $list $middle other")),
    Row(redis("LINSERT $list AFTER $middle_member extra"), MEMBERS, LINEAR, redis("LREM $list 0 extra")),
    Row(redis("LREM $list 0 extra"), MEMBERS, LINEAR, PUSH),
    Row(PUSH, MEMBERS, CONSTANT, POP),
    Row(PUSH_LEFT, MEMBERS, CONSTANT, POP_LEFT),
    Row(redis("RPUSHX $list extra"), MEMBERS, CONSTANT, POP),
    Row(redis("LPUSHX $list extra"), MEMBERS, CONSTANT, POP_LEFT),
    Row(POP, MEMBERS, CONSTANT, PUSH),
    Row(POP_LEFT, MEMBERS, CONSTANT, PUSH_LEFT),
    Row(redis("BRPOP $list 1"), MEMBERS, CONSTANT, PUSH),
    Row(redis("BLPOP $list 1"), MEMBERS, CONSTANT, PUSH_LEFT),
    Row(redis("LMPOP 1 $list RIGHT"), MEMBERS, CONSTANT, PUSH),
    Row(redis("BLMPOP 1 1 $list RIGHT"), MEMBERS, CONSTANT, PUSH),
    Row(redis("LTRIM $list 0 -2"), MEMBERS, CONSTANT, PUSH),
    Row(redis("LMOVE $list $scratch RIGHT LEFT"), MEMBERS, CONSTANT, PUSH),
    Row(redis("BLMOVE $list $scratch RIGHT LEFT 1"), MEMBERS, CONSTANT, PUSH),
    Row(redis("RPOPLPUSH $list $scratch"), MEMBERS, CONSTANT, PUSH),
    Row(redis("BRPOPLPUSH $list $scratch 1"), MEMBERS, CONSTANT, PUSH),
]

SET_ROWS = [
    Row(redis("SCARD $set"), MEMBERS, CONSTANT),
    Row(redis("SISMEMBER $set $member"), MEMBERS, CONSTANT),
    Row(redis("SMISMEMBER $set $member $middle_member"), MEMBERS, CONSTANT),
    Row(redis("SRANDMEMBER $set"), MEMBERS, CONSTANT),
    Row(redis("SSCAN $set 0"), MEMBERS, CONSTANT),
    Row(redis("SMEMBERS $set"), MEMBERS, LINEAR),
    Row(redis("SADD $set $member"), MEMBERS, CONSTANT, redis("SREM $set $member")),
    Row(redis("SREM $set extra"), MEMBERS, CONSTANT, redis("SADD $set extra")),
    Row(redis("SMOVE $set $scratch extra"), MEMBERS, CONSTANT, redis("SADD $set extra")),
    Row(redis("SINTER $set $scratch"), MEMBERS, CONSTANT, redis("SADD $scratch $middle_member")),
    Row(redis("SINTERCARD 2 $set $set"), MEMBERS, LINEAR),
    Row(redis("SINTERSTORE $scratch $set $set"), MEMBERS, LINEAR),
    Row(redis("SUNION $set $set"), MEMBERS, LINEAR),
    Row(redis("SUNIONSTORE $scratch $set $set"), MEMBERS, LINEAR),
    Row(redis("SDIFF $set $new"), MEMBERS, LINEAR),
    Row(redis("SDIFFSTORE $scratch $set $new"), MEMBERS, LINEAR),
    # This row removes random members, so it follows the rows that name them.
    Row(redis("SPOP $set"), MEMBERS, CONSTANT, redis("SADD $set $new")),
]

STREAM_ROWS = [
    Row(redis("XLEN $stream"), MEMBERS, CONSTANT),
    Row(redis("XRANGE $stream $middle + COUNT 5"), MEMBERS, CONSTANT),
    Row(redis("XRANGE $stream - +"), MEMBERS, LINEAR),
    Row(redis("XREVRANGE $stream + - COUNT 5"), MEMBERS, CONSTANT),
    Row(redis("XREAD COUNT 5 STREAMS $stream $middle"), MEMBERS, CONSTANT),
    Row(redis("XINFO STREAM $stream"), MEMBERS, CONSTANT),
    Row(redis("XINFO GROUPS $stream"), MEMBERS, CONSTANT),
    # These two commands count the pending entries of each consumer.
    Row(redis("XINFO CONSUMERS $stream group"), MEMBERS, LINEAR),
    Row(redis("XPENDING $stream group"), MEMBERS, LINEAR),
    Row(redis("XPENDING $stream group - + 5"), MEMBERS, CONSTANT),
    Row(redis("XCLAIM $stream group consumer 0 $middle"), MEMBERS, CONSTANT),
    Row(redis("XAUTOCLAIM $stream group consumer 0 $middle COUNT 1"), MEMBERS, CONSTANT),
    Row(redis("XACK $stream group $middle"), MEMBERS, CONSTANT, redis("XCLAIM $stream group consumer 0 $middle FORCE")),
    Row(redis("XSETID $stream $members-1$number"), MEMBERS, CONSTANT),
    Row(redis("XGROUP CREATE $stream other $$"), MEMBERS, CONSTANT, redis("XGROUP DESTROY $stream other")),
    Row(redis("XREADGROUP GROUP group consumer COUNT 1 STREAMS $queue >"), MEMBERS, CONSTANT, ADD_CAPPED_ENTRY),
    Row(ADD_CAPPED_ENTRY, MEMBERS, CONSTANT),
    Row(redis("XTRIM $queue MAXLEN $members"), MEMBERS, CONSTANT, ADD_ENTRY),
    Row(redis("XDEL $queue $result"), MEMBERS, CONSTANT, ADD_ENTRY),
]

ROWS = [*HASH_ROWS, *LIST_ROWS, *SET_ROWS, *STREAM_ROWS]
