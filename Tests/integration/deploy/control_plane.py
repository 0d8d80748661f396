"""A real Kubernetes API server and controller manager on loopback, and a stand-in for the scheduler and the kubelet."""

import http.client
import json
import secrets
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import until
from kubelet import NAMESPACE, UNVERIFIED_TLS

PODS = f"/api/v1/namespaces/{NAMESPACE}/pods"
CLAIMS = f"/api/v1/namespaces/{NAMESPACE}/persistentvolumeclaims"
CONTROLLERS = "statefulset,disruption,garbagecollector,serviceaccount,pvc-protection"
POLL_SECONDS = 0.2


class ControlPlane:
    def __init__(self, cluster, programs):
        self.programs = programs
        self.directory = directory = cluster.directory / "control-plane"
        directory.mkdir(mode=0o700)
        self.port = cluster.port()
        self.token = secrets.token_hex()
        (directory / "tokens.csv").write_text(f"{self.token},admin,1,system:masters\n")
        subprocess.run(["openssl", "genrsa", "-out", directory / "accounts.key", "2048"], check=True, capture_output=True)
        self.config = directory / "kubeconfig"
        self.config.write_text(json.dumps(self._kubeconfig()))
        store, peers = (f"http://127.0.0.1:{cluster.port()}" for _ in range(2))
        cluster.spawn(
            *[programs / "etcd", f"--data-dir={directory}/etcd", "--unsafe-no-fsync"],
            *[f"--listen-client-urls={store}", f"--advertise-client-urls={store}", f"--listen-peer-urls={peers}"],
            *[f"--initial-advertise-peer-urls={peers}", f"--initial-cluster=default={peers}"],
        )
        cluster.spawn(
            *[programs / "kube-apiserver", f"--etcd-servers={store}", f"--cert-dir={directory}", f"--secure-port={self.port}"],
            *["--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"],
            *[f"--token-auth-file={directory}/tokens.csv", "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/24"],
            *[f"--service-account-key-file={directory}/accounts.key", f"--service-account-signing-key-file={directory}/accounts.key"],
            "--service-account-issuer=https://127.0.0.1",
        )
        until(lambda: self.request("GET", "/readyz")[0] == 200, "the API server is ready", seconds=180, interval=1)
        cluster.spawn(
            *[programs / "kube-controller-manager", f"--kubeconfig={self.config}", f"--controllers={CONTROLLERS}"],
            *["--leader-elect=false", "--secure-port=0"],
        )

    def _kubeconfig(self):
        return {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": {"server": f"https://127.0.0.1:{self.port}", "insecure-skip-tls-verify": True}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": NAMESPACE}}],
            "current-context": "test",
        }

    def kubectl(self, *words):
        command = [self.programs / "kubectl", f"--kubeconfig={self.config}", f"--cache-dir={self.directory}/cache", *map(str, words)]
        result = subprocess.run(command, capture_output=True, text=True, check=False, env={})
        assert result.returncode == 0, result.stderr
        return result.stdout

    def request(self, method, path, body=None):
        """Returns the status and the body. The status is 0 if the server does not answer."""
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=30, context=UNVERIFIED_TLS)
        kind = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        try:
            connection.request(method, path, body and json.dumps(body), {"Authorization": f"Bearer {self.token}", "Content-Type": kind})
            response = connection.getresponse()
            return response.status, response.read()
        except OSError:
            return 0, b""
        finally:
            connection.close()

    def get(self, path):
        """The object at `path`, or None if it does not exist."""
        status, body = self.request("GET", path)
        assert status in (200, 404), body
        return json.loads(body) if status == 200 else None

    def evict(self, name):
        """Asks for an eviction as `kubectl drain` does, and returns the status."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name, "namespace": NAMESPACE}}
        return self.request("POST", f"{PODS}/{name}/eviction", eviction)[0]


class NodeAgent:
    """Runs the pods of the API server through `Kubelet`, with their readiness probe, their preStop hook and their grace period."""

    def __init__(self, api, kubelet):
        self.api = api
        self.kubelet = kubelet
        # The pods whose containers are not started again after they exit.
        self.failing = set()
        # The pods that a Service would send new clients to.
        self.endpoints = {}
        # The output and the exit code of each preStop hook that has ended.
        self.hooks = []
        self._lock = threading.Lock()
        self._closing = threading.Event()
        self._pool = ThreadPoolExecutor(16)
        self._tasks = [self._pool.submit(self._watch)]

    def close(self):
        self._closing.set()
        self._pool.shutdown()
        for task in self._tasks:
            task.result()

    def _watch(self):
        known = set()
        while not self._closing.wait(POLL_SECONDS):
            for pod in self.api.get(PODS)["items"]:
                claim = self.api.get(f"{CLAIMS}/data-{pod['metadata']['name']}")
                # A pod stays pending until its claim exists and is not being deleted.
                if pod["metadata"]["uid"] not in known and claim and "deletionTimestamp" not in claim["metadata"]:
                    known.add(pod["metadata"]["uid"])
                    self._tasks.append(self._pool.submit(self._run, pod, claim["metadata"]["uid"][:8]))

    def _run(self, pod, volume):
        name = pod["metadata"]["name"]
        (container,) = pod["spec"]["containers"]
        binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": {"name": f"machine-{name}"}}
        self.api.request("POST", f"{PODS}/{name}/binding", binding)
        with self._lock:
            process = self.kubelet.create(name, volume=f"{name}-{volume}")
        if not self._serve(name, container, process):
            return
        self._terminate(name, container, process)
        self.api.request("DELETE", f"{PODS}/{name}", {"gracePeriodSeconds": 0, "preconditions": {"uid": pod["metadata"]["uid"]}})

    def _serve(self, name, container, process):
        """Probes and restarts the container. Returns true when the pod is deleted, and false when the test ends."""
        probe = container["readinessProbe"]
        failures = probe["failureThreshold"]
        reported = None
        due = 0
        while not self._closing.wait(POLL_SECONDS):
            if "deletionTimestamp" in self.api.get(f"{PODS}/{name}")["metadata"]:
                return True
            if not process.is_running:
                failures = probe["failureThreshold"]
            if time.monotonic() >= due:
                due = time.monotonic() + probe["periodSeconds"]
                if process.is_running:
                    failures = 0 if process.http(probe["httpGet"]["path"])[0] == 200 else failures + 1
                elif name not in self.failing:
                    process.wait_for_exit()
                    process.launch()
            is_ready = failures < probe["failureThreshold"]
            if is_ready != reported:
                reported = is_ready
                self.endpoints[name] = process if is_ready else None
                status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now()}]}
                assert self.api.request("PATCH", f"{PODS}/{name}/status", {"status": status})[0] == 200
        return False

    def _terminate(self, name, container, process):
        self.endpoints[name] = None
        deadline = time.monotonic() + self.api.get(f"{PODS}/{name}")["metadata"]["deletionGracePeriodSeconds"]
        if process.is_running:
            command = [*process.wrapper, self.kubelet.cluster.binary, *container["lifecycle"]["preStop"]["exec"]["command"][1:]]
            with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as hook:
                while hook.poll() is None and time.monotonic() < deadline and not self._closing.wait(POLL_SECONDS):
                    pass
                hook.kill()
                self.hooks.append((hook.communicate()[0], hook.returncode))
        process.stop(signal.SIGTERM)
        with self._lock:
            del self.kubelet.pods[name]


def now():
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
