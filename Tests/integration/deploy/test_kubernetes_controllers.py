"""The shipped manifests under Kubernetes' own controllers. Tests/long/kubernetes installs them and sets KUBERNETES_PROGRAMS."""

import contextlib
import itertools
import os
import random
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from control_plane import PODS, ControlPlane, NodeAgent
from harness import until
from kubelet import MANIFEST, NAMESPACE, Kubelet
from test_kubernetes import wait_until_healthy

pytestmark = pytest.mark.long
# The preStop hook always waits for 30 seconds.
BEYOND_DELAY_SECONDS = 40
TOO_MANY_REQUESTS = 429


@pytest.fixture
def agent(cluster):
    """Three pods from the shipped manifests."""
    if "KUBERNETES_PROGRAMS" not in os.environ:
        pytest.skip("run Tests/run kubernetes")
    api = ControlPlane(cluster, Path(os.environ["KUBERNETES_PROGRAMS"]))
    shutil.copytree(MANIFEST.parent, api.directory / "shop/gyre")
    (api.directory / "shop/kustomization.yaml").write_text(f"namespace: {NAMESPACE}\nresources: [gyre]\ncomponents: [gyre/open]\n")
    api.kubectl("create", "namespace", NAMESPACE)
    api.kubectl("apply", "-k", api.directory / "shop")
    kubelet = Kubelet(cluster)
    kubelet.settings["GYRE_REPLACE_AFTER"] = "20s"
    with contextlib.closing(NodeAgent(api, kubelet)) as agent:
        wait_for_pods(agent, 3)
        yield agent


def wait_for_pods(agent, count):
    agent.api.kubectl("rollout", "status", "statefulset", "gyre", "--timeout=300s")
    until(lambda: len(agent.kubelet.pods) == sum(map(bool, agent.endpoints.values())) == count, f"{count} pods are ready", seconds=120)
    wait_until_healthy(agent.kubelet, count)


def uid(agent, name):
    pod = agent.api.get(f"{PODS}/{name}")
    return pod and pod["metadata"]["uid"]


@contextlib.contextmanager
def no_request_fails(agent):
    """Writes and reads through the endpoints of the Service. Yields the list of written keys."""
    keys = []
    failures = []
    stopping = threading.Event()

    def request(path, method="GET", body=None):
        endpoints = [pod for pod in list(agent.endpoints.values()) if pod]
        return random.choice(endpoints).http(path, method, body) if endpoints else (0, b"no endpoint")

    def run():
        prefix = random.randbytes(4).hex()
        for number in itertools.count():
            if stopping.wait(0.05):
                return
            key = f"/buckets/play/keys/{prefix}{number}"
            replies = request(key, "PUT", key.encode()), request(key)
            keys.append(key)
            if replies != ((204, b""), (200, key.encode())):
                failures.append(replies)

    with ThreadPoolExecutor(1) as pool:
        task = pool.submit(run)
        try:
            yield keys
        finally:
            stopping.set()
        task.result()
    assert len(keys) > 50
    assert not failures, f"{len(failures)} of {len(keys)} requests failed, such as {failures[:3]}"
    print(f"{2 * len(keys)} requests, none failed")


def assert_kept(agent, keys):
    pod = agent.kubelet.pods["gyre-0"]
    assert [key for key in keys if pod.http(key) != (200, key.encode())] == []


def test_a_rollout_waits_for_a_pod_that_is_down(agent):
    agent.failing.add("gyre-0")
    agent.kubelet.pods["gyre-0"].kill()
    until(lambda: not agent.endpoints["gyre-0"], "gyre-0 is not ready")
    before = {name: uid(agent, name) for name in agent.kubelet.pods}
    with no_request_fails(agent) as keys:
        agent.api.kubectl("rollout", "restart", "statefulset", "gyre")
        until(lambda: not agent.endpoints["gyre-2"], "the controller has deleted gyre-2")
        time.sleep(BEYOND_DELAY_SECONDS)
        assert agent.hooks == [] and agent.kubelet.pods["gyre-2"].is_running
        assert b"gyre_stopping 1" in agent.kubelet.pods["gyre-2"].http("/metrics")[1]
        agent.failing.clear()
        wait_for_pods(agent, 3)
    assert all(uid(agent, name) != earlier for name, earlier in before.items())
    assert "gyre-0 is down" in agent.hooks[0][0] and [code for _, code in agent.hooks] == [0] * 3
    assert_kept(agent, keys)


def test_no_pod_is_evicted_beside_an_empty_volume(agent):
    with no_request_fails(agent) as keys:
        old = agent.kubelet.pods["gyre-1"]
        agent.api.kubectl("delete", "pvc", "data-gyre-1", "--wait=false")
        agent.api.kubectl("delete", "pod", "gyre-1")
        until(lambda: agent.kubelet.pods.get("gyre-1", old).volume != old.volume, "gyre-1 has a new volume")
        empty = agent.kubelet.pods["gyre-1"]
        until(lambda: empty.http("/readyz")[0] == 200, "the empty pod serves requests")
        assert empty.http("/readyz?replica") == (503, b"waiting to replace the previous node with its name\n")
        assert agent.api.evict("gyre-2") == TOO_MANY_REQUESTS

        evicted = uid(agent, "gyre-2")
        until(lambda: agent.api.evict("gyre-2") == 201, "the eviction is allowed", seconds=120, interval=0.5)
        assert empty.http("/readyz?replica")[0] == 200
        until(lambda: uid(agent, "gyre-2") not in (None, evicted), "gyre-2 has been replaced", seconds=120)
        wait_for_pods(agent, 3)
    assert_kept(agent, keys)


def test_scaling_and_a_full_restart(agent):
    with no_request_fails(agent) as keys:
        agent.api.kubectl("scale", "statefulset", "gyre", "--replicas=4")
        wait_for_pods(agent, 4)
        agent.kubelet.pods["gyre-0"].execute("gyre leave gyre-3 --wait")
        agent.api.kubectl("scale", "statefulset", "gyre", "--replicas=3")
        agent.api.kubectl("delete", "pvc", "data-gyre-3")
        wait_for_pods(agent, 3)

    agent.hooks.clear()
    agent.api.kubectl("delete", "pods", "--all", "--timeout=120s")
    assert [code for _, code in agent.hooks] == [0] * 3, agent.hooks
    wait_for_pods(agent, 3)
    assert_kept(agent, keys)
