"""Compares three nodes with three Valkey servers. On both sides, a write is acknowledged only after two disks have synced it."""

import argparse
import shlex
from statistics import median

from rig import Client, Rig, resp_ports, until

SCRIPT = "local~n=redis.call('INCR',KEYS[1])~redis.call('EXPIRE',KEYS[1],3600)~return~n"
ROWS = {
    "SET": "SET s:KEY VALUE100",
    "GET": "GET s:KEY",
    "INCR": "INCR n:KEY",
    "HSET": "HSET h:KEY field VALUE100",
    "EXEC": "MULTI|INCR n:KEY|INCR n:KEY|EXEC",
    "script": f"EVAL {SCRIPT} 1 n:KEY",
}
FILLED_BY = {"GET": "SET", "EXEC": "INCR", "script": "INCR"}
# With `appendfsync always`, a replica acknowledges a write only after it has synced it, so WAIT is sufficient. WAITAOF gives the same
# guarantee but also waits for a timer, which would understate Valkey's rate.
WAIT_FOR_REPLICA = "|WAIT 1 0"


def twin(rig: Rig, program: str) -> int:
    """The port of a primary with two replicas."""
    *wrapper, binary = shlex.split(program)

    def start(*role: object) -> int:
        server = rig.redis("--appendonly", "yes", "--appendfsync", "always", *role, binary=binary, start=False)
        server.wrapper = wrapper
        server.start()
        return server.port

    primary = start("--repl-diskless-sync-delay", 0)
    for _ in range(2):
        start("--replicaof", "127.0.0.1", primary)
    with Client(primary) as client:
        until(lambda: client("INFO", "replication").count("state=online") == 2, "both replicas are online")
    return primary


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("valkey", help="valkey-server; - compares the others with the first")
    parser.add_argument("gyre", nargs="+")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--clients", type=int, default=64)
    parser.add_argument("--only", default=",".join(ROWS))
    parser.add_argument("--slow", action="store_true", help="a sync takes a millisecond")
    options = parser.parse_args()
    with Rig() as rig:
        before = rig.slow if options.slow else ""
        sides = [] if options.valkey == "-" else [([twin(rig, before + options.valkey)], WAIT_FOR_REPLICA)]
        sides += [(resp_ports(rig.cluster(before + program)), "") for program in options.gyre]
        for fill in sorted({FILLED_BY.get(row, row) for row in options.only.split(",")}):
            for ports, wait in sides:
                rig.load(ports, "|".join([ROWS[fill].replace("KEY", "NEXT")] * 16) + wait, 60)
        for row in options.only.split(","):
            runs = [
                [rig.load(ports, ROWS[row] + wait * (row != "GET"), options.seconds, clients=options.clients).rate for ports, wait in sides]
                for _ in range(options.rounds)
            ]
            rates = [median(side) for side in zip(*runs, strict=True)]
            print(f"{row:8}", *(f"{rate:8.0f}/s {rate / rates[0]:.2f} x" for rate in rates), flush=True)


if __name__ == "__main__":
    main()
