"""Client libraries in other languages, and two servers that use Redis. Each program in `programs` makes its own checks."""

import json
import os
import subprocess
import urllib.request
from pathlib import Path

import pytest
from harness import until

PROGRAMS = Path(__file__).parent / "programs"
INTERPRETERS = {".js": "node", ".lua": "lua5.1", ".php": "php", ".pl": "perl", ".rb": "ruby"}


def run(program, argument):
    command = [INTERPRETERS[Path(program).suffix], program, str(argument)]
    subprocess.run(command, check=True, cwd=PROGRAMS, env=os.environ | {"NODE_PATH": "/usr/share/nodejs"}, timeout=300)


@pytest.mark.parametrize(
    "program",
    [
        pytest.param("sidekiq.rb", id="sidekiq"),
        pytest.param("symfony.php", id="symfony_cache"),
        pytest.param("laravel.php", id="laravel_cache_and_queue"),
        pytest.param("features.rb", id="rollout_and_redis_namespace"),
        pytest.param("phpredis.php", id="phpredis"),
        pytest.param("predis.php", id="predis"),
        pytest.param("leaderboard.js", id="node_redis"),
        pytest.param("clients.pl", id="perl_clients_and_chi"),
        pytest.param("client.rb", id="redis_rb"),
        pytest.param("stores.rb", id="redis_store_rack_attack_and_rails_cache"),
        pytest.param("client.lua", id="lua_redis"),
    ],
)
def test_library(port, program):
    run(program, port)


@pytest.mark.long
def test_laravel_at_real_sizes(nodes):
    run("laravel-sizes.php", ",".join(str(node.ports["resp"]) for node in nodes))


def get(port, path):
    """Returns the body of the response, or nothing if the server does not serve it yet."""
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{port}{path}", timeout=60) as response:
            return response.read().decode()
    except OSError:
        return ""


def test_webdis(cluster, port):
    web, file = cluster.port(), cluster.directory / "webdis.json"
    addresses = {"redis_host": "127.0.0.1", "redis_port": port, "http_host": "127.0.0.1", "http_port": web}
    file.write_text(json.dumps(addresses | {"threads": 1, "pool_size": 2, "logfile": "/dev/stderr"}))
    cluster.spawn("webdis", file)
    assert "OK" in until(lambda: get(web, "/SET/web/dis"), "webdis answers")
    assert json.loads(get(web, "/GET/web")) == {"GET": "dis"}


def test_redis_exporter(cluster, url):
    metrics = cluster.port()
    cluster.spawn("prometheus-redis-exporter", "-redis.addr", url, "-web.listen-address", f"127.0.0.1:{metrics}")
    assert "redis_up 1" in until(lambda: get(metrics, "/metrics"), "the exporter answers").splitlines()
    # The second scrape reports the commands of the first.
    text = get(metrics, "/metrics")
    for name in "commands_total", "commands_duration_seconds_total", "latency_percentiles_usec_count":
        assert f'redis_{name}{{cmd="info"}}' in text
