"""Riak's client for Python, with its helpers for counters, sets and maps."""

import collections.abc
import importlib

import pytest


def connect(node):
    # The client was written for Python 3.5. These changes restore what `collections` had then, in the process of one test.
    namedtuple = collections.namedtuple
    collections.namedtuple = lambda *words, verbose=False, **options: namedtuple(*words, **options)
    for name in ("Iterable", "Mapping", "Sequence", "Set", "Sized"):
        setattr(collections, name, getattr(collections.abc, name))
    return importlib.import_module("riak").RiakClient(protocol="http", host=node.host, http_port=node.ports["http"])


def test_riak_objects(nodes):
    client = connect(nodes[0])
    client.bucket("plain").new("k", {"a": 1}).store()
    assert client.bucket("plain").get("k").data == {"a": 1}


def test_riak_indexes(nodes):
    bucket = connect(nodes[0]).bucket("indexed")
    for key, age in ("ada", 36), ("bob", 7), ("cy", 40):
        bucket.new(key, 1).add_index("age_int", age).add_index("tag_bin", "a b").add_index("tag_bin", key).store()
    assert bucket.get("ada").indexes == {("age_int", 36), ("tag_bin", "a b"), ("tag_bin", "ada")}
    assert list(bucket.get_index("age_int", 0, 39, return_terms=True)) == [(7, "bob"), (36, "ada")]
    assert [page.results for page in bucket.paginate_index("tag_bin", "a b", max_results=2)] == [["ada", "bob"], ["cy"]]
    assert [key for part in bucket.stream_index("age_int", 30, 50) for key in part] == ["ada", "cy"]


def test_riak_options_are_accepted_but_links_are_not(nodes):
    client = connect(nodes[0])
    bucket = client.bucket("options")
    bucket.set_property("r", "quorum")
    bucket.new("k", 1).store(w=2, dw=1, pw=1, timeout=20_000)
    assert bucket.get("k", r=2, pr=1, timeout=20_000, basic_quorum=True, notfound_ok=False).data == 1
    assert client.get_keys(bucket, timeout=20_000) == ["k"]
    assert bucket in client.get_buckets(timeout=20_000)
    with pytest.raises(Exception, match="received 400"):
        bucket.new("k", 2).add_link(("options", "k", "self")).store()
    bucket.get("k").delete(r=2, w=2, dw=1, pr=1, pw=1, timeout=20_000)
    assert not bucket.get("k").exists


def test_riak_counters(nodes):
    counters = connect(nodes[0]).bucket_type("counters").bucket("counters")
    visits = counters.new()
    visits.increment(5)
    visits.store()
    visits.decrement(2)
    assert visits.store().value == counters.get(visits.key).value == 3


def test_riak_sets(nodes):
    sets = connect(nodes[0]).bucket_type("sets").bucket("sets")
    towns = sets.new("towns")
    for town in ("Rome", "Århus"):
        towns.add(town)
    assert towns.store().value == {"Rome", "Århus"}
    other = sets.get("towns")
    other.add("Rome")
    other.store()
    for town in ("Rome", "Århus"):
        towns.discard(town)
    assert towns.store().value == {"Rome"}, "adding wins over a removal that had not seen it"
    assert sets.get_keys() == ["towns"]
    towns.discard("Rome")
    assert towns.store().value == sets.get("towns").value == set()


def test_riak_maps(nodes):
    maps = connect(nodes[0]).bucket_type("maps").bucket("maps")
    ada = maps.new("ada")
    ada.registers["name"].assign("Ada")
    ada.counters["visits"].increment()
    ada.flags["paid"].enable()
    ada.sets["tags"].add("math")
    ada.maps["home"].registers["town"].assign("London")
    ada.maps["home"].maps["garden"].counters["trees"].increment(2)
    ada.store()
    other = maps.get("ada")
    assert other.value == {
        ("name", "register"): "Ada",
        ("visits", "counter"): 1,
        ("paid", "flag"): True,
        ("tags", "set"): {"math"},
        ("home", "map"): {("town", "register"): "London", ("garden", "map"): {("trees", "counter"): 2}},
    }, other.value
    other.sets["tags"].add("engines")
    other.store()
    ada.flags["paid"].disable()
    del ada.sets["tags"], ada.maps["home"], ada.registers["name"]
    assert ada.store().value == {("visits", "counter"): 1, ("paid", "flag"): False, ("tags", "set"): {"engines"}}, ada.value
    ada.delete()
    assert maps.get("ada").value == {}
