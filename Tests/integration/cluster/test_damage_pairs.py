"""Disk damage beside a down node, a ring change, a full disk, or damage on another node loses no key and serves no wrong value.

A trial damages at most two stores, so every acknowledged write stays intact on some disk. The trials mostly wait, and therefore run
concurrently, DAMAGE_PAIRS_JOBS at a time. A seed fixes the faults but not their timing. To repeat one, select it by its ID:

    Tests/run quick 'Tests/integration/cluster/test_damage_pairs.py::test_damage_beside_a_second_fault[17]' -m long
"""

import collections
import os
import random
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import pytest
from fault_pairs import PAIRS, REPLICAS, Plan, Trial
from harness import Launcher, is_error, until
from harness.cli import ROOT
from store_damage import assert_served, corrupt_large_values, in_batches, large_values, problem, store, wait_until_connected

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
    seeds = [item.callspec.params["seed"] for item in request.session.items if "trials" in item.fixturenames]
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


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(1, 10))])
def test_damage_on_any_owners_loses_only_the_keys_without_an_intact_copy(cluster, seed):
    generator = random.Random(seed)
    nodes = cluster(generator.choice([3, 5]), scrub="1s")
    values = store(nodes, large_values(40))
    nodes.stop()
    damaged = collections.Counter()
    for node in nodes:
        damaged.update(corrupt_large_values(node, [key for key in values if generator.random() < 0.6]))
    lost = [key for key in values if damaged[key] == REPLICAS]
    intact = {key: value for key, value in values.items() if key not in lost}
    nodes.start(wait=False)
    wait_until_connected(nodes)

    def has_healed_the_others():
        for node in nodes:
            replies = dict(zip(values, in_batches(node.client(), [("GET", key) for key in values]), strict=True))
            assert [key for key, reply in replies.items() if not is_error(reply) and reply != values[key]] == []
            if any(is_error(replies[key]) for key in intact):
                return False
        return True

    until(has_healed_the_others, "all keys with an intact copy are served")
    for key in lost:
        problem(nodes[0], f'"redis/{key}"')
    until(lambda: nodes[0].gyre("repair", "--accept-loss") and nodes[0].is_healthy(len(nodes)), "the loss is accepted")
    assert_served(nodes, intact | dict.fromkeys(lost))


# Seed 13 loses a log during a join.
@pytest.mark.parametrize("seed", [pytest.param(seed, marks=[] if seed == 13 else pytest.mark.long) for seed in range(200)])
def test_damage_beside_a_second_fault(trials, seed):
    assert_passed(trials[seed])
