"""A node refuses to start where its migration would harm an older cluster or end a rollback, and it refuses older clients."""

import pytest
from harness import StartupError, served, until
from harness.formats import PREVIOUS_FORMAT, disk_format
from releases import HINTED_OBJECTS, OLDER_RELEASES, PREVIOUS_RELEASE, check_objects, check_users, check_values, write_sample
from stores import extract, serve

# The oldest format from which a rolling upgrade is possible. The previous release adopts it automatically.
ROLLING_FORMAT = 28


def refusal(node, **options):
    """The output of a node that must refuse to start."""
    with pytest.raises(StartupError) as error:
        node.start(**options)
    assert error.value.code > 0
    return error.value.output


def recorded_cluster(cluster, release, **options):
    extract(f"release-{release}", cluster.directory)
    nodes = cluster(0, partitions=8, **options)
    for name in "n1", "n2", "n3":
        nodes.add(name, data=cluster.directory / name, wait=False)
    nodes.wait_until_healthy()
    return nodes


def disk_formats(nodes):
    return [disk_format(node.data) for node in nodes]


def check_refusals(cluster, nodes, advice):
    """Starts the current program on the last node's directory and on an empty one, and then the old program on both."""
    old = nodes[0].binary
    formats = disk_formats(nodes)
    last = nodes[-1]
    settings = dict(last.settings)
    last.stop()
    assert advice in refusal(last, binary=cluster.binary, hold_format=None)
    # Without seeds, the node asks the members that it has stored.
    assert advice in refusal(last, seed=None)
    last.start(binary=old, **settings)
    nodes.wait_until_healthy()

    empty = nodes.add(start=False)
    assert advice in refusal(empty, binary=cluster.binary, hold_format=None)
    assert [member["name"] for member in nodes[0].json("status")["nodes"]] == ["n1", "n2", "n3"]
    empty.start(binary=old, **settings)
    nodes.wait_until_healthy()
    assert disk_formats(nodes[:3]) == formats
    assert disk_format(empty.data) == max(formats)


@pytest.mark.parametrize("release", OLDER_RELEASES)
def test_hold_format_refuses_a_migration_that_ends_the_rollback(cluster, release):
    data = extract(f"release-{release}", cluster.directory)
    identity = (data / "identity.json").read_bytes()
    node = serve(cluster, data, replicas=None, start=False)
    output = refusal(node, hold_format="on")
    assert "backup" in output and "rollback" in output
    assert (data / "identity.json").read_bytes() == identity
    node.start(hold_format=None)
    assert disk_format(data) == PREVIOUS_FORMAT


def test_hold_format_keeps_a_directory_of_the_previous_release_at_its_format(cluster):
    extract(f"release-{PREVIOUS_RELEASE}", cluster.directory)
    nodes = cluster(0, partitions=8, hold_format="on")
    for name in "n1", "n2", "n3", "n4":
        nodes.add(name, data=cluster.directory / name, wait=False)
    nodes.wait_until_healthy()
    check_values(nodes[0], PREVIOUS_RELEASE)
    assert nodes[0].json("status")["format"]["held_by"] == ["n1", "n2", "n3", "n4"]
    assert disk_formats(nodes) == [PREVIOUS_FORMAT] * 4
    # The previous release cannot decode a larger transaction.
    keys = [f"many:{number}" for number in range(16_385)]
    client = nodes[0].client()
    assert "at most 16384 keys until the upgrade" in served(lambda: client("MSET", *[word for key in keys for word in (key, "v")]))
    assert client("EXISTS", keys[0], keys[-1]) == 0


@pytest.mark.long
def test_node_refuses_to_start_beside_an_unsupported_release(cluster, unsupported):
    nodes = cluster(3, partitions=8, binary=unsupported)
    write_sample(nodes[0], "0.22.0")
    check_refusals(cluster, nodes, "stop all nodes")
    check_values(nodes[2], "0.22.0")
    check_users(nodes[2], "0.22.0")


@pytest.mark.long
def test_unsupported_release_opens_a_directory_whose_migration_was_refused(cluster, unsupported):
    extract("release-0.22.0", cluster.directory)
    nodes = cluster(0, partitions=8)
    for name in "n1", "n2", "n3":
        assert "rollback" in refusal(nodes.add(name, data=cluster.directory / name, start=False), hold_format="on")
    for node in nodes:
        node.start(binary=unsupported, hold_format=None)
    nodes.wait_until_healthy()
    check_values(nodes[0], "0.22.0")
    check_objects(nodes[0], HINTED_OBJECTS)
    check_users(nodes[0], "0.22.0")


@pytest.mark.long
@pytest.mark.parametrize("release", OLDER_RELEASES)
def test_node_refuses_to_start_beside_a_cluster_that_holds_an_older_format(cluster, previous, release):
    nodes = recorded_cluster(cluster, release, binary=previous, hold_format="on")
    assert max(disk_formats(nodes)) < ROLLING_FORMAT
    check_refusals(cluster, nodes, "hold-format=off")
    check_values(nodes[2], release)
    check_objects(nodes[2], HINTED_OBJECTS)

    # The advice makes a rolling upgrade possible.
    nodes[0].gyre("settings", "set", "hold-format=off")
    until(lambda: disk_formats(nodes) == [ROLLING_FORMAT] * len(nodes), "the cluster has ended the hold")
    nodes[2].restart(binary=cluster.binary)
    nodes.wait_until_healthy()
    check_values(nodes[2], release)


@pytest.mark.long
def test_client_of_an_unsupported_release_is_refused(cluster, unsupported):
    (node,) = cluster(1, partitions=8)
    result = node.gyre("put", "cart", "apples", binary=unsupported, code=None)
    assert result.code > 1 and "before 0.26.0" in result.stderr, result
    node.gyre("get", "cart", code=1)


@pytest.mark.long
def test_client_refuses_a_node_of_an_unsupported_release(cluster, unsupported):
    (node,) = cluster(1, partitions=8, binary=unsupported)
    result = node.gyre("put", "cart", "apples", binary=cluster.binary, code=None)
    assert result.code > 1 and "version" in result.stderr, result
    node.gyre("get", "cart", code=1)
