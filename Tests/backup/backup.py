"""Backs a cluster up while clients write, restores it into clusters of other sizes and names, and looks at what must survive both.

    backup.py GYRE DIRECTORY [PART…]      GYRE is the program, DIRECTORY an empty one for data; all parts unless some are named
    backup.py OLD DIRECTORY record        makes format1.tar.xz anew; it is of fe27888

Ends with "N passed, N failed".
"""

import json
import os
import shutil
import signal
import subprocess
import threading
import time
from pathlib import Path

from clusters import GYRE, HOME, PADDING, Cluster, Redis, check, copy_of, flip, listed, missing, named, run_parts, single, wait_for

ARCHIVE = Path(__file__).resolve().parent / "format1.tar.xz"


class Writer(threading.Thread):
    """Writes new keys through one node until it is told to stop, and notes which were acknowledged."""

    def __init__(self, port: int, name: str) -> None:
        super().__init__()
        self.redis, self.prefix, self.isOver = Redis(port), name, False
        self.acknowledged: list[str] = []

    def run(self) -> None:
        number = 0
        while not self.isOver:
            keys = [f"{self.prefix}:{number + place}" for place in range(32)]
            answers = self.redis.call(*(("SET", key, f"value of {key}{PADDING}") for key in keys))
            self.acknowledged += [key for key, answer in zip(keys, answers, strict=True) if answer == "OK"]
            number += len(keys)


def round_trips() -> None:
    store = str(HOME / "backups")
    old = Cluster("old", 3, 3)
    old.run("bucket", "set", "carts", "conflicts=lww", "ttl=1h")
    old.run("put", "--bucket", "notes", "both", "one")
    old.run("put", "--bucket", "notes", "both", "two", "--blind")
    old.run("put", "--bucket", "notes", "typed", "{}", "--content-type", "application/json")
    redis = Redis(old.redis[0])
    redis.call(("SET", "short", "x", "PX", "1"), ("SET", "long", "x", "EX", "5000"))
    writers = [Writer(port, f"w{number}") for number, port in enumerate(old.redis)]
    for writer in writers:
        writer.start()
    time.sleep(1)
    wait_for(lambda: sum(len(writer.acknowledged) for writer in writers) >= 4_000)
    before = [key for writer in writers for key in list(writer.acknowledged)]
    first = old.report("backup", store)
    for writer in writers:
        writer.isOver = True
    for writer in writers:
        writer.join()
    check("a backup under load has what was acknowledged before", first["keys"] >= len(before), first)

    # The second costs what has changed.
    old.report("backup", store)
    gone, changed = before[:200], before[200:400]
    redis.call(*(("DEL", key) for key in gone))
    redis.call(*(("SET", key, f"value of {key}{PADDING}, changed") for key in changed))
    second = old.report("backup", store)
    check("a later backup copies what has changed", 200 <= second["keys_fetched"] <= 1_200, second)
    check("a later backup writes little", second["bytes_written"] * 4 < second["bytes"], second)
    names = [one["backup"] for one in json.loads(old.run("backup", "--list", "--json", store).stdout)]
    check("all backups are listed", len(names) == 3 and names[0] == first["backup"], names)
    old.stop()

    command_of_sums = ["xxh128sum", "--check", "--quiet", "checksums.txt"]
    sums = subprocess.run(command_of_sums, check=False, cwd=Path(store) / names[-1])
    check("xxh128sum finds every file sound", sums.returncode == 0)

    # Fewer nodes, other names.
    small = Cluster("small", 2, 2)
    small.run("put", "--bucket", "own", "mine", "kept")
    counts = small.report("restore", store, "--backup", names[0])
    check("the first backup is restored", counts["written"] == first["keys"] - counts["expired"], counts)
    check("every write from before the backup is there", missing(small, before) == 0, missing(small, before))
    counts = small.report("restore", store)
    check("the later backup removes what was deleted in between", counts["removed"] == len(gone), counts)
    check("deleted keys are gone", missing(small, gone) == len(gone))
    check("changed keys are as in the later backup", missing(small, changed, ", changed") == 0)
    check("all other keys are there", missing(small, before[400:]) == 0)
    check("keys of the cluster itself stay", small.run("get", "--bucket", "own", "mine").stdout == "kept\n")
    Redis(small.redis[0]).call(("SET", before[500], "newer"))
    counts = small.report("restore", store)
    check("a second restore writes nothing", counts["written"] == 0 and counts["newer"] == 1, counts)
    counts = small.report("restore", store, "--overwrite", "--bucket", "redis")
    check("--overwrite puts the backup's value back", counts["written"] == 1 and missing(small, before[500:501]) == 0, counts)
    small.stop()

    # More nodes, and a restore that is killed on its way.
    large = Cluster("large", 5, 3)
    command = [GYRE, "restore", store, "--node", f"127.0.0.1:{large.nodes[0]}"]
    restore = subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)
    time.sleep(1)
    restore.send_signal(signal.SIGKILL)
    restore.communicate()
    counts = large.report("restore", store)
    check("a restore that was killed goes on", counts["keys"] == second["keys"], counts)
    check("all keys are in five nodes", missing(large, before[400:]) == 0)
    both = json.loads(large.run("get", "--bucket", "notes", "both", "--json").stdout)
    check("siblings are siblings again", len(both["siblings"]) == 2, both)
    typed = json.loads(large.run("get", "--bucket", "notes", "typed", "--json").stdout)
    check("the content type is there", typed["siblings"][0]["content_type"] == "application/json", typed)
    left = Redis(large.redis[0]).call(("TTL", "long"), ("GET", "short"))
    check("a time to live goes on", 4_000 < int(left[0] or 0) <= 5_000 and left[1] is None, left)
    bucket = large.run("bucket", "show", "carts").stdout
    check("properties of buckets are there", "lww" in bucket, bucket)

    # A backup that is killed goes on where it was, and a damaged file is found.
    other = str(HOME / "other")
    command = [GYRE, "backup", other, "--node", f"127.0.0.1:{large.nodes[0]}"]
    backup = subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)
    while backup.poll() is None and len(list(Path(other).glob("files/*.keys"))) < 8:
        time.sleep(0.01)
    backup.send_signal(signal.SIGKILL)
    backup.communicate()
    done = large.report("backup", other)
    check("a backup that was killed goes on", done["keys_fetched"] < done["keys"], done)

    # What is outdated gives its room back with the backups that needed it.
    redis = Redis(large.redis[0])
    for start in range(0, len(before) * 3 // 4, 500):
        redis.call(*(("SET", key, f"again {PADDING}") for key in before[start : start + 500]))
    kept = large.report("backup", other, "--keep", "1")
    names = [one["backup"] for one in json.loads(large.run("backup", "--list", "--json", other).stdout)]
    check("--keep removes older backups", names == [kept["backup"]], names)
    sums = subprocess.run(command_of_sums, check=False, cwd=Path(other) / kept["backup"])
    check("what is left is sound", sums.returncode == 0)
    size = sum(file.stat().st_size for file in Path(other).glob("files/*.records"))
    check("its files hold less outdated than not", size <= 2 * kept["bytes"], (size, kept))
    victim = next(Path(other).glob("files/*.records"))
    victim.write_bytes(victim.read_bytes()[:-1] + b"?")
    refused = large.run("restore", other)
    check("a damaged file is refused", refused.returncode == 74 and "damaged" in refused.stderr, refused)
    victim.unlink()
    cured = large.report("backup", other)
    check("the next backup copies what was in a deleted file", 0 < cured["keys_fetched"] < cured["keys"], cured)
    counts = large.report("restore", other, "--dry-run")
    check("and has everything again", counts["same"] == cured["keys"], counts)
    large.stop()


def restores(cluster: Cluster, store: Path, backup: str) -> bool:
    return cluster.run("restore", str(store), "--backup", backup, "--dry-run").returncode == 0


def restore_removes_only_what_it_wrote() -> None:
    source, target, store = single("source"), single("target"), str(HOME / "standby")
    # Names so long that the notes about a partition take several pages.
    own, brought = named("own", 100), named("brought" * 100, 240)
    target.fill(own)
    target.run("put", "--bucket", "other", "mine", "kept")
    target.fill(["twin"])
    source.fill([*brought, "twin", "changed", "prolonged"])
    source.call(("INCR", "counter"), ("SADD", "set", "a"), ("RPUSH", "journal", *named(PADDING, 50)), ("INCR", "stays"))
    source.run("put", "--bucket", "other", "brought", "x")
    first = source.report("backup", store)["backup"]

    # Killed as soon as a key is there: what it has written by then is known as restored all the same.
    command = [GYRE, "restore", store, "--node", f"127.0.0.1:{target.nodes[0]}"]
    restore = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    while restore.poll() is None and target.call(("EXISTS", *brought[:50])) == [0]:
        time.sleep(0.005)
    restore.kill()
    restore.wait()
    target.report("restore", store)
    for flags in ([], ["--overwrite"]):
        counts = target.report("restore", store, *flags)
        check(f"the same backup again {flags} changes nothing", counts["removed"] == counts["written"] == 0, counts)
    check("keys that no restore has brought stay", missing(target, own) == 0, missing(target, own))
    check("so they do in other buckets", target.run("get", "--bucket", "other", "mine").stdout == "kept\n")

    target.fill(["changed"], ", here")
    target.call(("EXPIRE", "prolonged", "5000"))
    source.call(*(("DEL", key) for key in [*brought, "twin", "changed", "prolonged", "counter", "set", "journal"]))
    source.run("delete", "--bucket", "other", "brought")
    source.fill(["later"])
    earlier = copy_of(Path(store), "earlier")
    source.report("backup", store)
    shutil.rmtree(Path(store) / first)
    counts = target.report("restore", store, "--dry-run")
    check("--dry-run counts what would go", counts["removed"] == len(brought) + 4 and missing(target, brought) == 0, counts)
    counts = target.report("restore", store, "--bucket", "other")
    check("--bucket removes in that bucket only", counts["removed"] == 1 and missing(target, brought) == 0, counts)
    counts = target.report("restore", store)
    check("what was brought and deleted goes, without the earlier backup", missing(target, brought) == len(brought), counts)
    check("so do counters and collections", target.call(("EXISTS", "counter", "set", "journal")) == [0], counts)
    check("what was changed since the restore stays", target.call(("EXISTS", "changed", "prolonged")) == [2], counts)
    check("a key that the cluster had before stays, also if a backup had the same", missing(target, ["twin", *own]) == 0, counts)
    counts = target.report("restore", str(earlier), "--backup", first, "--dry-run")
    check("an older backup does not remove what a later one has brought", counts["removed"] == 0, counts)

    # The way back: the source wrote its keys itself, although the backup of the target has them with the same dates.
    back = str(HOME / "back")
    receipt = target.report("backup", back)
    check("a backup has no notes of restores", receipt["keys"] == len(own) + 6, receipt)
    source.report("restore", back)
    target.call(("DEL", "later"), ("DEL", own[0]))
    target.report("backup", back)
    counts = source.report("restore", back)
    check("keys that went there and back are the cluster's own", missing(source, ["later"]) == 0 and counts["removed"] == 1, counts)
    counts = source.report("restore", store, "--overwrite")
    check("a backup removes nothing that one of another cluster has brought", counts["removed"] == 0, counts)
    source.stop()
    target.stop()


def backup_removes_only_what_it_made() -> None:
    ours, theirs, store = single("ours"), single("theirs"), HOME / "shared"
    keys = named("key", 100)
    strangers = [store / "files" / name for name in ("thesis.pdf", "film.part", "7-house.keys", "00001-old.records")]
    (store / "files").mkdir(parents=True)
    (store / "lost+found").mkdir(0)
    for file in strangers:
        file.write_text("mine")
    theirs.fill(["their key"])
    foreign = theirs.report("backup", str(store))["backup"]
    check("foreign files stay", all(file.exists() for file in strangers), os.listdir(store / "files"))
    (store / "lost+found").rmdir()
    ours.fill(keys)
    first = ours.run("backup", str(store), "--keep", "1")
    check("--keep leaves the backup of another cluster", restores(theirs, store, foreign) and "other clusters" in first.stderr, first)
    refused = theirs.run("restore", str(store))
    check("a restore does not guess whose backup is meant", refused.returncode == 74 and missing(theirs, keys) == len(keys), refused)
    theirs.stop()

    # From here on no file of `old` is of use to a new backup, and each case has a copy of the directory.
    old = listed(store)[-1]
    ours.fill(keys, ", changed")
    for name in (".", "receipt.json", "checksums.txt"):
        case = copy_of(store, f"unreadable {name}x")
        (case / old / name).chmod(0)
        done = ours.run("backup", str(case), "--json")
        check(f"a backup says that it may not read {name}", done.returncode == 0 and "nothing was removed" in done.stderr, done)
        (case / old / name).chmod(0o700)
        check(f"and the files of one whose {name} it may not read stay", restores(ours, case, old))
    newest = listed(case)[-1]
    (case / newest).chmod(0)
    refused = ours.run("restore", str(case), "--dry-run")
    check("a restore does not pass by a newest backup that it may not read", refused.returncode == 74, refused)
    (case / newest).chmod(0o700)

    sums, receipt = (store / old / "checksums.txt").read_text(), (store / old / "receipt.json").read_text()
    doubts = {
        "a list that was cut off": ("checksums.txt", "".join(sums.splitlines(keepends=True)[:4])),
        "a receipt of a newer program": ("receipt.json", receipt.replace('"format":3', '"format":5')),
        "a damaged receipt": ("receipt.json", receipt[:40]),
    }
    for what, (name, text) in doubts.items():
        case = copy_of(store, what)
        (case / old / name).write_text(text)
        before = set(case.rglob("*"))
        refused = ours.run("restore", str(case), "--backup", old)
        check(f"{what} is not restored", refused.returncode == 74 and "nothing was restored" in refused.stderr, refused)
        done = ours.run("backup", str(case), "--keep", "2")
        check(f"--keep stops at {what}", done.returncode == 74 and "is complete" in done.stderr and before < set(case.rglob("*")), done)

    case = copy_of(store, "without records")
    (case / old / "checksums.txt").write_text("".join(line for line in sums.splitlines(keepends=True) if ".keys" in line))
    ours.report("backup", str(case))
    check("files stay that an index needs and the list has lost", restores(ours, case, old))
    case = copy_of(store, "without receipt")
    (case / old / "receipt.json").unlink()
    ours.report("backup", str(case), "--keep", "1")
    (case / old / "receipt.json").write_text(receipt)
    check("the files of a backup whose receipt is yet to come stay", restores(ours, case, old))
    case = copy_of(store, "renamed")
    (case / old).rename(case / "before-the-move")
    made = ours.report("backup", str(case), "--keep", "1")["backup"]
    check("a backup that was put aside stays", restores(ours, case, "before-the-move") and made in listed(case), listed(case))

    case, future = copy_of(store, "future"), "20991231T000000Z"
    (case / old).rename(case / future)
    (case / future / "receipt.json").write_text(json.dumps(json.loads(receipt) | {"backup": future, "began_ms": 4_102_358_400_000}))
    made = ours.report("backup", str(case), "--keep", "1")["backup"]
    check("after a clock was set back, --keep removes neither", restores(ours, case, made) and restores(ours, case, future), listed(case))

    (store / old / "remarks.txt").write_text("mine")
    made = ours.report("backup", str(store), "--keep", "1")["backup"]
    check("--keep removes the older backup of this cluster", listed(store) == [foreign, made], listed(store))
    check("with its files", not list(store.glob(f"files/*{old}*")))
    check("and nothing else", all(file.exists() for file in [*strangers, store / old / "remarks.txt"]))
    ours.stop()


def done_means_that_it_can_be_restored() -> None:
    cluster, store, keys = single("flipped"), HOME / "sound", named("key", 200)
    cluster.fill(keys)
    cluster.run("bucket", "set", "carts", "ttl=1h")
    old = cluster.report("backup", str(store))["backup"]
    for pattern in ("files/*.records", "files/*.keys"):
        case = copy_of(store, f"flipped {pattern[8:]}")
        victim = min(case.glob(pattern))
        flip(victim, 30)
        done = cluster.run("backup", str(case), "--json", "--keep", "2")
        check(f"a backup names a damaged file in {pattern}", done.returncode == 0 and f"{victim} is damaged" in done.stderr, done)
        check("and copies no more than its keys", 0 < json.loads(done.stdout).get("keys_fetched", 0) < len(keys) / 2, done)
        cluster.call(("FLUSHALL",))
        done = cluster.run("restore", str(case))
        check("and is restored", done.returncode == 0 and missing(cluster, keys) == 0, done)
        cluster.fill(keys)
        store = HOME / f"sound {pattern[8:]}"
        old = cluster.report("backup", str(store))["backup"]

    cluster.call(("FLUSHALL",))
    flip(store / old / "buckets", 12)
    refused = cluster.run("restore", str(store))
    check("damaged properties of buckets are refused", refused.returncode == 74 and "buckets is damaged" in refused.stderr, refused)
    check("before a key is written", missing(cluster, keys) == len(keys))
    cluster.stop()


def owners_that_differ_are_merged() -> None:
    pair = Cluster("pair", 2, 2, "--anti-entropy", "off", "--hints", "0", partitions=8)
    store, deleted = str(HOME / "differing"), named("deleted", 40)
    pair.fill(deleted)
    pair.call(("INCRBY", "counter", "100"), ("SADD", "set", "old"), ("HINCRBY", "hash", "field", "100"))
    pair.report("bucket", "set", "redis", "r=1", "w=1")
    wait_for(lambda: pair.run("bucket", "show", "redis", place=1).stdout == pair.run("bucket", "show", "redis").stdout)

    def alone(*commands: tuple[str, ...]) -> list:
        # A node that is left alone takes a moment to go on without the other.
        wait_for(lambda: pair.call(("EXPIRE", "nothing", "1")) == [0])
        return pair.call(*commands)

    pair.halt(1)
    answers = alone(("INCRBY", "counter", "20"), ("HINCRBY", "hash", "field", "20"), ("DEL", "set", *deleted))
    assert answers == [120, 120, 41], answers
    pair.halt(0)
    pair.start(1)
    answers = alone(("INCRBY", "counter", "3"), ("HINCRBY", "hash", "field", "3"), ("SADD", "set", "new"))
    assert answers == [103, 103, 1], answers
    pair.halt(1)
    for place in (0, 1):
        pair.forget_missed_writes(place)
    pair.start(0, 1)
    receipts = [pair.report("backup", store) for _ in range(2)]
    check("an owner that missed a delete brings no key into the backup", [one["keys"] for one in receipts] == [3, 3], receipts)
    pair.stop()
    target = single("merged")
    target.report("restore", store)
    seen = target.call(("GET", "counter"), ("HGET", "hash", "field"), ("SISMEMBER", "set", "new"), ("SCARD", "set"))
    check("counters and collections are restored with what each owner had", seen == ["123", "123", 1, 1], seen)
    target.stop()


def record() -> None:
    """A node and two directories of its backups. In `copied` a damaged record went into a new file, whose hash is right."""
    cluster, keys = single("former"), named("key", 80)
    cluster.fill(keys)
    cluster.run("bucket", "set", "carts", "ttl=1h")
    cluster.report("backup", str(HOME / "whole"))
    for file in copy_of(HOME / "whole", "copied").glob("files/*.records"):
        if (place := file.read_bytes().find(b"value of key:0.")) >= 0:
            flip(file, place)
    time.sleep(1)
    cluster.fill(keys[1:], ", changed")
    for store in ("whole", "copied"):
        cluster.report("backup", str(HOME / store))
    cluster.halt(0)
    subprocess.run(["tar", "-cJf", ARCHIVE, "--exclude=spare", "--exclude=LOG*", "former1", "whole", "copied"], check=True, cwd=HOME)


def backups_of_an_older_program_go_on() -> None:
    subprocess.run(["tar", "-xJf", ARCHIVE, "--no-same-owner"], check=True, cwd=HOME)
    former, target, keys = single("former"), single("heir"), named("key", 80)
    whole, copied = HOME / "whole", HOME / "copied"
    refused = target.run("restore", str(copied))
    check("a damaged record is found before a key is written", refused.returncode == 74 and target.call(("DBSIZE",)) == [0], refused)
    target.report("restore", str(whole), "--backup", listed(whole)[0])
    check("the first backup of an older program is restored", missing(target, keys) == 0)
    target.report("restore", str(whole))
    check("and its second", missing(target, keys[1:], ", changed") == 0 and "3600s" in target.run("bucket", "show", "carts").stdout)

    former.fill(["one more"])
    receipt = former.report("backup", str(whole))
    check("a backup goes on from them", receipt["keys"] == len(keys) + 1 and receipt["keys_fetched"] == 1, receipt)
    check("they stay whole beside it", all(restores(target, whole, backup) for backup in listed(whole)))
    receipt = former.report("backup", str(copied))
    check("a damaged record in a file with the right hash is copied again", restores(target, copied, receipt["backup"]), receipt)
    former.stop()
    target.stop()


PARTS = [
    round_trips,
    restore_removes_only_what_it_wrote,
    backup_removes_only_what_it_made,
    done_means_that_it_can_be_restored,
    owners_that_differ_are_merged,
    backups_of_an_older_program_go_on,
]
run_parts(PARTS, record)
