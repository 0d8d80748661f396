"""Redis transactions, scripts, messages, connections and server information, and Gyre's own commands."""

from ..actions import Action, Interface, redis
from ..row import CONSTANT, LINEAR, Row, State
from ..session import Session
from ..sizes import KEYS, MEMBERS
from ..store import run_commands


def connect_and_quit(session: Session) -> None:
    with session.store.client() as client:
        run_commands(client, [["QUIT"]])


SCRIPT_ROWS = [
    Row(redis("MULTI; HSET $hash $member $number; INCR $scratch; EXEC"), MEMBERS, CONSTANT),
    Row(redis("WATCH $hash; MULTI; HSET $hash $member $number; EXEC"), MEMBERS, CONSTANT),
    Row(redis("WATCH $hash; UNWATCH"), MEMBERS, CONSTANT),
    Row(redis("MULTI; DISCARD"), KEYS, CONSTANT),
    Row(redis("EVAL $script 1 $hash $member"), MEMBERS, CONSTANT),
    Row(redis("EVAL_RO $script 1 $hash $member"), MEMBERS, CONSTANT),
    Row(redis("EVALSHA $sha 1 $hash $member"), MEMBERS, CONSTANT),
    Row(redis("EVALSHA_RO $sha 1 $hash $member"), MEMBERS, CONSTANT),
    Row(redis("FCALL read 1 $hash $member"), MEMBERS, CONSTANT),
    Row(redis("FCALL_RO read 1 $hash $member"), MEMBERS, CONSTANT),
    Row(redis("SCRIPT LOAD $script"), KEYS, CONSTANT),
    Row(redis("SCRIPT EXISTS $sha"), KEYS, CONSTANT),
    Row(redis("FUNCTION LOAD REPLACE $library"), KEYS, CONSTANT),
    Row(redis("FUNCTION LIST"), KEYS, CONSTANT),
]

MESSAGE_ROWS = [
    Row(redis("SUBSCRIBE channel; UNSUBSCRIBE channel"), KEYS, CONSTANT),
    Row(redis("PSUBSCRIBE channel*; PUNSUBSCRIBE channel*"), KEYS, CONSTANT),
    Row(redis("SSUBSCRIBE channel; SUNSUBSCRIBE channel"), KEYS, CONSTANT),
    Row(redis("PUBLISH channel $value"), KEYS, CONSTANT),
    Row(redis("SPUBLISH channel $value"), KEYS, CONSTANT),
    Row(redis("PUBSUB CHANNELS"), KEYS, CONSTANT),
]

CONNECTION_ROWS = [
    Row(Action(Interface.REDIS, "QUIT on a new connection", connect_and_quit), KEYS, CONSTANT),
    Row(redis("PING"), KEYS, CONSTANT),
    Row(redis("ECHO $value"), KEYS, CONSTANT),
    Row(redis("HELLO 3"), KEYS, CONSTANT),
    Row(redis("AUTH ada $secret"), KEYS, CONSTANT),
    Row(redis("SELECT 1"), KEYS, CONSTANT),
    Row(redis("RESET"), KEYS, CONSTANT),
    Row(redis("MONITOR; RESET"), KEYS, CONSTANT),
    Row(redis("CLIENT SETNAME name"), KEYS, CONSTANT),
    Row(redis("CLIENT LIST"), KEYS, CONSTANT),
    Row(redis("SET $scratch $value; WAIT 1 0"), KEYS, CONSTANT),
    Row(redis("SET $scratch $value; WAITAOF 1 0 0"), KEYS, CONSTANT),
]

INFORMATION_ROWS = [
    Row(redis("INFO"), KEYS, CONSTANT),
    Row(redis("TIME"), KEYS, CONSTANT),
    Row(redis("ROLE"), KEYS, CONSTANT),
    Row(redis("COMMAND"), KEYS, CONSTANT),
    Row(redis("CONFIG GET maxmemory"), KEYS, CONSTANT),
    Row(redis("ACL LIST"), KEYS, CONSTANT),
    Row(redis("LATENCY HISTOGRAM ping"), KEYS, CONSTANT),
    Row(redis("MODULE LIST"), KEYS, CONSTANT),
    Row(redis("SLOWLOG LEN"), KEYS, CONSTANT),
    Row(redis("SENTINEL GET-MASTER-ADDR-BY-NAME gyre"), KEYS, CONSTANT),
]

CLUSTER_ROWS = [
    Row(redis("CLUSTER SLOTS"), KEYS, CONSTANT, state=State.CLUSTER_MODE),
    Row(redis("CLUSTER INFO"), KEYS, CONSTANT, state=State.CLUSTER_MODE),
    # Slots do not determine where keys are stored, so this command lists all keys.
    Row(redis("CLUSTER COUNTKEYSINSLOT 0"), KEYS, LINEAR, state=State.CLUSTER_MODE),
    Row(redis("ASKING"), KEYS, CONSTANT, state=State.CLUSTER_MODE),
    Row(redis("READONLY"), KEYS, CONSTANT, state=State.CLUSTER_MODE),
    Row(redis("READWRITE"), KEYS, CONSTANT, state=State.CLUSTER_MODE),
    Row(redis("RESTORE-ASKING $key 0 $result REPLACE"), KEYS, CONSTANT, redis("DUMP $key"), state=State.CLUSTER_MODE),
    Row(redis("GYRE.STANDALONE"), KEYS, CONSTANT, state=State.CLUSTER_MODE),
]

GYRE_ROWS = [
    Row(redis("GYRE.GET $rows $row"), KEYS, CONSTANT, like=redis("GET $key")),
    Row(redis("GYRE.PUT written $new $value INDEX number_int $number"), KEYS, CONSTANT, like=redis("SET $scratch $value")),
    Row(redis("GYRE.DEL written $new $result"), KEYS, CONSTANT, redis("GYRE.PUT written $new $value")),
    Row(redis("GYRE.QUERY $rows PREFIX g0/ LIMIT 10"), KEYS, CONSTANT, like=redis("ZRANGE $zset 0 9")),
    Row(redis("GYRE.QUERY $rows INDEX number_int TERM $term"), KEYS, CONSTANT, like=redis("ZRANGEBYSCORE $zset $middle $middle")),
    Row(redis("GYRE.QUERY $rows FROM $row LIMIT 1"), KEYS, CONSTANT, state=State.UNCACHED),
]

ROWS = [*SCRIPT_ROWS, *MESSAGE_ROWS, *CONNECTION_ROWS, *INFORMATION_ROWS, *CLUSTER_ROWS, *GYRE_ROWS]
