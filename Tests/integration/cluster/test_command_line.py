"""A command obeys every option or refuses it, asks before it deletes many keys, and reports a partial result in its exit code."""

import os
import pty
import subprocess

import pytest
from harness import gyre, until
from harness.cli import environment


@pytest.fixture(scope="module")
def node(module_cluster):
    return module_cluster(1, replicas=1, partitions=8)[0]


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("query --bucket b@ordered --from a --from b", "--from was given more than once"),
        ("put k v --bucket=a --bucket b", "--bucket was given more than once"),
        ("put k v --w 1 --writes 2", "--writes, or --w, was given more than once"),
        ("--timeout 1s bucket list --timeout 2s", "--timeout was given more than once"),
        ("settings --timeout 1s --timeout 2s", "--timeout was given more than once"),
        ("serve --check --data unused --name a --name b", "--name was given more than once"),
        ("settings set slow=1s slow=2s", "slow is specified more than once"),
        ("delete k --dry-run", "--dry-run has no effect"),
        ("status --interval 1s", "--interval has no effect"),
        ("top --once --interval 1s", "--interval has no effect"),
        ("can-stop --delay 1s", "--delay has no effect"),
        ("ring --bucket b", "--bucket has no effect"),
        ("join --wait", "--wait has no effect"),
        ("replicas --yes", "--yes has no effect"),
        ("collection k --writes 1", "--writes has no effect"),
        ("user add ann --no-secret --password-file x", "--password-file has no effect"),
        ("import a.rdb --source-timeout 1s", "--source-timeout has no effect"),
        ("get k --secret-file x", "--secret-file has no effect"),
        ("get k --user ann --node ./admin.sock", "no effect on an admin socket"),
        ("put k --help", "nothing was stored"),
        ("put k --version", "nothing was stored"),
    ],
)
def test_an_option_that_would_be_ignored_is_refused(line, message, tmp_path):
    assert message in gyre(*line.split(), env={"GYRE_NODES": "127.0.0.1:1"}, cwd=tmp_path, code=64).stderr


def test_lists_equal_values_and_values_that_resemble_options_are_accepted(node):
    added = node.gyre("collection", "s", "--add", "--bucket=a", "--add", "--bucket=b", "--w=1", "--writes", "1")
    assert added.stdout == "--bucket=a\n--bucket=b\n"


def answer(node, reply, *words):
    """Runs a command whose standard input is a terminal."""
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, reply)
        command = [node.binary, *words, f"--node={node.address}", "--timeout=20s"]
        return subprocess.run(command, stdin=terminal, capture_output=True, text=True, env=environment(None), check=False, timeout=60)
    finally:
        os.close(keyboard)
        os.close(terminal)


@pytest.mark.parametrize(("words", "count"), [(["delete", "--bucket=b", "--prefix=a"], 2), (["bucket", "clear", "b"], 3)])
def test_deleting_many_keys_has_a_dry_run_and_asks_at_a_terminal(node, words, count):
    for reply, flags in (b"y\n", []), (b"", ["--yes"]):
        for key in "a1", "a2", "b1":
            node.gyre("put", "--bucket=b", key, "v")
        assert node.json(*words, "--dry-run")["keys_to_delete"] == count
        refused = answer(node, b"\n", *words)
        assert refused.returncode == 64 and "in bucket 'b'? [y/N]" in refused.stderr
        assert answer(node, reply, *words, *flags).stdout.startswith(f"deleted {count} keys")


def test_partial_results_exit_with_2(cluster):
    nodes = cluster(2, replicas=1, partitions=8, sloppy="off")
    nodes[1].kill()
    until(lambda: "unavailable" in nodes[0].gyre("keys", code=None).stderr, "the node is missed")
    for words in ["top"], ["clients"], ["jobs"], ["status", "--bloom"], ["report", "--output=-"]:
        assert "n2" in nodes[0].gyre(*words, code=2).stdout
    run = nodes[0].gyre("bench", "--workload=put", "--keys=50", "--rate=100", "--ops=150", code=2)
    assert "of 150 operations failed" in run.stderr and " failed\n" in run.stderr.splitlines(keepends=True)[0]
    # The cause is the error of a request until the failure detector has declared the node dead.
    assert "unavailable" in (said := nodes[0].gyre("export", "-", "--format=csv", "--bucket=b", code=2).stderr) or "n2 is down" in said
    until(lambda: "down" in [row["state"] for row in nodes[0].json("status")["nodes"]], "the node is dead")
    said = nodes[0].gyre("export", cluster.directory / "out.rdb", code=2).stderr
    assert "n2 is down" in said and "retrying" not in said
