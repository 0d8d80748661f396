"""redis-benchmark and redis-cli, unmodified, against three nodes."""

import re
import subprocess

import pytest


def run(tool, node, *words, input=""):
    command = [tool, "-h", "127.0.0.1", "-p", str(node.ports["resp"]), *map(str, words)]
    done = subprocess.run(command, check=False, input=input, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=200)
    assert done.returncode == 0, done.stdout
    return done.stdout


# PING has two rows, for inline and for bulk commands. One MSET writes ten keys.
@pytest.mark.parametrize(
    ("commands", "requests", "rows"),
    [
        ("ping,set,get", 3_000, 4),
        ("mset", 1_024, 1),
        pytest.param("ping,set,get", 10_000, 4, marks=pytest.mark.long),
        pytest.param("mset", 2_000, 1, marks=pytest.mark.long),
    ],
)
@pytest.mark.parametrize("pipeline", [1, 16])
def test_redis_benchmark_runs_without_errors(nodes, commands, requests, rows, pipeline):
    output = run("redis-benchmark", nodes[0], "-t", commands, "-n", requests, "-P", pipeline, "-c", 64, "-r", 100_000, "--csv")
    print(output)
    # redis-benchmark can print an error and still exit with 0.
    assert not re.search("error|fail", output, re.IGNORECASE)
    assert len(re.findall(r'^"[A-Z].*","[0-9]', output, re.MULTILINE)) == rows


def test_redis_cli_reads_and_writes_through_any_node(nodes):
    assert run("redis-cli", nodes[0], "set", "greeting", "hello world") == "OK\n"
    assert run("redis-cli", nodes[1], "get", "greeting") == "hello world\n"
    assert run("redis-cli", nodes[2], "-3", "get", "greeting") == "hello world\n"
    assert run("redis-cli", nodes[0], "-n", 3, "get", "greeting") == "\n"
    assert "greeting" in run("redis-cli", nodes[1], "--scan", "--pattern", "greet*").splitlines()


def test_redis_cli_reads_commands_from_standard_input(nodes):
    output = run("redis-cli", nodes[0], input="set a 1\nget a\nselect 2\nget a\nping\nnope\n")
    assert output.splitlines() == ["OK", "1", "OK", "", "PONG", "ERR unknown command 'nope', with args beginning with: ", ""]


def test_inline_command(nodes):
    client = nodes[0].client()
    client.socket.sendall(b"PING\r\n")
    assert client.reply() == "PONG"
