"""notify-keyspace-events survives a stop of all nodes."""

from harness import until


def setting(node):
    return node.client()("CONFIG", "GET", "notify-keyspace-events")[1]


def test_the_latest_setting_survives_a_stop_of_all_nodes(cluster):
    nodes = cluster(2, partitions=16)
    assert nodes[0].client()("CONFIG", "SET", "notify-keyspace-events", "KA") == "OK"
    until(lambda: setting(nodes[1]) == "AK", "the other node has the setting")
    nodes[1].stop()
    assert nodes[0].client()("CONFIG", "SET", "notify-keyspace-events", "") == "OK"
    nodes[0].stop()

    nodes[1].start()
    assert setting(nodes[1]) == "AK"
    nodes[0].start()
    until(lambda: setting(nodes[1]) == "", "the later setting wins")
    assert setting(nodes[0]) == ""


def test_the_default_setting_names_no_class_whose_events_are_missing(cluster):
    (node,) = cluster(1, partitions=16)
    # Libraries enable the classes that they need only if the setting lacks them.
    assert setting(node) == ""


def test_a_damaged_file_is_reported_and_ignored(cluster):
    (node,) = cluster(1, partitions=16)
    node.stop()
    (node.data / "notifications").write_text("17 nonsense")
    node.start()
    assert setting(node) == ""
    until(lambda: "cannot read the saved value of notify-keyspace-events" in node.log(), "the node logs a warning")
