"""The manifests in cluster/kubernetes are valid, and nodes that are started as they specify form a cluster."""

import contextlib
import itertools
import json
import os
import random
import re
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import gyre, until
from harness.cli import ROOT
from kubelet import CRON_JOB, MANIFEST, Kubelet, load_backup_pod, load_stateful_set


@pytest.fixture
def kubelet(cluster):
    if os.geteuid() != 0 or subprocess.run(["unshare", "--mount", "true"], check=False).returncode != 0:
        pytest.skip("the pods need root and mount namespaces")
    return Kubelet(cluster)


# docs/operating/kubernetes.md names 1.30 as the oldest supported version.
@pytest.mark.parametrize("flags", [["--kubernetes-version", "1.30"], []], ids=["oldest", "newest"])
def test_manifest_is_valid(flags):
    subprocess.run([Path(sys.executable).with_name("kubernetes-validate"), "--strict", *flags, MANIFEST, CRON_JOB], check=True)


def test_manifest_names_the_current_version():
    for pod in load_stateful_set()["spec"]["template"], load_backup_pod():
        (container,) = pod["spec"]["containers"]
        assert container["image"] == f"gyre:{gyre('--version').stdout.strip()}"


def test_backup_pod_is_not_selected_as_a_node():
    assert load_backup_pod()["metadata"]["labels"]["app"] != load_stateful_set()["spec"]["selector"]["matchLabels"]["app"]


def test_grace_period_outlasts_the_pre_stop_hook():
    spec = load_stateful_set()["spec"]["template"]["spec"]
    assert spec["containers"][0]["lifecycle"]["preStop"]["exec"]["command"][1:] == ["can-stop", "--wait"]
    wait_max = re.search(r"maximum time to wait\.\s+\(default:\s+(\d+)s\)", gyre("can-stop", "--help").stdout)[1]
    assert int(wait_max) + 30 <= spec["terminationGracePeriodSeconds"]


def test_pods_start_only_with_a_component(kubelet):
    def check(**options):
        # The other tests replace the wildcard address with one on loopback, which needs no component.
        variables = [variable for variable in kubelet.container["env"] if "value" in variable]
        env = {variable["name"]: re.sub(r"\$\(\w+\)", "a", variable["value"]) for variable in variables}
        return gyre("serve", "--check", "--name=a", f"--data={kubelet.directory}", env=env, **options).output

    assert "you must set --auth and --tls" in check(code=64)
    kubelet.apply_patch(MANIFEST.parent / "open/patch.yaml")
    assert check() == "ok\n"


def wait_until_healthy(kubelet, count):
    """Waits until every pod reports a healthy cluster of `count` members without hints."""

    def is_healthy(pod):
        code, body = pod.http("/v1/status")
        if code != 200:
            return False
        status = json.loads(body)
        members = [node for node in status["nodes"] if node["state"] != "removed"]
        return status["healthy"] and len(members) == count and not any(node["hints_pending"] for node in members)

    until(lambda: all(map(is_healthy, kubelet.pods.values())), f"{count} pods are a healthy cluster", interval=0.1)


def key_count(kubelet, name):
    nodes = json.loads(kubelet.pods["gyre-0"].http("/v1/status")[1])["nodes"]
    return next((node["keys"] for node in nodes if node["name"] == name and node["state"] == "normal"), None)


@contextlib.contextmanager
def writing(kubelet):
    """Writes new keys through the pods that are ready, as a service would. Yields the growing list of acknowledged keys."""
    acknowledged = []
    stopping = threading.Event()

    def write():
        for number in itertools.count():
            if stopping.is_set():
                return
            ready = [pod for pod in list(kubelet.pods.values()) if pod.is_ready()]
            if ready and random.choice(ready).http(f"/buckets/play/keys/{number}", "PUT", b"value %d" % number)[0] == 204:
                acknowledged.append(number)

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield acknowledged
        finally:
            stopping.set()
        writer.result()


def wait_for_writes(acknowledged):
    target = len(acknowledged) + 25
    until(lambda: len(acknowledged) >= target, "more writes are acknowledged")


def lost_writes(kubelet, acknowledged):
    pod = kubelet.pods["gyre-0"]
    return [number for number in acknowledged if pod.http(f"/buckets/play/keys/{number}") != (200, b"value %d" % number)]


def test_cluster_survives_new_addresses_a_lost_volume_and_scaling(kubelet):
    for number in range(kubelet.stateful_set["spec"]["replicas"]):
        kubelet.create(f"gyre-{number}")
    wait_until_healthy(kubelet, 3)
    with writing(kubelet) as acknowledged:
        for name in sorted(kubelet.pods, reverse=True):
            assert kubelet.delete(name) == 0
            wait_for_writes(acknowledged)
            until(kubelet.create(name).is_ready, f"{name} is ready at its new address")
            wait_until_healthy(kubelet, 3)
        wait_for_writes(acknowledged)
    assert lost_writes(kubelet, acknowledged) == []

    kubelet.delete("gyre-1", signal.SIGKILL)
    kubelet.create("gyre-1", volume="replacement")
    wait_until_healthy(kubelet, 3)
    until(lambda: key_count(kubelet, "gyre-1") == len(acknowledged), "the new volume has all keys")

    fourth = kubelet.create("gyre-3")
    wait_until_healthy(kubelet, 4)
    gyre("leave", "gyre-3", "--wait", "--timeout=10s", f"--node={kubelet.pods['gyre-0'].address}:{kubelet.ports['gyre']}")
    assert fourth.wait_for_exit() == 0
    # Kubernetes restarts the pod until the set is scaled down. The node must not join again.
    assert kubelet.create("gyre-3").wait_for_exit() == 74
    kubelet.delete("gyre-3")
    wait_until_healthy(kubelet, 3)
    assert lost_writes(kubelet, acknowledged) == []


def test_pods_that_know_only_the_service_name_form_one_cluster(kubelet):
    kubelet.settings["GYRE_SEED"] = f"{kubelet.service}:{kubelet.ports['gyre']}"
    first = kubelet.create("gyre-0")
    # The name resolves to the first pod alone, which must not take itself for the whole cluster.
    until(lambda: b"gyre-0 is waiting for more nodes" in first.http("/v1/status")[1], "the first pod waits for a second")
    assert not first.is_ready()
    for number in (1, 2):
        until(kubelet.create(f"gyre-{number}").is_ready, "the pod is ready")
    wait_until_healthy(kubelet, 3)


def test_single_pod_with_one_replica_serves(kubelet):
    kubelet.settings["GYRE_REPLICAS"] = "1"
    pod = kubelet.create("gyre-0")
    wait_until_healthy(kubelet, 1)
    assert pod.http("/buckets/play/keys/cart", "PUT", b"apples")[0] == 204


def test_secure_component_passes_its_probes_and_accepts_a_first_user_and_the_backup_job(cluster, kubelet):
    page = (ROOT / "docs/operating/kubernetes.md").read_text()
    create_secret = re.search(r"gyre certs init\n.*?(?=```)", page, re.DOTALL)[0]
    add_first_user, add_backup_user = re.findall(r"kubectl exec gyre-0 -- (gyre user add .*)", page)
    kubelet.apply_patch(MANIFEST.parent / "secure/patch.yaml")
    # The page's commands run with a kubectl that only prints its arguments.
    (directory := cluster.directory / "operator").mkdir()
    prelude = 'gyre() { "$0" "$@" >/dev/null; }; kubectl() { printf "%s\\n" "$@"; }\n'
    words = subprocess.check_output(["bash", "-euc", prelude + create_secret, cluster.binary], cwd=directory, text=True).split()
    assert words[:3] == ["create", "secret", "generic"]
    kubelet.mount_secret(words[3], [directory / word.removeprefix("--from-file=") for word in words if word.startswith("--from-file=")])
    pods = [kubelet.create(f"gyre-{number}") for number in range(3)]
    for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
        until(lambda probe=probe: all(pod.passes(probe) for pod in pods), f"every {probe} passes")
    first = pods[0]
    assert first.http("/healthz")[0] != 200, "a probe without HTTPS must fail"
    assert first.http("/metrics", scheme="HTTPS")[0] == 401
    assert "gyre_" in first.execute(add_first_user).stdout
    until(lambda: first.execute("gyre status --check", code=None).code == 0, "a pod sees a healthy cluster")
    assert first.execute("gyre can-stop --wait --delay 1ms").stdout == "gyre-0 can stop\n"
    # An import from a pipe needs a writable TMPDIR.
    first.execute("gyre import - --format jsonl --bucket piped", input='{"key":"k","value":"imported"}\n')
    assert first.execute("gyre get --bucket piped k").stdout.strip() == "imported"

    secret = first.execute(f"{add_backup_user} --json").json()["secret"]
    login = {"GYRE_TLS_CA": "/certs/ca.pem", "GYRE_USER": "backup", "GYRE_SECRET": secret}
    assert "users    2" in kubelet.run_backup({"BACKUP_DESTINATION": "/tmp/backups", **login}).stdout
    (state,) = first.execute("gyre status --json").json()["backups"]
    assert (state["result"], state["max_age_s"]) == ("succeeded", 26 * 3_600)
