"""Plays what Kubernetes does with cluster/kubernetes/gyre.yaml: a process for each pod, with the command, the environment and the user
that the manifest gives it, an address that is new at each start, and a volume that stays.

usage: play.py GYRE HOSTS_FILE FOLDER      (HOSTS_FILE is where names are looked up, and nowhere else)

Claims: the nodes find each other by name; a pod comes back under another address; clients lose no acknowledged write while all pods
are restarted; a lost volume is filled again; a fourth node joins, and leaves before the set is scaled down. With cluster/kubernetes/secure and
the commands of docs/kubernetes.md, the three probes pass, and a first user is added.
"""

import http.client
import itertools
import json
import os
import random
import re
import shlex
import signal
import ssl
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from pathlib import Path

import yaml

NAMESPACE = "shop"
MANIFEST = Path("cluster/kubernetes/gyre.yaml")
documents = {(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(MANIFEST.read_text())}
stateful_set = documents["StatefulSet", "gyre"]["spec"]
spec = stateful_set["template"]["spec"]
container = spec["containers"][0]
service = f"{stateful_set['serviceName']}.{NAMESPACE}.svc"
ports = {port["name"]: port["containerPort"] for port in container["ports"]}

# A part of the loopback network for this run alone, so that the ports can be those of the manifest.
addresses = (f"127.{net}.{number // 250}.{number % 250 + 1}" for net in [random.randint(2, 254)] for number in itertools.count())
passed = failed = 0
credulous = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
credulous.check_hostname, credulous.verify_mode = False, ssl.CERT_NONE


def claim(text, holds):
    global passed, failed
    passed, failed = passed + bool(holds), failed + (not holds)
    print(f"{time.monotonic() - began:5.1f} s  {'' if holds else 'DOES NOT HOLD: '}{text}", flush=True)


def wait_for(question, seconds=40):
    deadline = time.monotonic() + seconds
    while not (answer := question()) and time.monotonic() < deadline:
        time.sleep(0.1)
    return answer


def ask(address, path, method="GET", body=None, scheme="HTTP"):
    """Status and body; 0 when nobody answers. As the kubelet, it shows no certificate and checks none."""
    request = urllib.request.Request(f"{scheme.lower()}://{address}:{ports['http']}{path}", body, method=method)
    try:
        with urllib.request.urlopen(request, timeout=3, context=credulous) as answer:
            return answer.status, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()
    except (OSError, http.client.HTTPException):
        return 0, b""


class Pod:
    def __init__(self, name, volume):
        self.name, self.volume, self.address = name, volume, next(addresses)
        pods[name] = self
        publish()
        # As a new file system with `fsGroup` looks.
        if not volume.exists():
            volume.mkdir()
            (volume / "lost+found").mkdir(mode=0o700)
            os.chown(volume, 0, spec["securityContext"]["fsGroup"])
            volume.chmod(0o2775)
        # An `emptyDir` may be written by every user.
        for empty in (folder / one["name"] for one in spec["volumes"] if "emptyDir" in one):
            empty.mkdir(exist_ok=True)
            empty.chmod(0o777)
        self.log = (volume.parent / f"{name}.log").open("a")
        self.process = self.start(container["command"][1:], self.log)

    def start(self, arguments, output, source=None):
        user = spec["securityContext"]
        return subprocess.Popen(
            [gyre, *arguments],
            env=self.environment(),
            user=user["runAsUser"],
            group=user["runAsGroup"],
            extra_groups=[user["fsGroup"]],
            cwd="/",
            stdin=source,
            stdout=output,
            stderr=self.log,
        )

    def execute(self, line, piped=b""):
        """What `kubectl exec` prints for a line that begins with gyre; nothing when that fails."""
        process = self.start([*shlex.split(line)[1:], "--timeout", "10s"], subprocess.PIPE, subprocess.PIPE)
        printed = process.communicate(piped, timeout=60)[0].decode()
        return printed if process.returncode == 0 else ""

    def environment(self):
        fields = {"metadata.name": self.name, "metadata.namespace": NAMESPACE}
        values = {"SWIFT_BACKTRACE": "enable=no"}
        for variable in container["env"]:
            # A label that the pod does not have is empty.
            value = variable.get("value") or fields.get(variable["valueFrom"]["fieldRef"]["fieldPath"], "")
            values[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda found: values[found[1]], value)
        for mount in container["volumeMounts"]:
            place = self.volume if mount["name"] == "data" else folder / mount["name"]
            values = {name: re.sub(f"^{mount['mountPath']}(?=/|$)", str(place), value) for name, value in values.items()}
        return {name: value.replace("0.0.0.0", self.address) for name, value in values.items()} | settings

    def passes(self, probe):
        request = container[probe]["httpGet"]
        return ask(self.address, request["path"], scheme=request.get("scheme", "HTTP"))[0] == 200

    def is_ready(self):
        return self.passes("readinessProbe")

    def stop(self, how=signal.SIGTERM):
        """Ends the process and gives its exit code. The service sends no new clients here from then on."""
        del pods[self.name]
        self.process.send_signal(how)
        return self.process.wait(spec["terminationGracePeriodSeconds"])


def publish():
    """What the headless service does: a name for each pod, ready or not, and one for all. A pod finds itself first there."""
    names = [f"{pod.address} {pod.name}.{service} {service}" for pod in reversed(pods.values())]
    hosts.write_text("\n".join(["127.0.0.1 localhost", *names, ""]))


def is_healthy(count):
    """Whether every pod says that these are the members, that all is well, and that nobody lacks a write."""
    for pod in list(pods.values()):
        code, body = ask(pod.address, "/v1/status")
        status = json.loads(body) if code == 200 else {"healthy": False}
        if not status["healthy"]:
            return False
        members = [node for node in status["nodes"] if node["state"] != "removed"]
        if len(members) != count or any(node["hints_pending"] for node in members):
            return False
    return True


def keys_of(name):
    nodes = json.loads(ask(pods["gyre-0"].address, "/v1/status")[1])["nodes"]
    return next((node["keys"] for node in nodes if node["name"] == name and node["state"] == "normal"), None)


class Client(threading.Thread):
    """Puts new keys through the service, and remembers what was acknowledged."""

    def __init__(self):
        super().__init__(daemon=True)
        self.acknowledged, self.refused, self.is_wanted = [], 0, True
        self.start()

    def run(self):
        for number in itertools.count():
            if not self.is_wanted:
                return
            pod = random.choice([pod for pod in list(pods.values()) if pod.is_ready()] or [None])
            code = ask(pod.address, f"/buckets/play/keys/{number}", "PUT", b"value %d" % number)[0] if pod else 0
            if code == 204:
                self.acknowledged.append(number)
            else:
                self.refused += 1

    def goes_on_writing(self):
        """Whether some more writes are acknowledged from now on."""
        aim = len(self.acknowledged) + 25
        return wait_for(lambda: len(self.acknowledged) >= aim)

    def lost(self):
        pod = pods["gyre-0"]
        return [n for n in self.acknowledged if ask(pod.address, f"/buckets/play/keys/{n}") != (200, b"value %d" % n)]


def play(folder):
    pause = container["lifecycle"]["preStop"]["sleep"]["seconds"]
    claim("in any version, 30 s lie between two restarts", pause >= 30 and pause + 10 <= spec["terminationGracePeriodSeconds"])
    for number in range(stateful_set["replicas"]):
        Pod(f"gyre-{number}", folder / f"data-gyre-{number}")
    claim("three pods form a cluster", wait_for(lambda: is_healthy(3)))

    client = Client()
    for name in sorted(pods, reverse=True):
        old = pods[name]
        claim(f"{name} stops in time, and writes go on", old.stop() == 0 and client.goes_on_writing())
        new = Pod(name, old.volume)
        claim(f"it is back at {new.address} instead of {old.address}", wait_for(new.is_ready) and wait_for(lambda: is_healthy(3)))
    claim("writes go on after a rolling restart", client.goes_on_writing())
    client.is_wanted = False
    client.join()
    claim(f"of {len(client.acknowledged)} acknowledged writes none is lost; {client.refused} were refused", not client.lost())

    pods["gyre-1"].stop(signal.SIGKILL)
    Pod("gyre-1", folder / "data-gyre-1-new")
    claim("a new volume is filled again", wait_for(lambda: is_healthy(3) and keys_of("gyre-1") == len(client.acknowledged)))

    Pod("gyre-3", folder / "data-gyre-3")
    claim("a fourth node joins", wait_for(lambda: is_healthy(4)))
    nodes = {"GYRE_NODES": f"{pods['gyre-0'].address}:{ports['gyre']}"}
    leave = subprocess.run([gyre, "leave", "gyre-3", "--wait"], env=nodes, capture_output=True, check=False)
    left = pods.pop("gyre-3")
    claim("it leaves", leave.returncode == 0 and left.process.wait(20) == 0)
    # Kubernetes starts it again until the set is scaled down.
    again = Pod("gyre-3", left.volume)
    claim("and does not come back", again.process.wait(20) == 74 and pods.pop("gyre-3"))
    claim("three are healthy without it", wait_for(lambda: is_healthy(3)) and not client.lost())

    for pod in list(pods.values()):
        pod.stop()
    settings["GYRE_SEED"] = f"{service}:{ports['gyre']}"
    for number in range(3):
        wait_for(Pod(f"gyre-{number}", folder / f"data-other-{number}").is_ready)
    claim("nodes that know only a name for all of them form one cluster", wait_for(lambda: is_healthy(3)))


def add_component():
    """What kustomize does with the patch, which only adds (RFC 6902)."""
    for change in yaml.safe_load((MANIFEST.parent / "secure/patch.yaml").read_text()):
        assert change["op"] == "add"
        *steps, last = (step.replace("~1", "/") for step in change["path"].split("/")[1:])
        place = documents["StatefulSet", "gyre"]
        for step in steps:
            place = place[int(step) if isinstance(place, list) else step]
        if last == "-":
            place.append(change["value"])
        else:
            place[last] = change["value"]


def mount_secret(commands, folder):
    """Runs the commands that make the secret, and lays its files out as the kubelet does for a pod with `fsGroup`."""
    (folder / "typed").mkdir()
    prelude = 'gyre() { "$0" "$@" >/dev/null; }; kubectl() { printf "%s\\n" "$@"; }\n'
    words = subprocess.check_output(["bash", "-euc", prelude + commands, gyre], cwd=folder / "typed", text=True).split()
    volume = next(one for one in spec["volumes"] if "secret" in one)
    claim("the page makes the secret that the pods mount", words[:4] == ["create", "secret", "generic", volume["secret"]["secretName"]])
    files = folder / volume["name"] / "..data"
    files.mkdir(parents=True)
    for source in (Path(word.removeprefix("--from-file=")) for word in words if word.startswith("--from-file=")):
        file = files / source.name
        file.write_bytes((folder / "typed" / source).read_bytes())
        os.chown(file, 0, spec["securityContext"]["fsGroup"])
        file.chmod(volume["secret"]["defaultMode"])
        (files.parent / source.name).symlink_to(f"..data/{source.name}")


def play_secure(folder):
    for pod in list(pods.values()):
        pod.stop()
    del settings["GYRE_SEED"]
    section = Path("docs/kubernetes.md").read_text().partition("## Encryption and users")[2]
    making, adding = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)[:2]
    add_component()
    mount_secret(making, folder)
    for number in range(3):
        Pod(f"gyre-{number}", folder / f"data-secure-{number}")
    for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
        claim(f"with encryption and users, each {probe} passes", wait_for(lambda p=probe: all(pod.passes(p) for pod in pods.values())))
    first = pods["gyre-0"]
    claim("one without HTTPS would not", ask(first.address, "/healthz")[0] != 200)
    claim("anything else needs a user", ask(first.address, "/metrics", scheme="HTTPS")[0] == 401)
    claim("the page adds one", "gyre_" in first.execute(adding.removeprefix("kubectl exec gyre-0 -- ")))
    claim("and a pod sees a healthy cluster", wait_for(lambda: first.execute("gyre status --check")))
    first.execute("gyre import - --format jsonl --bucket piped", b'{"key":"k","value":"imported"}\n')
    claim("a pod imports from a pipe, which needs TMPDIR", first.execute("gyre get --bucket piped k").strip() == "imported")


gyre, hosts, folder = sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3])
pods = {}
# What is not as in the manifest: ten minutes are too long for a test.
settings = {"GYRE_REPLACE_AFTER": "3s"}
began = time.monotonic()
try:
    play(folder)
    play_secure(folder)
finally:
    for pod in list(pods.values()):
        pod.stop(signal.SIGKILL)
    if failed:
        for log in sorted(folder.glob("*.log")):
            print(f"--- {log.name}", *log.read_text().splitlines()[-15:], sep="\n")
print(f"{passed} passed, {failed} failed")
sys.exit(failed > 0)
