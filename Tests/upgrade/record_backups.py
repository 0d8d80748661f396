"""Records backups of an earlier version, for the tests in integration/backup.

usage, in Tests: python3 -m upgrade.record_backups NAME OLD_BINARY

This replaces NAME.tar.xz. The function of the same name says which version made the present recording.
"""

import subprocess
import sys
import time

from harness import Launcher
from integration.backup.backups import RECORDINGS, copy_of, fill_sample, flip_bit, named, single
from integration.backup.earlier_backups import LARGE_STRING, LONG_LIST
from integration.upgrade.stores import wait_for_ballots


def backup1(site, home):
    """fe27888: a node and two backup directories. In `copied`, a damaged record went into a new file that has the right checksum."""
    keys = named("key", 80)
    site.fill(keys)
    site.run("bucket", "set", "carts", "ttl=1h")
    site.report("backup", home / "whole")
    for file in copy_of(home / "whole", "copied").glob("files/*.records"):
        if (offset := file.read_bytes().find(b"value of key:0.")) >= 0:
            flip_bit(file, offset)
    # Backups are named after the second in which they began.
    time.sleep(1)
    site.fill(keys[1:], ", changed")
    for store in ("whole", "copied"):
        site.report("backup", home / store)
    site.nodes.stop()
    return ["former1", "whole", "copied"]


def backup2(site, home):
    """0.6.0: a backup from before users were included."""
    fill_sample(site)
    site.report("backup", home / "format2")
    return ["format2"]


def backup4(site, home):
    """0.10.0: a backup in format 3, and a later one in format 4, which also has a list in segments."""
    fill_sample(site)
    assert site.report("backup", home / "format4")["format"] == 3
    for start in range(0, len(LONG_LIST), 100):
        assert site.call(("RPUSH", "long", *LONG_LIST[start : start + 100])) == [start + 100]
    assert site.report("backup", home / "format4")["format"] == 4
    return ["format4"]


def backup5(site, home):
    """0.15.0: a backup whose records have ballots."""
    wait_for_ballots(site.nodes[0])
    fill_sample(site)
    assert site.report("backup", home / "format5")["format"] == 5
    return ["format5"]


def backup6(site, home):
    """0.20.0: a backup with a string that was changed in place."""
    wait_for_ballots(site.nodes[0])
    fill_sample(site)
    assert site.call(("SET", "large", LARGE_STRING[:-1]), ("APPEND", "large", LARGE_STRING[-1])) == ["OK", len(LARGE_STRING)]
    assert site.report("backup", home / "format6")["format"] == 6
    return ["format6"]


def backup7(site, home):
    """0.23.0: a backup of a consistent cut."""
    wait_for_ballots(site.nodes[0])
    fill_sample(site)
    assert site.report("backup", home / "format7")["format"] == 7
    return ["format7"]


def main():
    recordings = {write.__name__: write for write in (backup1, backup2, backup4, backup5, backup6, backup7)}
    if len(sys.argv) != 3 or sys.argv[1] not in recordings:
        sys.exit(__doc__)
    name, binary = sys.argv[1:]
    with Launcher(binary) as cluster:
        home = cluster.directory
        paths = recordings[name](single(cluster, "former", data=home / "former1"), home)
        options = ["--create", "--xz", "--owner=0", "--group=0", "--exclude=spare", "--exclude=LOG*"]
        subprocess.run(["tar", *options, "--file", RECORDINGS / f"{name}.tar.xz", *paths], check=True, cwd=home)


if __name__ == "__main__":
    main()
