"""Which backups the --keep options delete, what a failed cleanup reports, and which backups the operator can set aside."""

import json
import re
import shutil
import time
from datetime import UTC, datetime

import pytest
from backups import Site, listed, named, offline, single
from harness.cluster import Launcher
from memory_s3 import MemoryS3
from s3_destination import KEYS, Destination, assert_restores, filled_site

# A Wednesday. Its ISO week began on January 13, and the first week of 2031 on December 30.
TODAY = datetime(2031, 1, 15, 12, tzinfo=UTC)


@pytest.fixture(scope="module")
def site():
    """A node that has `KEYS`, and whose date is `TODAY`. The tests share it, and do not change its keys."""
    with Launcher() as launcher:
        shared = Site(launcher(1, partitions=8, env=launcher.clock_offset(int(TODAY.timestamp() - time.time()))))
        shared.fill(KEYS)
        yield shared


@pytest.fixture
def s3():
    with MemoryS3() as store:
        yield store


class History:
    """A directory of earlier backups. They are copies of one real backup with other dates, which saves restarts of the node."""

    def __init__(self, site, store):
        self.site = site
        self.store = store
        self.template = (store / site.report("backup", store)["backup"]).rename(store.with_name("template"))

    def add(self, date, **fields):
        """Adds a backup that began at this UTC time and has these fields in its receipt. Returns its name."""
        began = datetime.fromisoformat(date).replace(tzinfo=UTC)
        name = began.strftime("%Y%m%dT%H%M%SZ")
        milliseconds = int(began.timestamp()) * 1_000
        file = shutil.copytree(self.template, self.store / name) / "receipt.json"
        receipt = json.loads(file.read_text()) | {"backup": name, "began_ms": milliseconds, "ended_ms": milliseconds}
        file.write_text(json.dumps(receipt | fields))
        return name

    def survivors(self, *options, **run_options):
        """Takes a backup and returns the earlier ones that remain. The receipt must name exactly those that are gone."""
        before = set(listed(self.store))
        result = self.site.run("backup", self.store, *options, **run_options)
        after = set(listed(self.store))
        assert len(after - before) == 1
        assert deleted(result) == sorted(before - after)
        return sorted(before & after)


@pytest.fixture
def history(site, tmp_path):
    return History(site, tmp_path / "backups")


def deleted(result):
    """The names in the `deleted` line of a text receipt."""
    lines = [line for line in result.stdout.splitlines() if line.startswith("deleted ")]
    return sorted(re.findall(r"\d{8}T\d{6}Z", "".join(lines)))


@pytest.mark.parametrize("option", ["--keep-daily", "--keep-weekly", "--keep-monthly"])
def test_count_must_be_at_least_one(site, tmp_path, option):
    for count in "0", "-1", "many":
        assert option in site.run("backup", tmp_path / "backups", f"{option}={count}", code=64).stderr
    assert not (tmp_path / "backups").exists()


def test_daily_keeps_the_newest_backup_of_the_last_days_that_have_one(history):
    history.add("2030-11-01 03:00")
    before_gap = history.add("2030-12-24 03:00")
    before_midnight = history.add("2031-01-13 23:59:59")
    history.add("2031-01-14 00:00")
    yesterday = history.add("2031-01-14 09:00")
    for hour in range(10):
        history.add(f"2031-01-15 {hour:02}:00")
    assert history.survivors("--keep-daily=4", env={"TZ": "JST-9"}) == [before_gap, before_midnight, yesterday]
    offline("backup", history.store, "--verify")


def test_weekly_follows_iso_weeks_across_the_new_year(history):
    history.add("2030-12-22 03:00")
    last_week_of_2030 = history.add("2030-12-29 23:59:59")
    history.add("2030-12-30 00:00")
    history.add("2030-12-31 03:00")
    first_week = history.add("2031-01-02 03:00")
    history.add("2031-01-11 03:00")
    sunday = history.add("2031-01-12 23:59:59")
    history.add("2031-01-13 00:00")
    assert history.survivors("--keep-weekly=4") == [last_week_of_2030, first_week, sunday]


def test_monthly_tells_the_same_month_of_different_years_apart(history):
    history.add("2028-01-31 03:00")
    history.add("2028-02-28 03:00")
    leap_day = history.add("2028-02-29 23:59:59")
    a_year_earlier = history.add("2029-12-31 03:00")
    history.add("2030-12-01 00:00")
    december = history.add("2030-12-31 23:59:59")
    history.add("2031-01-01 00:00")
    assert history.survivors("--keep-monthly=4") == [leap_day, a_year_earlier, december]


def test_backup_stays_if_any_option_keeps_it(history):
    history.add("2030-11-30 03:00")
    monthly = history.add("2030-12-20 03:00")
    history.add("2031-01-03 03:00")
    weekly = history.add("2031-01-10 03:00")
    history.add("2031-01-13 03:00")
    daily = history.add("2031-01-14 03:00")
    history.add("2031-01-15 03:00")
    recent = history.add("2031-01-15 04:00")
    assert history.survivors("--keep=2", "--keep-daily=2", "--keep-weekly=2", "--keep-monthly=2") == [monthly, weekly, daily, recent]


def test_consistent_backup_of_a_period_is_preferred(history):
    history.add("2031-01-12 03:00")
    history.add("2031-01-13 03:00", consistent=False)
    newest_of_a_bad_day = history.add("2031-01-13 04:00", consistent=False)
    history.add("2031-01-14 03:00")
    consistent = history.add("2031-01-14 04:00")
    history.add("2031-01-14 05:00", consistent=False)
    assert history.survivors("--keep-daily=3") == [newest_of_a_bad_day, consistent]


def test_last_backup_before_most_keys_vanished_stays(history):
    history.add("2031-01-01 03:00", keys=len(KEYS) * 3)
    before_loss = history.add("2031-01-02 03:00", keys=len(KEYS) * 3)
    history.add("2031-01-02 04:00")
    yesterday = history.add("2031-01-14 03:00")
    assert history.survivors("--keep-daily=2") == [before_loss, yesterday]


def test_loss_of_keys_between_two_kept_days_keeps_the_backup_before_it(history):
    earlier = history.add("2031-01-13 03:00")
    before_loss = history.add("2031-01-14 03:00", keys=len(KEYS) * 3)
    yesterday = history.add("2031-01-14 04:00")
    assert history.survivors("--keep-daily=3") == [earlier, before_loss, yesterday]


def test_renamed_backups_and_those_of_other_clusters_stay_and_do_not_count(history):
    foreign = history.add("2030-06-01 03:00", cluster_id="0123456789abcdef")
    history.add("2031-01-11 03:00")
    own = history.add("2031-01-12 03:00")
    (history.store / history.add("2031-01-14 01:00")).rename(history.store / "before-upgrade")
    recent_foreign = history.add("2031-01-14 03:00", cluster_id="0123456789abcdef")
    assert history.survivors("--keep-daily=2") == [foreign, own, recent_foreign, "before-upgrade"]


def test_inconsistent_backup_stays_and_so_does_the_newest_consistent_one(cluster, tmp_path):
    site = Site(cluster(3, partitions=8, env=cluster.clock_offset(int(TODAY.timestamp() - time.time()))))
    site.fill(named("key", 20))
    site.run("bucket", "set", "carts", "w=1")
    history = History(site, tmp_path / "backups")
    history.add("2031-01-09 03:00")
    consistent = history.add("2031-01-10 03:00")
    history.add("2031-01-14 03:00", consistent=False)
    site.nodes[2].kill()
    assert history.survivors("--keep=1", code=2) == [consistent]
    assert history.survivors("--keep-daily=1", code=2) == [consistent]
    today = history.add("2031-01-15 03:00")
    assert history.survivors("--keep-daily=1", code=2) == [today]


def test_backup_from_a_clock_that_was_ahead_is_not_the_default_and_displaces_none(cluster, tmp_path):
    store, target = tmp_path / "backups", single(cluster, "target")
    site = single(cluster, env=cluster.clock_offset(30 * 86_400))
    site.run("put", "old", "value")
    misdated = site.report("backup", store)["backup"]
    assert f"'--backup {misdated}'" in target.run("restore", store, code=74).stderr
    assert "in the future" in offline("backup", store, "--keys", code=74).stderr

    site.nodes[0].restart(env=cluster.clock_offset(0))
    site.run("put", "new", "value")
    latest = site.report("backup", store)["backup"]
    assert target.report("restore", store)["backup"] == latest
    assert target.report("restore", store, "--backup", misdated)["backup"] == misdated

    # The order of the two is still known after that date has passed.
    later = cluster.clock_offset(31 * 86_400)
    site.nodes[0].restart(env=later)
    assert "new" in offline("backup", store, "--keys", env=later).stdout
    made = site.report("backup", store, "--keep=2")["backup"]
    assert listed(store) == [latest, misdated, made]


@pytest.mark.parametrize("option", ["--keep-daily=2", "--keep-weekly=2", "--keep-monthly=2"])
def test_backups_after_a_jump_of_the_clock_displace_none(cluster, tmp_path, option):
    offset = int(TODAY.timestamp() - time.time())
    site = single(cluster, env=cluster.clock_offset(offset))
    history = History(site, tmp_path / "backups")
    history.add("2030-11-20 03:00")
    kept = [history.add("2030-12-20 03:00"), history.add("2031-01-15 03:00")]
    site.nodes[0].restart(env=cluster.clock_offset(offset + 30 * 86_400))
    for _ in range(2):
        assert history.survivors(option) == kept

    # The period after the jump is the only one that does not count.
    site.nodes[0].restart(env=cluster.clock_offset(offset + 31 * 86_400))
    assert (kept[0] in history.survivors(option)) == (option != "--keep-daily=2")


def test_refused_deletion_has_its_own_exit_code_only_with_an_age_option(site, s3):
    destination = s3.destination()
    destination.backup(site)
    s3.denied.add("DeleteObject")
    assert "is complete, but" in destination.backup(site, "--keep=1", code=74).stderr
    result = destination.backup(site, "--keep=1", "--keep-weekly=1", "--json", code=4)
    assert "is complete, but" in result.stderr
    assert destination.names()[2:] == [result.json()["backup"]]

    s3.denied.clear()
    before = destination.names()
    assert deleted(destination.backup(site, "--keep-daily=1")) == before
    destination.inspect("--verify")


def test_receipt_of_a_partial_cleanup_names_only_what_was_deleted(site, s3):
    destination = s3.destination()
    destination.backup(site)
    destination.backup(site)
    first, second = destination.names()
    s3.refuses_deletion = lambda key: key.startswith(f"shop/{second}/")
    result = destination.backup(site, "--keep-daily=1", code=4)
    remaining, new = destination.names()
    assert remaining == second
    assert new in result.stdout
    assert deleted(result) == [first]
    destination.inspect("--verify")


def test_unreadable_receipt_stops_the_cleanup(history):
    history.add("2031-01-01 03:00")
    (history.store / history.add("2031-01-02 03:00") / "receipt.json").write_text("corrupt")
    before = listed(history.store)
    assert history.survivors("--keep-monthly=1", code=4) == before


@pytest.mark.parametrize("folder", ["monthly", "archive/2031/monthly"])
@pytest.mark.parametrize("kind", ["directory", "s3"])
def test_moved_backup_keeps_its_data_files(cluster, s3, tmp_path, kind, folder):
    site = filled_site(cluster)
    store = tmp_path / "backups"
    destination = s3.destination() if kind == "s3" else Destination(store, {})
    name = destination.backup(site, "--json").json()["backup"]
    if kind == "s3":
        s3.move(f"shop/{name}", f"shop/{folder}/{name}")
    else:
        (store / folder).mkdir(parents=True)
        (store / name).rename(store / folder / name)
    site.fill(KEYS, ", changed")
    destination.backup(site, "--keep=1")

    moved = Destination(f"{destination.url}/{folder}", destination.env)
    assert_restores(moved, single(cluster))
    Destination(f"{moved.url}/{name}", destination.env).restore(site, "--overwrite")
    assert site.missing(KEYS) == 0
    destination.inspect("--verify")

    # The folder then has data files of its own, and still needs those of the destination.
    site.fill(KEYS, ", changed again")
    moved.backup(site)
    assert len(moved.inspect("--verify", "--json").json()) == 2
