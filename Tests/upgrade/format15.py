"""The data directory of a killed node of 0.9.0, with a long list, a counter and a bucket with properties.

format15.py record OLD   makes format15.tar.xz anew
format15.py check NEW    serves a copy as a region, and finds all of it in a second one
"""

import json
import os
import subprocess
import sys
import tempfile

from single import PROGRAM, live, lua, pack
from store import HERE, NEWEST_FORMAT, gyre, serving

ARCHIVE, JOB = f"{HERE}/format15.tar.xz", "string.rep('x', 4000) .. "
FLAGS = "--listen=127.0.0.1:0", "--replicas=1"
PUSHES = [lua(f"(function() for n = {last - 4499}, {last} do r('RPUSH', 'long', {JOB} n) end end)() or 1", 1) for last in (4500, 9000)]
CHECKS = ["LLEN long -> :9000", "INCR short -> :8", *(lua(f"r('LINDEX', 'long', {n - 1}) == {JOB} {n}", "true") for n in (1, 4501, 9000))]

with tempfile.TemporaryDirectory(prefix="gyre-store-") as home:
    if sys.argv[1] == "record":
        live(home, "|".join([*PUSHES, "INCRBY short 7 -> :7"]), "bucket set carts ttl=7d")
        pack(home, ARCHIVE)
        sys.exit()
    subprocess.run(["tar", "--extract", "--file", ARCHIVE, "--directory", home], check=True)
    os.mkdir(f"{home}/us")
    with (
        serving(PROGRAM, f"{home}/n1", "n1", *FLAGS, "--region=eu") as (_, eu),
        serving(PROGRAM, f"{home}/us/n1", "n1", *FLAGS, "--region=us") as (_, us),
    ):
        gyre(PROGRAM, eu["listen"], "region", "add", "us", us["listen"])
        gyre(PROGRAM, eu["listen"], "region", "wait", "--for=60s")
        assert (
            json.loads(subprocess.check_output([PROGRAM, "bucket", "show", "carts", "--json", "--node", us["listen"]]))["ttl_s"] == 604800
        )
    assert [live(place, "|".join(CHECKS)) for place in (home, f"{home}/us")] == [NEWEST_FORMAT] * 2
    print("a store of 0.9.0: 2 passed, 0 failed")
