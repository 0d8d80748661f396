"""The data directory of a killed node of 0.8.0, with a list that was full.

format14.py record OLD   makes format14.tar.xz anew
format14.py check NEW    serves a copy with another program: the elements are there, and the list goes on in segments
"""

import sys

from single import lua, record_or_check

JOB = "string.rep('x', 4000) .. "


def push(first, last):
    return lua(f"(function() for n = {first}, {last} do r('RPUSH', 'long', {JOB} n) end return r('LLEN', 'long') end)()", last)


def has(index, number):
    return lua(f"r('LINDEX', 'long', {index}) == {JOB} {number}", "true")


RECORDED = [push(1, 8000), push(8001, 8314), f"RPUSH long {'x' * 4004} -> -TOOLARGE"]
TALKS = [[has(8313, 8314), push(8315, 9000), "LTRIM long 1 -1 -> +OK"], ["LLEN long -> :8999", has(0, 2), has(-1, 9000)]]
record_or_check(sys.argv[1], "format14", "0.8.0", "|".join(RECORDED), ["|".join(talk) for talk in TALKS])
