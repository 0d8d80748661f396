"""An import copies function libraries, and replaces one only if that is safe or requested."""

import pytest


def library(name, result, function=None):
    return f"#!lua name={name}\nredis.register_function('{function or name}', function() return {result} end)"


def load(client, *texts):
    client.do(*(["FUNCTION", "LOAD", "REPLACE", text] for text in texts))


@pytest.fixture
def theirs(redis_server, ours):
    server = redis_server()
    if not server.knows("FUNCTION"):
        pytest.skip("needs Redis 7 or later")
    yield server
    ours.do("FUNCTION FLUSH")


@pytest.mark.parametrize("way", [[], ["--scan"]], ids=["snapshot", "scan"])
def test_libraries_are_copied(gyre, ours, theirs, way):
    described = "#!lua name=b\nredis.register_function{function_name='b', callback=function() return 2 end, flags={'no-writes'}}"
    load(theirs, library("a", 1), described)
    load(ours, library("own", 3))
    assert "function libraries: 2 to copy" in gyre("import", theirs.url, "--dry-run", *way)
    assert len(ours("FUNCTION", "LIST")) == 1
    assert gyre("import", theirs.url, "--prune", "--json", *way)["libraries"] == {"copied": 2, "equal": 0, "skipped": 0}
    assert [ours("FCALL", "a", 0), ours("FCALL_RO", "b", 0), ours("FCALL", "own", 0)] == [1, 2, 3]
    assert "function libraries: 2 equal" in gyre("import", theirs.url, *way)
    ours.do("FUNCTION DELETE a")
    assert len(ours("FUNCTION", "LIST")) == 2


def test_a_different_library_is_replaced_only_with_overwrite(gyre, ours, theirs):
    load(theirs, library("a", 1), library("b", 2, function="taken"))
    load(ours, library("a", 10, function="old"), library("own", 3, function="taken"))
    said = gyre("import", theirs.url, code=1)
    assert "name=a' is not imported: Gyre has a different library" in said
    assert "name=b' is not imported: ERR Function taken already exists" in said
    assert ours("FCALL", "old", 0) == 10
    assert "function libraries: 1 copied, 1 skipped" in gyre("import", theirs.url, "--overwrite", code=1)
    assert [ours("FCALL", "a", 0), ours("FCALL", "taken", 0)] == [1, 3]
    assert "not found" in str(ours("FCALL", "old", 0))


def test_a_library_that_does_not_load_is_skipped(gyre, ours, theirs):
    load(theirs, library("a", 1), library("b", 2))
    theirs.do("SET key value", "CONFIG SET rdbcompression no", "SAVE")
    # A checksum of zero is not verified.
    theirs.dump.write_bytes(theirs.dump.read_bytes().replace(b"return 2 end", b"return 2 ???")[:-8] + bytes(8))
    said = gyre("import", theirs.dump, code=1)
    assert "name=b' is not imported: ERR Error compiling function" in said
    assert [ours("FCALL", "a", 0), ours("GET", "key")] == [1, b"value"]


def test_libraries_that_the_source_does_not_list_are_reported(gyre, theirs):
    load(theirs, library("a", 1))
    theirs.do("ACL SETUSER default -function|list")
    assert "denied FUNCTION LIST" in gyre("import", theirs.url, "--scan", code=1)


def test_following_ends_with_the_changed_libraries(gyre, ours, theirs):
    load(theirs, library("a", 1), library("b", 2))
    with gyre.following(theirs.url, code=1):
        load(theirs, library("a", 10), library("b", 20), library("c", 30))
        load(ours, library("b", 200))
    assert [ours("FCALL", name, 0) for name in "abc"] == [10, 200, 30]


def test_a_user_who_may_not_store_libraries_still_imports_the_keys(cluster, theirs):
    (node,) = cluster(1, partitions=16)
    node.add_user("app", "read,write,list:redis")
    node.require_login()
    load(theirs, library("a", 1))
    theirs.do("SET key value")
    assert "name=a' is not imported: denied" in node.gyre("import", theirs.url, user="app", code=1).stderr
    assert node.client("ops").pipeline([("GET", "key"), ("FUNCTION", "LIST")]) == ["value", []]
