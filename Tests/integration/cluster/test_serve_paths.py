"""The paths in the settings of gyre serve, and the examples in the help."""

import os
import re

import pytest
from harness.cli import gyre


def test_examples_in_the_help_are_not_wrapped():
    def examples(command, columns):
        text = gyre("help", *command, env={"COLUMNS": columns}).stdout
        return re.findall(r"^  gyre (?:.*\\\n)*.*", text, re.MULTILINE)

    for command in ([], ["serve"], ["bench"], ["user"]):
        assert examples(command, 80) == examples(command, 1000) != []
    assert examples(["serve"], 80)[0].count("--seed") == 3


@pytest.mark.parametrize("has_literal_store", [False, True])
def test_tilde_is_the_home_directory_unless_a_store_has_that_name(cluster, has_literal_store):
    work, home = cluster.directory / "work", cluster.directory / "home"
    (work / "~/x").mkdir(parents=True)
    home.mkdir()
    (node,) = cluster(1, replicas=1, partitions=8)
    node.gyre("put", "k", "v")
    node.stop()
    node.data.rename(work / "~/x" if has_literal_store else home / "x")
    (home / "gyre.yaml").write_text(f"data: ~/x\naudit: ~/audit.log\ntrace-file: ~/trace.log\nlisten: {node.address}\n")
    env = {"HOME": home, "GYRE_CONFIG": home / "gyre.yaml"}
    node.start(data=None, env=env, wrapper=["env", f"--chdir={work}"])

    socket = "--node=~/x/admin.sock"
    gyre("put", "copy", "--file=~/gyre.yaml", socket, "--timeout=20s", env=env, cwd=work)
    assert node.gyre("get", "k", "--raw").stdout == "v"
    assert {path.name for path in home.iterdir()} == {"gyre.yaml", "audit.log", "trace.log"} | (set() if has_literal_store else {"x"})
    assert ("using the existing store" in node.log()) == has_literal_store


def test_check_refuses_paths_that_a_start_would_refuse(tmp_path):
    (tmp_path / "file").touch()
    (tmp_path / "link").symlink_to("missing")
    check = "serve", "--check", "--name=n1"
    for path in ("file", "file/", "file/data", "link"):
        assert "is not a directory" in gyre(*check, f"--data={path}", cwd=tmp_path, code=74).stderr
    for flag in ("--audit", "--trace-file"):
        for path in (".", "file/log", "missing/log"):
            assert flag in gyre(*check, "--data=data", f"{flag}={path}", cwd=tmp_path, code=74).stderr
    assert gyre(*check, "--data=new", "--audit=new/audit.log", "--trace-file=file", cwd=tmp_path).output == "ok\n"
    assert {path.name for path in tmp_path.iterdir()} == {"file", "link"}


def test_check_by_a_user_without_write_permission_only_warns(tmp_path):
    (tmp_path / "data").mkdir(mode=0o500)
    wrapper = ["setpriv", "--bounding-set=-dac_override", "--inh-caps=-dac_override"] if os.geteuid() == 0 else []
    result = gyre("serve", "--check", "--name=n1", "--data=data", "--audit=data/log", cwd=tmp_path, wrapper=wrapper)
    assert result.stdout == "ok\n"
    assert result.stderr.count("warning: this user cannot write") == 2
