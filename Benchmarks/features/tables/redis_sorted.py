"""Redis commands on sorted sets and geospatial indexes."""

from ..actions import redis
from ..row import CONSTANT, LINEAR, Row
from ..sizes import MEMBERS

ADD_LOWEST = redis("ZADD $zset -1 extra")
ADD_HIGHEST = redis("ZADD $zset inf extra")

SORTED_SET_ROWS = [
    Row(redis("ZCARD $zset"), MEMBERS, CONSTANT),
    Row(redis("ZSCORE $zset $member"), MEMBERS, CONSTANT),
    Row(redis("ZMSCORE $zset $member $middle_member"), MEMBERS, CONSTANT),
    Row(redis("ZRANK $zset $middle_member"), MEMBERS, CONSTANT),
    Row(redis("ZREVRANK $zset $middle_member"), MEMBERS, CONSTANT),
    Row(redis("ZCOUNT $zset $middle inf"), MEMBERS, CONSTANT),
    Row(redis("ZLEXCOUNT $lexical [$middle_member +"), MEMBERS, CONSTANT),
    Row(redis("ZRANDMEMBER $zset"), MEMBERS, CONSTANT),
    Row(redis("ZSCAN $zset 0"), MEMBERS, CONSTANT),
    Row(redis("ZRANGE $zset 0 9 WITHSCORES"), MEMBERS, CONSTANT),
    Row(redis("ZRANGE $zset 0 -1 WITHSCORES"), MEMBERS, LINEAR),
    Row(redis("ZREVRANGE $zset 0 9"), MEMBERS, CONSTANT),
    Row(redis("ZRANGEBYSCORE $zset $middle inf LIMIT 0 5"), MEMBERS, CONSTANT),
    Row(redis("ZREVRANGEBYSCORE $zset $middle -inf LIMIT 0 5"), MEMBERS, CONSTANT),
    Row(redis("ZRANGEBYLEX $lexical [$middle_member + LIMIT 0 5"), MEMBERS, CONSTANT),
    Row(redis("ZREVRANGEBYLEX $lexical [$middle_member - LIMIT 0 5"), MEMBERS, CONSTANT),
    Row(redis("ZRANGESTORE $scratch $zset 0 9"), MEMBERS, CONSTANT),
    Row(redis("ZADD $zset 0.$number $middle_member"), MEMBERS, CONSTANT),
    Row(redis("ZINCRBY $zset 1 $member"), MEMBERS, CONSTANT),
    Row(redis("ZREM $zset extra"), MEMBERS, CONSTANT, ADD_LOWEST),
    Row(redis("ZREMRANGEBYRANK $zset 0 0"), MEMBERS, CONSTANT, ADD_LOWEST),
    Row(redis("ZREMRANGEBYSCORE $zset -inf -1"), MEMBERS, CONSTANT, ADD_LOWEST),
    Row(redis("ZREMRANGEBYLEX $lexical [extra [extra"), MEMBERS, CONSTANT, redis("ZADD $lexical 0 extra")),
    Row(redis("ZPOPMIN $zset"), MEMBERS, CONSTANT, ADD_LOWEST),
    Row(redis("ZPOPMAX $zset"), MEMBERS, CONSTANT, ADD_HIGHEST),
    Row(redis("BZPOPMIN $zset 1"), MEMBERS, CONSTANT, ADD_LOWEST),
    Row(redis("BZPOPMAX $zset 1"), MEMBERS, CONSTANT, ADD_HIGHEST),
    Row(redis("ZMPOP 1 $zset MIN"), MEMBERS, CONSTANT, ADD_LOWEST),
    Row(redis("BZMPOP 1 1 $zset MIN"), MEMBERS, CONSTANT, ADD_LOWEST),
    Row(redis("ZINTER 2 $zset $lexical"), MEMBERS, LINEAR),
    Row(redis("ZINTERCARD 2 $zset $lexical"), MEMBERS, LINEAR),
    Row(redis("ZINTERSTORE $scratch 2 $zset $lexical"), MEMBERS, LINEAR),
    Row(redis("ZUNION 2 $zset $lexical"), MEMBERS, LINEAR),
    Row(redis("ZUNIONSTORE $scratch 2 $zset $lexical"), MEMBERS, LINEAR),
    Row(redis("ZDIFF 2 $zset $lexical"), MEMBERS, LINEAR),
    Row(redis("ZDIFFSTORE $scratch 2 $zset $new"), MEMBERS, LINEAR),
]

# Each search finds one point.
GEO_ROWS = [
    Row(redis("GEOADD $geo 0 50 extra"), MEMBERS, CONSTANT, redis("ZREM $geo extra")),
    Row(redis("GEOPOS $geo $member"), MEMBERS, CONSTANT),
    Row(redis("GEOHASH $geo $member"), MEMBERS, CONSTANT),
    Row(redis("GEODIST $geo $member $middle_member"), MEMBERS, CONSTANT),
    Row(redis("GEOSEARCH $geo FROMMEMBER $member BYRADIUS 500 m"), MEMBERS, CONSTANT),
    Row(redis("GEOSEARCHSTORE $scratch $geo FROMMEMBER $member BYBOX 500 500 m"), MEMBERS, CONSTANT),
    Row(redis("GEORADIUS $geo 0.05 0 500 m"), MEMBERS, CONSTANT),
    Row(redis("GEORADIUS_RO $geo 0.05 0 500 m"), MEMBERS, CONSTANT),
    Row(redis("GEORADIUSBYMEMBER $geo $member 500 m"), MEMBERS, CONSTANT),
    Row(redis("GEORADIUSBYMEMBER_RO $geo $member 500 m"), MEMBERS, CONSTANT),
]

ROWS = [*SORTED_SET_ROWS, *GEO_ROWS]
