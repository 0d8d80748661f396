"""The Grafana dashboard and the Prometheus alerts in cluster/grafana are valid, and use metrics that nodes export."""

import json
import re
import shlex
import subprocess
import urllib.parse
import urllib.request
from pathlib import Path

import pytest
import yaml
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models.dashboard import Dashboard
from harness import SECRET, until
from harness.cli import ROOT, environment

DASHBOARD = ROOT / "cluster/grafana/dashboard.json"
ALERTS = ROOT / "cluster/grafana/alerts.yaml"
ALERT_TESTS = Path(__file__).with_name("alerts-test.yaml")


@pytest.fixture
def tools():
    """The directory with prometheus and promtool."""
    directory = ROOT / ".build/prometheus/usr/bin"
    assert (directory / "promtool").exists(), "Prometheus is missing; run `Tests/run pytest-deploy` once to download it"
    return directory


def ask(prometheus, path, **parameters):
    with urllib.request.urlopen(f"{prometheus}/api/v1/{path}?{urllib.parse.urlencode(parameters)}", timeout=10) as answer:
        return json.load(answer)["data"]


def unknown(own, known, path=""):
    """The places of the fields in `own` that did not find their way into `known`."""
    if isinstance(own, dict) and isinstance(known, dict):
        for name, value in own.items():
            yield from unknown(value, known[name], f"{path}.{name}") if name in known else [f"{path}.{name}"]
    elif isinstance(own, list) and isinstance(known, list) and len(own) == len(known):
        for index, value in enumerate(own):
            yield from unknown(value, known[index], f"{path}[{index}]")
    elif own != known:
        yield path


def questions(dashboard, rules):
    """Each expression with the labels that its answer must have."""
    for panel in dashboard["panels"]:
        for target in panel.get("targets", []):
            expression = re.sub(r"\$(job|instance)\b", ".+", target["expr"]).replace("$__rate_interval", "1m")
            # Only backups to S3 have an endpoint.
            yield expression, set(re.findall(r"{{(\w+)}}", target["legendFormat"])) - {"endpoint"}
    for variable in dashboard["templating"]["list"]:
        if found := re.fullmatch(r"label_values\((.+), (\w+)\)", variable["query"]):
            yield found[1].replace("$job", ".+"), [found[2]]
    for rule in rules:
        # With `bool`, and with `and` in place of `unless`, a rule finds data also while all is well.
        expression = re.sub(r" ([<>]) ", r" \1 bool ", rule["query"].replace(" unless ", " and "))
        yield expression, set(re.findall(r"\$labels\.(\w+)", "".join(rule["annotations"].values())))


def test_grafana_knows_every_field_of_the_dashboard():
    dashboard = json.loads(DASHBOARD.read_text())
    register_default_plugins()
    assert list(unknown(dashboard, json.loads(JSONEncoder().encode(Dashboard.from_json(dashboard))))) == []


def test_alerts_are_valid_and_pass_their_unit_tests(tools):
    subprocess.run([tools / "promtool", "check", "rules", ALERTS], check=True)
    subprocess.run([tools / "promtool", "test", "rules", ALERT_TESTS], check=True)


def test_every_alert_has_a_unit_test():
    names = [rule["alert"] for group in yaml.safe_load(ALERTS.read_text())["groups"] for rule in group["rules"]]
    assert names and [name for name in names if f'"{name}"' not in ALERT_TESTS.read_text()] == []


def test_no_alert_mixes_the_series_of_several_clusters():
    rules = [rule for group in yaml.safe_load(ALERTS.read_text())["groups"] for rule in group["rules"]]
    groupings = [found for rule in rules for found in re.findall(r"\b(?:sum|min|max|avg|count|on)\b[^()]*\([^()]*", rule["expr"])]
    assert groupings and [found for found in groupings if "(job, namespace, cluster" not in found] == []


def start_prometheus(cluster, nodes, tools):
    """Configures Prometheus with the commands and the file in docs/reference/metrics.md, and returns its URL."""
    node, home = nodes[0], cluster.directory
    page = (ROOT / "docs/reference/metrics.md").read_text()
    commands, job = (re.search(f"```{language}\n(.*?)```", page, re.DOTALL)[1] for language in ("sh", "yaml"))
    (home / "certs").symlink_to(node.certificates.directory)
    login = {"GYRE_NODES": node.address, "GYRE_TLS_CA": node.certificates.ca, "GYRE_USER": "ops", "GYRE_SECRET": SECRET}
    prelude = f'gyre() {{ {shlex.quote(cluster.binary)} "$@" --timeout=10s; }}\n'
    subprocess.run(["bash", "-euc", prelude + commands], check=True, cwd=home, env=environment(login))
    targets = [f"{one.host}:{one.ports['http']}" for one in nodes]
    settings = f"global: {{ scrape_interval: 1s, evaluation_interval: 1s }}\nrule_files: [{ALERTS}]\n"
    (home / "prometheus.yaml").write_text(settings + re.sub("targets: .*", f"targets: {targets}", job))
    address = f"127.0.0.1:{cluster.port()}"
    flags = [f"--config.file={home}/prometheus.yaml", f"--storage.tsdb.path={home}/prometheus", f"--web.listen-address={address}"]
    cluster.spawn(tools / "prometheus", *flags, ready="Server is ready to receive web requests")
    return f"http://{address}"


def test_every_expression_finds_data_with_its_labels(cluster, tools):
    nodes = cluster(3, region="eu", auth="on", certificates=True)
    node = nodes[0]
    node.add_user("ops", "read,write,list,admin:*")
    (remote,) = cluster(1, prefix="remote", region="us", auth="on", certificates=node.certificates)
    node.gyre("region", "add", "us", remote.address, "--timeout=10s", user="ops")
    node.gyre("backup", cluster.directory / "backups", admin=True)
    login = [f"--node={node.address}", f"--tls-ca={node.certificates.ca}", "--user=ops", "--timeout=10s"]
    load = ["--workload=a", "--clients=8", "--rate=200", "--duration=600s", "--keys=1000"]
    cluster.spawn(cluster.binary, "bench", *login, *load, env={"GYRE_SECRET": SECRET})
    prometheus = start_prometheus(cluster, nodes, tools)
    # Some metrics exist only while a node is missing writes.
    nodes[2].kill()
    rules = [rule for group in ask(prometheus, "rules")["groups"] for rule in group["rules"]]
    assert rules
    unanswered = list(questions(json.loads(DASHBOARD.read_text()), rules))

    def has_data(expression, labels):
        found = ask(prometheus, "query", query=expression)["result"]
        return found and all(label in series["metric"] for series in found for label in labels)

    def all_have_data():
        unanswered[:] = [question for question in unanswered if not has_data(*question)]
        return not unanswered

    try:
        until(all_have_data, "every expression has found data", interval=0.5)
    finally:
        print("expressions without data:", *unanswered, sep="\n")


def test_failed_and_overdue_backups_of_real_nodes_raise_the_alerts(cluster, tools):
    nodes = cluster(2, partitions=8, auth="on", certificates=True)
    nodes[0].add_user("ops", "read,write,list,admin:*")
    (cluster.directory / "failed").write_text("not a directory")
    for name, max_age, code in [("fine", "26h", 0), ("overdue", "1ms", 0), ("failed", "26h", 74)]:
        nodes[0].gyre("backup", cluster.directory / name, f"--max-age={max_age}", admin=True, code=code)
    prometheus = start_prometheus(cluster, nodes, tools)

    def raised():
        """The alerts are pending. They fire after five minutes, as alerts-test.yaml shows."""
        labels = [alert["labels"] for alert in ask(prometheus, "alerts")["alerts"]]
        return {(one["alertname"], Path(one["destination"]).name) for one in labels if "destination" in one}

    until(lambda: raised() == {("GyreBackupFailed", "failed"), ("GyreBackupOverdue", "overdue")}, "the two alerts are raised")
