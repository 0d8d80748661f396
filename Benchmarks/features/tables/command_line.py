"""The subcommands that leave the cluster as it is, and can therefore be repeated."""

import json
from pathlib import Path

from ..actions import gyre, offline, redis
from ..row import CONSTANT, LINEAR, Row, State
from ..session import Session
from ..sizes import BATCH, KEYS, KILOBYTES, MEMBERS

ADD_USER = gyre("user add $user --grant=read:carts")
CREATE_AUTHORITY = offline("certs init --dir=$path")


def write_batch_file(session: Session) -> Path:
    path: Path = session.value("path")
    path.write_text("".join(json.dumps({"op": "get", "key": key}) + "\n" for key in session.value("keys")))
    return path


DATA_ROWS = [
    Row(gyre("get --bucket=redis $key"), KEYS, CONSTANT, like=redis("GET $key")),
    Row(gyre("get --bucket=redis --raw $string"), KILOBYTES, LINEAR, like=redis("GET $string")),
    Row(gyre("put --bucket=written $scratch $value"), KEYS, CONSTANT, like=redis("SET $scratch $value")),
    Row(gyre("delete --bucket=redis $scratch"), KEYS, CONSTANT, redis("SET $scratch $value"), like=redis("DEL $scratch")),
    Row(gyre("incr --bucket=written $scratch"), KEYS, CONSTANT, like=redis("INCR $scratch")),
    Row(gyre("collection --bucket=redis $hash"), MEMBERS, LINEAR, like=redis("HGETALL $hash")),
    Row(gyre("collection --bucket=redis $hash --put=$member=$number"), MEMBERS, LINEAR, like=redis("HSET $hash $member $number")),
    Row(gyre("keys --bucket=redis"), KEYS, LINEAR, like=redis("KEYS *")),
    Row(gyre("query --bucket=$rows"), KEYS, LINEAR),
    Row(gyre("query --bucket=$rows --prefix=g0/ --limit=10"), KEYS, CONSTANT, like=redis("ZRANGE $zset 0 9")),
    Row(gyre("query --bucket=$rows --index=number_int --term=$term"), KEYS, CONSTANT, like=redis("GET $key")),
    Row(gyre("batch --bucket=redis $result"), BATCH, LINEAR, write_batch_file, like=redis("MGET $keys")),
]

INFORMATION_ROWS = [
    Row(gyre("status"), KEYS, CONSTANT),
    Row(gyre("ring"), KEYS, CONSTANT),
    Row(gyre("explain --bucket=redis $key"), KEYS, CONSTANT),
    Row(gyre("usage"), KEYS, CONSTANT),
    Row(gyre("top --once"), KEYS, CONSTANT),
    Row(gyre("clients"), KEYS, CONSTANT),
    Row(gyre("jobs"), KEYS, CONSTANT),
    Row(gyre("report --output=$path"), KEYS, CONSTANT),
    Row(gyre("can-stop"), KEYS, CONSTANT),
    Row(gyre("plan replicas 2"), KEYS, CONSTANT),
]

SETTING_ROWS = [
    Row(gyre("bucket list --all"), KEYS, CONSTANT),
    Row(gyre("bucket show $rows"), KEYS, CONSTANT),
    Row(gyre("bucket set configured ttl=1${number}s"), KEYS, CONSTANT),
    Row(gyre("settings show"), KEYS, CONSTANT),
    Row(gyre("settings set slow=600ms"), KEYS, CONSTANT),
    Row(gyre("settings reset"), KEYS, CONSTANT),
    Row(gyre("strict-redis"), KEYS, CONSTANT),
]

SECURITY_ROWS = [
    Row(gyre("auth"), KEYS, CONSTANT),
    Row(gyre("user list"), KEYS, CONSTANT),
    Row(gyre("user show ada"), KEYS, CONSTANT),
    Row(ADD_USER, KEYS, CONSTANT),
    Row(gyre("user grant $user write:carts"), KEYS, CONSTANT, ADD_USER),
    Row(gyre("user revoke $user read:carts"), KEYS, CONSTANT, ADD_USER),
    Row(gyre("user secret $user"), KEYS, CONSTANT, ADD_USER),
    Row(gyre("user disable $user"), KEYS, CONSTANT, ADD_USER),
    Row(gyre("user enable ada"), KEYS, CONSTANT, gyre("user disable ada")),
    Row(gyre("user remove $user"), KEYS, CONSTANT, ADD_USER),
    Row(CREATE_AUTHORITY, KEYS, CONSTANT),
    Row(offline("certs node n1 --dir=$path"), KEYS, CONSTANT, CREATE_AUTHORITY),
    Row(offline("certs user ada --dir=$path"), KEYS, CONSTANT, CREATE_AUTHORITY),
    Row(offline("certs show $path/ca.pem"), KEYS, CONSTANT, CREATE_AUTHORITY),
]

REGION_ROWS = [
    Row(gyre("region list"), KEYS, CONSTANT, state=State.LINKED),
    Row(gyre("region wait"), KEYS, CONSTANT, redis("SET $key $value"), state=State.LINKED),
]

ROWS = [*DATA_ROWS, *INFORMATION_ROWS, *SETTING_ROWS, *SECURITY_ROWS, *REGION_ROWS]
