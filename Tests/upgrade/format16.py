"""The data directory of a killed node of 0.10.0, with a counter, a set, and values and fields that expire.

format16.py record OLD   makes format16.tar.xz anew
format16.py check NEW    serves a copy with another program: everything is there, and the directory keeps format 16
"""

import sys

from single import lua, record_or_check

YEAR_2100 = 4_102_444_800
RECORDED = [
    "INCRBY count 7 -> :7",
    "SADD set a b -> :2",
    f"SET lasting v EXAT {YEAR_2100} -> +OK",
    "SET brief v PX 1 -> +OK",
    "HSET short a 1 b 2 -> :2",
    lua(f"r('HEXPIREAT', 'short', {YEAR_2100}, 'FIELDS', 1, 'a')[1]", 1),
]
CHECKS = [
    "SCARD set -> :2",
    f"EXPIRETIME lasting -> :{YEAR_2100}",
    "EXISTS brief -> :0",
    lua("r('HEXPIRETIME', 'short', 'FIELDS', 1, 'a')[1]", YEAR_2100),
]
TALKS = [[*CHECKS, f"INCR count -> :{count}"] for count in (8, 9)]
record_or_check(sys.argv[1], "format16", "0.10.0", "|".join(RECORDED), ["|".join(talk) for talk in TALKS])
