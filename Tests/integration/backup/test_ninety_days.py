"""Plays 90 days of the shipped backup schedule, and compares the destination and the status with a model after every run.

The nodes restart each day with a clock that shows 03:00 UTC of that day. The hourly retries of a day follow each other at once.
"""

import contextlib
import functools
import re
import shlex
import signal
import subprocess
import time
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import pytest
import yaml
from backups import Site, named, value_of
from harness import until
from harness.cli import ROOT, environment
from harness.wait import together
from memory_s3 import MemoryS3
from s3_destination import Destination

HOUR = 3_600
DAY = 24 * HOUR
# The period includes a new year and a leap day.
FIRST_DAY = datetime(2031, 12, 10, 3, tzinfo=UTC)
DAYS_KEPT = 14
MAX_AGE = 26 * HOUR
KEYS = named("key", 100)
# The outcomes of a run that stores a backup, with their exit codes.
STORED = {"succeeded": 0, "inconsistent": 2, "cleanup": 4}


@dataclass
class Schedule:
    options: list[str]
    restart_seconds: int
    final_codes: list[int]


def shipped_schedule():
    unit = dict(re.findall(r"^(\w+)=(.*)$", (ROOT / "cluster/gyre-backup.service").read_text(), re.MULTILINE))
    command = shlex.split(unit["ExecStart"])
    assert command[:3] == ["gyre", "backup", "${BACKUP_DESTINATION}"]
    assert unit["Restart"] == "on-failure"
    count, suffix = re.fullmatch(r"(\d+)(h|min)", unit["RestartSec"]).groups()
    final_codes = [int(code) for code in unit.get("RestartPreventExitStatus", "").split()]
    return Schedule(command[3:], int(count) * {"h": HOUR, "min": 60}[suffix], final_codes)


def test_cron_job_agrees_with_the_unit():
    schedule = shipped_schedule()
    assert schedule.final_codes == [STORED["cleanup"]]
    job = yaml.safe_load((ROOT / "cluster/kubernetes/backup/cronjob.yaml").read_text())["spec"]["jobTemplate"]["spec"]
    (container,) = job["template"]["spec"]["containers"]
    assert container["command"][1:] == ["backup", "$(BACKUP_DESTINATION)", *schedule.options]
    (rule,) = [rule for rule in job["podFailurePolicy"]["rules"] if rule["action"] == "FailJob"]
    assert rule["onExitCodes"]["operator"] == "In"
    assert rule["onExitCodes"]["values"] == schedule.final_codes


@dataclass
class Backup:
    name: str
    day: int
    is_consistent: bool
    values: dict[str, str]


class Model:
    """What the manual promises. It learns only the names of backups from the command."""

    def __init__(self):
        # All backups that the present cluster has ever stored, oldest first, except those that were set aside.
        self.taken = []
        # The backups that no cleanup may delete, by folder: renamed ones and those of a lost cluster.
        self.protected = {}
        # The names of those in `taken` that no cleanup has deleted yet.
        self.present = set()
        self.outcome = None
        # The times between which the last successful run ended.
        self.success = None

    def promised(self):
        """The backups of the present cluster that must exist."""
        days = sorted({backup.day for backup in self.taken})
        # The first day after the latest gap does not count.
        after_gap = [day for day in days[1:] if day - 1 not in days][-1:]
        first = [day for day in days if day not in after_gap][-DAYS_KEPT:][0]
        days = [day for day in days if day >= first]
        groups = [[backup for backup in self.taken if backup.day == day] for day in days]
        names = {self.taken[-1].name}
        for group in [*groups, self.taken]:
            consistent = [backup for backup in group if backup.is_consistent]
            names.add((consistent or group)[-1].name)
        return names

    def store(self, backup, *, cleans_up):
        self.taken.append(backup)
        self.present = self.promised() if cleans_up else self.present | {backup.name}

    def set_newest_aside(self):
        backup = self.taken.pop()
        self.present.remove(backup.name)
        return backup

    def lose_cluster(self):
        self.protected |= {backup.name: backup for backup in self.taken if backup.name in self.present}
        self.taken = []
        self.present = set()
        self.outcome = None
        self.success = None


class Deployment:
    """A cluster, its store and its schedule. Every run is checked against the model."""

    def __init__(self, launcher, s3):
        self.launcher = launcher
        self.s3 = s3
        self.destination = s3.destination()
        self.schedule = shipped_schedule()
        self.model = Model()
        self.site = Site(launcher(3, partitions=8, start=False))
        self.values = {}
        self.moved = {}
        self.day = 0
        self.offset = 0
        self.has_weak_bucket = False

    @property
    def now(self):
        return time.time() + self.offset

    @property
    def env(self):
        return self.destination.env | self.launcher.clock_offset(self.offset)

    def start_nodes(self):
        for node in self.site.nodes:
            node.configure(env=self.launcher.clock_offset(self.offset))
        self.site.nodes.start(wait=False)
        for node in self.site.nodes:
            check = functools.partial(node.gyre, "status", "--check", "--ignore-backups", code=None)
            until(lambda check=check: check().stdout.startswith("healthy: 3 nodes"), f"{node.name} is healthy", interval=0.1)

    def begin_day(self, day):
        together(*(node.stop for node in self.site.nodes))
        self.day = day
        self.offset = int((FIRST_DAY + timedelta(days=day - 1)).timestamp() - time.time())
        self.start_nodes()
        if day > 1:
            self.check_status()
        self.write(KEYS if day == 1 else ["key:0", *KEYS[day % 10 :: 10]], f", day {day}")

    def write(self, keys, suffix):
        self.site.fill(keys, suffix)
        self.values |= {key: value_of(key, suffix) for key in keys}

    def add_weak_bucket(self):
        """With w=1, a write may be only on a node that is down, so a backup without that node is not consistent."""
        self.site.run("bucket", "set", "carts", "w=1")
        for index in range(3):
            until(lambda index=index: "carts" in self.site.run("bucket", "list", node=index).stdout, "all nodes know the bucket")
        self.has_weak_bucket = True

    @contextlib.contextmanager
    def nodes_down(self, count):
        for node in self.site.nodes[-count:]:
            node.kill()
        yield
        self.start_nodes()

    def expected_outcome(self, *, is_scheduled):
        running = len(self.site.nodes.running)
        if self.s3.is_down or running < 2:
            return "failed"
        if self.has_weak_bucket and running < 3:
            return "inconsistent"
        return "cleanup" if is_scheduled and "DeleteObject" in self.s3.denied else "succeeded"

    def back_up(self, *, is_scheduled=False):
        """Runs one backup and returns its exit code."""
        outcome = self.expected_outcome(is_scheduled=is_scheduled)
        options = self.schedule.options if is_scheduled else []
        began = self.now
        result = self.site.run("backup", self.destination.url, *options, "--json", env=self.env, code=STORED.get(outcome))
        self.model.outcome = outcome
        if outcome == "failed":
            assert result.code == (74 if self.s3.is_down else 2), result.output
        else:
            receipt = result.json()
            backup = Backup(receipt["backup"], self.day, outcome != "inconsistent", dict(self.values))
            assert backup.name.startswith(datetime.fromtimestamp(began, UTC).strftime("%Y%m%dT"))
            assert receipt["consistent"] == backup.is_consistent
            if outcome == "cleanup":
                assert "is complete, but" in result.stderr
            self.model.store(backup, cleans_up=is_scheduled and outcome != "cleanup")
            if backup.is_consistent:
                self.model.success = (began, self.now)
        self.check_status()
        return result.code

    def run_schedule(self, trouble=contextlib.nullcontext, hours=0):
        """Runs the unit as systemd does until the next day. The context `trouble` lasts for the first `hours`."""
        with contextlib.ExitStack() as troubles:
            troubles.enter_context(trouble())
            for elapsed in range(0, DAY, self.schedule.restart_seconds):
                if elapsed >= hours * HOUR:
                    troubles.close()
                if self.back_up(is_scheduled=True) in (0, *self.schedule.final_codes):
                    return

    def interrupt_run(self, how, upload):
        """Ends a scheduled run with a signal while it uploads a file whose name ends with `upload`."""
        node = self.site.nodes[0]
        command = [node.binary, "backup", self.destination.url, *self.schedule.options, f"--node={node.address}", "--timeout=20s"]
        with self.s3.holding_uploads(upload) as is_holding, subprocess.Popen(command, env=environment(self.env)) as process:
            try:
                assert is_holding.wait(60)
                assert self.status()["running"]
                process.send_signal(how)
                assert process.wait(60) == (143 if how == signal.SIGTERM else -how)
            finally:
                process.kill()
        if how == signal.SIGKILL:
            until(lambda: not self.status()["running"], "the lease of the killed run has expired", interval=1)
        self.model.outcome = "failed"
        self.check_status()
        self.check_history()

    def rename_newest(self, folder):
        backup = self.model.set_newest_aside()
        self.s3.move(f"shop/{backup.name}", f"shop/{folder}")
        self.model.protected[folder] = backup

    def move_newest(self, folder):
        backup = self.model.set_newest_aside()
        self.s3.move(f"shop/{backup.name}", f"shop/{folder}/{backup.name}")
        self.moved[f"{folder}/{backup.name}"] = backup

    def lose_and_rebuild(self):
        last = self.model.taken[-1]
        self.site.nodes.kill()
        self.model.lose_cluster()
        self.site = Site(self.launcher(3, partitions=8, start=False))
        self.values = {}
        self.start_nodes()
        self.has_weak_bucket = False
        self.run_schedule()
        self.check_history()

        refusal = self.site.run("restore", self.destination.url, env=self.env, code=74).stderr
        assert last.name in refusal
        assert self.model.taken[-1].name in refusal
        self.site.run("restore", self.destination.url, "--backup", last.name, env=self.env)
        self.values = dict(last.values)
        self.check_values(self.site, last)

    def status(self):
        (state,) = self.site.run("status", "--json", env=self.env, code=None).json()["backups"]
        return state

    def check_status(self):
        state = self.status()
        outcome = self.model.outcome
        earliest, latest = self.model.success
        assert (state["destination"], state["endpoint"]) == (self.destination.url, self.s3.endpoint)
        assert state["result"] == ("succeeded" if outcome == "succeeded" else "failed")
        assert state["failure"] == (outcome if outcome in ("inconsistent", "cleanup") else None)
        assert not state["running"]
        assert state["max_age_s"] == MAX_AGE
        assert earliest - 1 <= state["last_success_ms"] / 1_000 <= latest + 1
        assert state["overdue"] == (self.now - latest > MAX_AGE)

    def check_history(self):
        model = self.model
        receipts = [key for key in self.s3.under("shop/") if key.endswith("/receipt.json")]
        folders = {key.removeprefix("shop/").removesuffix("/receipt.json") for key in receipts}
        assert model.promised() <= folders
        assert folders == model.present | model.protected.keys() | self.moved.keys()
        assert len(self.destination.names()) == len(model.present) + len(model.protected)
        self.destination.inspect("--verify")
        for folder in self.moved:
            self.at(folder).inspect("--verify")

    def check_no_files_are_left_over(self):
        folders = self.model.present | self.model.protected.keys() | self.moved.keys()
        needed = {key for folder in folders for key in self.s3.data_of(folder)}
        assert self.s3.under("shop/files/").keys() == needed
        assert {key.removeprefix("shop/").rpartition("/")[0] for key in self.s3.under("shop/")} == folders | {"files"}

    def at(self, folder):
        return Destination(f"{self.destination.url}/{folder}", self.env)

    def check_values(self, site, backup):
        replies = site.call(*(("GET", key) for key in KEYS))
        assert dict(zip(KEYS, replies, strict=True)) == backup.values

    def check_restores(self):
        """Restores the oldest and newest backups, and all that were set aside, each into a new node."""
        own = [backup for backup in self.model.taken if backup.name in self.model.present]
        lost = min(self.model.protected)
        chosen = {backup.name: backup for backup in (own[0], own[-1])} | self.moved
        chosen |= {folder: self.model.protected[folder] for folder in (lost, "before-upgrade")}
        for folder, backup in chosen.items():
            target = Site(self.launcher(1, partitions=8, env=self.launcher.clock_offset(self.offset)))
            self.at(folder).restore(target)
            self.check_values(target, backup)
            target.nodes.kill()


def play(deployment, day):
    s3 = deployment.s3
    one_node_down = functools.partial(deployment.nodes_down, 1)
    two_nodes_down = functools.partial(deployment.nodes_down, 2)
    s3.denied = {"DeleteObject"} if 20 <= day <= 33 or 80 <= day <= 82 else set()
    match day:
        case 4 | 25 | 75:
            deployment.run_schedule(s3.outage, hours=5)
        case 9 | 10 | 11 | 56:
            deployment.run_schedule(s3.outage, hours=24)
        case 6:
            deployment.run_schedule(one_node_down, hours=24)
        case 16:
            deployment.run_schedule(two_nodes_down, hours=2)
        case 13 | 28 | 52 | 84:
            deployment.run_schedule()
            for number in range(2):
                deployment.write(KEYS[:3], f", day {day}, manual backup {number}")
                deployment.back_up()
        case 17:
            deployment.run_schedule()
            deployment.back_up()
            deployment.rename_newest("before-upgrade")
        case 18 | 54 | 86:
            deployment.run_schedule()
            deployment.back_up()
            deployment.move_newest("monthly")
        case 36 | 77:
            deployment.interrupt_run(signal.SIGTERM, ".records")
            deployment.run_schedule()
        case 38:
            deployment.interrupt_run(signal.SIGKILL, "/receipt.json")
            deployment.run_schedule()
        case 41:
            deployment.add_weak_bucket()
            deployment.run_schedule()
        case 42 | 43 | 44:
            deployment.run_schedule(one_node_down, hours=24)
        case 45:
            deployment.run_schedule(one_node_down, hours=24)
            deployment.back_up()
        case 47:
            deployment.run_schedule()
            with one_node_down():
                deployment.back_up()
        case 63:
            deployment.lose_and_rebuild()
        case _:
            deployment.run_schedule()


@pytest.mark.long
@pytest.mark.timeout(1_800)
def test_ninety_days_of_the_shipped_schedule(cluster):
    test_cron_job_agrees_with_the_unit()
    with MemoryS3() as s3:
        deployment = Deployment(cluster, s3)
        for day in range(1, 91):
            print(f"day {day}")
            deployment.begin_day(day)
            play(deployment, day)
            deployment.check_status()
            deployment.check_history()
        assert len(deployment.model.present) == DAYS_KEPT
        deployment.check_no_files_are_left_over()
        deployment.check_restores()
