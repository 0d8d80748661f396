"""The data directory of a killed node of 0.7.0, with streams that have no header: a short one, and one in a journal.

format13.py record OLD   makes format13.tar.xz anew
format13.py check NEW    serves a copy with another program: the entries are there, and groups read them
"""

import sys

from single import lua, record_or_check

ENTRIES = [("short", 5)] + [("long", number) for number in range(1, 301)]
RECORDED = "|".join(lua(f"r('XADD', '{key}', {number}, 'f', 'v{number}')", f"{number}-0") for key, number in ENTRIES)
READ = "r('XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', 200, 'STREAMS', 'long', '>')[1][2]"
TALKS = [
    "XLEN long -> :300|XDEL short 5 -> :1|XGROUP CREATE long g 0 -> +OK|" + lua(f"{READ}[200][2][2]", "v200"),
    "XLEN long -> :300|XADD short 5 f v -> -ERR The ID|XACK long g 200 201 -> :1|" + lua(f"#{READ}", 100),
]
record_or_check(sys.argv[1], "format13", "0.7.0", RECORDED, TALKS)
