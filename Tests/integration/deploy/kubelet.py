"""Imitates what Kubernetes does with cluster/kubernetes/gyre.yaml.

Each pod is a process with the command, environment and user of the manifest, a loopback address that is new at each start, and a volume
that persists. In its own mount namespace it has a read-only root, and it resolves names only in a hosts file of the test.
"""

import http.client
import itertools
import os
import random
import re
import shlex
import signal
import ssl

import yaml
from harness import Process, gyre
from harness.cli import ROOT

MANIFEST = ROOT / "cluster/kubernetes/gyre.yaml"
CRON_JOB = MANIFEST.parent / "backup/cronjob.yaml"
NAMESPACE = "shop"
# $0 is the directory of the test, which stays writable.
MOUNTS = """
    mount --bind "$0" "$0"
    mount --bind "$0/hosts" /etc/hosts
    mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf
    mount -o remount,bind,ro /
    cd /
    exec "$@"
"""
# Like the kubelet, probes neither present a certificate nor verify one.
UNVERIFIED_TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
UNVERIFIED_TLS.check_hostname = False
UNVERIFIED_TLS.verify_mode = ssl.CERT_NONE


def load_stateful_set():
    return next(document for document in yaml.safe_load_all(MANIFEST.read_text()) if document["kind"] == "StatefulSet")


def load_backup_pod():
    """The pod template of the CronJob."""
    return yaml.safe_load(CRON_JOB.read_text())["spec"]["jobTemplate"]["spec"]["template"]


class Kubelet:
    def __init__(self, cluster):
        self.cluster = cluster
        self.directory = cluster.directory
        self.stateful_set = load_stateful_set()
        self.spec = self.stateful_set["spec"]["template"]["spec"]
        self.container = self.spec["containers"][0]
        self.service = f"{self.stateful_set['spec']['serviceName']}.{NAMESPACE}.svc"
        self.ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        self.pods = {}
        # Differences from the manifest. The default of ten minutes is too long for a test.
        self.settings = {"GYRE_REPLACE_AFTER": "3s"}
        # The test has its own part of the loopback network, so that it can use the ports of the manifest.
        network = random.randint(2, 254)
        self._addresses = (f"127.{network}.{number // 250}.{number % 250 + 1}" for number in itertools.count())
        # The pods run as another user.
        self.directory.chmod(0o755)
        (self.directory / "nsswitch.conf").write_text("hosts: files\n")

    def create(self, name, volume=None):
        """Starts a pod. By default it gets the volume that has its name."""
        data = self.directory / f"data-{volume or name}"
        if not data.exists():
            # This is how a new file system looks with `fsGroup`.
            (data / "lost+found").mkdir(mode=0o700, parents=True)
            os.chown(data, 0, self.spec["securityContext"]["fsGroup"])
            data.chmod(0o2775)
        for empty in (self.directory / one["name"] for one in self.spec["volumes"] if "emptyDir" in one):
            empty.mkdir(exist_ok=True)
            empty.chmod(0o777)
        self.pods[name] = pod = Pod(self, name, data, next(self._addresses))
        # A headless service has a name for each pod, ready or not, and one for all. A new pod finds its own address first.
        names = [f"{one.address} {one.name}.{self.service} {self.service}" for one in reversed(self.pods.values())]
        (self.directory / "hosts").write_text("\n".join(["127.0.0.1 localhost", *names, ""]))
        self.cluster.processes.append(pod)
        pod.launch()
        return pod

    def delete(self, name, how=signal.SIGTERM):
        """Removes a pod from the service, and returns its exit code. It must exit within the shortest grace period."""
        return self.pods.pop(name).stop(how, self.container["livenessProbe"]["terminationGracePeriodSeconds"])

    def run_backup(self, secret):
        """Runs the pod of the CronJob once, with these variables in its secret."""
        spec = load_backup_pod()["spec"]
        (container,) = spec["containers"]
        values = dict(secret)

        def expand(text):
            return re.sub(r"\$\((\w+)\)", lambda found: values[found[1]], text)

        for variable in container["env"]:
            values[variable["name"]] = expand(variable["value"]) if "value" in variable else NAMESPACE
        mounts = {mount["mountPath"]: str(self.directory / mount["name"]) for mount in container["volumeMounts"]}
        values = {name: re.sub(r"^/\w+", lambda found: mounts[found[0]], value) for name, value in values.items()}
        return gyre(*map(expand, container["command"][1:]), "--timeout=10s", wrapper=self.wrapper(spec, values))

    def wrapper(self, spec, environment):
        """The command prefix that runs a program in a pod."""
        user = spec["securityContext"]
        return [
            *["unshare", "--mount", "bash", "-euc", MOUNTS, self.directory],
            *["setpriv", f"--reuid={user['runAsUser']}", f"--regid={user['runAsGroup']}", f"--groups={user['fsGroup']}"],
            *["env", "--ignore-environment", *(f"{name}={value}" for name, value in environment.items())],
        ]

    def apply_patch(self, file):
        """Applies a JSON patch (RFC 6902) that only adds, as kustomize would."""
        for change in yaml.safe_load(file.read_text()):
            assert change["op"] == "add", change
            *steps, last = (step.replace("~1", "/") for step in change["path"].split("/")[1:])
            parent = self.stateful_set
            for step in steps:
                parent = parent[int(step) if isinstance(parent, list) else step]
            if last == "-":
                parent.append(change["value"])
            else:
                parent[last] = change["value"]

    def mount_secret(self, name, sources):
        """Lays out the files of a secret as the kubelet does for a pod with `fsGroup`."""
        volume = next(one for one in self.spec["volumes"] if "secret" in one)
        assert volume["secret"]["secretName"] == name, f"the pods do not mount the secret {name}"
        files = self.directory / volume["name"] / "..data"
        files.mkdir(parents=True)
        for source in sources:
            file = files / source.name
            file.write_bytes(source.read_bytes())
            os.chown(file, 0, self.spec["securityContext"]["fsGroup"])
            file.chmod(volume["secret"]["defaultMode"])
            (files.parent / source.name).symlink_to(f"..data/{source.name}")


class Pod(Process):
    def __init__(self, kubelet, name, volume, address):
        super().__init__(name, kubelet.cluster.log_path(volume))
        self.kubelet = kubelet
        self.volume = volume
        self.address = address
        self.wrapper = kubelet.wrapper(kubelet.spec, self._environment())

    def command(self):
        return [self.kubelet.cluster.binary, *self.kubelet.container["command"][1:]]

    def execute(self, line, **options):
        """Runs a command line that begins with `gyre`, as `kubectl exec` would."""
        return gyre(*shlex.split(line)[1:], "--timeout=10s", wrapper=self.wrapper, **options)

    def http(self, path, method="GET", body=None, scheme="HTTP"):
        """Returns the status and the body. The status is 0 if the pod does not answer."""
        address = (self.address, self.kubelet.ports["http"])
        connection = http.client.HTTPConnection(*address, timeout=30)
        if scheme == "HTTPS":
            connection = http.client.HTTPSConnection(*address, timeout=30, context=UNVERIFIED_TLS)
        try:
            connection.request(method, path, body)
            response = connection.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException):
            return 0, b""
        finally:
            connection.close()

    def passes(self, probe):
        request = self.kubelet.container[probe]["httpGet"]
        return self.http(request["path"], scheme=request.get("scheme", "HTTP"))[0] == 200

    def is_ready(self):
        return self.passes("readinessProbe")

    def _environment(self):
        fields = {"metadata.name": self.name, "metadata.namespace": NAMESPACE}
        values = {"SWIFT_BACKTRACE": "enable=no"}
        for variable in self.kubelet.container["env"]:
            # A label that the pod does not have is empty.
            value = variable.get("value") or fields.get(variable["valueFrom"]["fieldRef"]["fieldPath"], "")
            values[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda found: values[found[1]], value)
        for mount in self.kubelet.container["volumeMounts"]:
            path = self.volume if mount["name"] == "data" else self.kubelet.directory / mount["name"]
            values = {name: re.sub(f"^{mount['mountPath']}(?=/|$)", str(path), value) for name, value in values.items()}
        return {name: value.replace("0.0.0.0", self.address) for name, value in values.items()} | self.kubelet.settings
