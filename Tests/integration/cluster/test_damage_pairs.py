"""Disk damage beside a down node, a ring change, a full disk, or damage on another node loses no key and serves no wrong value.

At most two stores are damaged, so every acknowledged write stays intact on some disk. The trials mostly wait, and therefore run
concurrently, DAMAGE_PAIRS_JOBS at a time. A seed fixes the faults but not their timing. To repeat one, select it by its ID:

    Tests/run quick 'Tests/integration/cluster/test_damage_pairs.py::test_all_damages_beside_a_second_fault[17]' -m long
"""

import collections
import os
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import pytest
from fault_pairs import PAIRS, Plan, Trial
from harness import Launcher
from harness.cli import ROOT

JOBS = int(os.environ.get("DAMAGE_PAIRS_JOBS", "6"))
RESULTS = HEALED, NEEDED_OPERATOR, FAILED, SKIPPED = "healed by itself", "needed an operator", "failed", "skipped"
VIOLATIONS_SHOWN = 10


@dataclass
class Outcome:
    result: str
    details: str = ""


def run_trial(plan):
    began = time.monotonic()
    with Launcher() as cluster:
        trial = Trial(cluster, plan)
        failures = []
        try:
            trial.run()
        except pytest.skip.Exception as skip:
            return Outcome(SKIPPED, skip.msg)
        except Exception:  # noqa: BLE001
            failures.append(traceback.format_exc())
        for process in cluster.processes:
            process.kill()
        failures = trial.violations[:VIOLATIONS_SHOWN] + failures + cluster.take_crashes()
        remark = "" if trial.is_damage_logged else ", no damage logged"
        outcome = Outcome(NEEDED_OPERATOR if trial.interventions else HEALED)
        if failures:
            logs = Path(os.environ.get("NODE_LOGS_DIR") or ROOT / ".build/test-logs/nodes") / f"test_damage_pairs.{plan.seed}"
            cluster.save_logs(logs)
            (logs / "events.log").write_text("\n".join([str(plan), *trial.events, *failures, ""]))
            outcome = Outcome(FAILED, "\n".join([str(plan), *failures, *trial.events[-40:], f"complete logs: {logs}"]))
    steps = f" ({'; '.join(trial.interventions)})" if trial.interventions else ""
    print(f"\n{plan}: {outcome.result}{steps}{remark}, {time.monotonic() - began:.0f} s", end=" ", flush=True)
    return outcome


def print_counts(outcomes):
    counts = collections.Counter((pair, outcome.result) for seed, outcome in outcomes.items() for pair in (Plan(seed).pair, "total"))
    print(f"\n\n{'damage beside':14}" + "".join(f"  {result}" for result in RESULTS))
    for pair in *PAIRS, "total":
        print(f"{pair:14}" + "".join(f"  {counts[pair, result]:{len(result)}}" for result in RESULTS))


@pytest.fixture(scope="module")
def trials(request):
    """Starts the trials of all selected tests, and returns their futures by seed."""
    seeds = [item.callspec.params["seed"] for item in request.session.items if item.path == request.path]
    pool = ThreadPoolExecutor(JOBS, thread_name_prefix="trial")
    futures = {seed: pool.submit(run_trial, Plan(seed)) for seed in dict.fromkeys(seeds)}
    yield futures
    pool.shutdown(cancel_futures=True)
    print_counts({seed: future.result() for seed, future in futures.items() if not future.cancelled()})


def assert_passed(trial):
    outcome = trial.result()
    if outcome.result == SKIPPED:
        pytest.skip(outcome.details)
    if outcome.result == FAILED:
        pytest.fail(outcome.details, pytrace=False)


@pytest.mark.parametrize("seed", [4, 13, 14, 15])
def test_damage_beside_a_second_fault(trials, seed):
    assert_passed(trials[seed])


@pytest.mark.long
@pytest.mark.parametrize("seed", range(200))
def test_all_damages_beside_a_second_fault(trials, seed):
    assert_passed(trials[seed])
