"""Backups to a working S3 store behave like backups to a directory."""

import json
from pathlib import Path

import pytest
from backups import fill_sample, named, single, value_of
from harness import together
from s3_destination import KEYS, Destination, assert_restores, filled_site, on_s3, receipts
from s3_proxy import Proxy


def test_s3_and_a_directory_give_the_same_results(cluster, bucket, tmp_path):
    site = single(cluster)
    fill_sample(site)
    prefix = "my shop/caf\u00e9 +&=%41<\u5e97>"
    # These sort before the data files, which are therefore not on the first page of a listing.
    foreign = [f"{prefix}/files/.{name}" for name in named("note", 1010)]
    foreign += [f"{prefix}/notes/todo", f"{prefix}2/files/neighbor"]
    for key in foreign:
        bucket.put(key, b"")
    directory = Destination(tmp_path / "shop", {})
    s3 = on_s3(bucket, prefix)

    def same(action):
        expected, actual = together(lambda: action(directory), lambda: action(s3))
        assert actual == expected
        return actual

    def back_up(destination, *words):
        receipt = destination.backup(site, "--json", *words).json()
        assert destination.names()[-1] == receipt["backup"]
        return {field: receipt[field] for field in ("keys", "bytes", "keys_fetched", "consistent", "cluster", "buckets_hash")}

    def restore(destination, target, *words):
        report = destination.restore(target, "--json", *words).json()
        return [report["written"], report["failed"], target.call(("MGET", "key:0", "key:1", "counter"), ("LRANGE", "queue", "0", "-1"))]

    assert same(back_up)["keys"] == 24
    site.fill(["key:0"], "changed")
    site.call(("DEL", "key:1"))
    assert same(back_up)["keys_fetched"] == 2
    assert same(lambda destination: len(destination.names())) == 2
    assert len(same(lambda destination: destination.inspect("--keys").stdout).splitlines()) == 23
    assert same(lambda destination: destination.inspect("--get", "key:0", "--raw").stdout) == value_of("key:0", "changed")

    def get_deleted(destination):
        destination.inspect("--get", "key:1", code=1)
        first = Destination(f"{destination.url}/{destination.names()[0]}", destination.env)
        return first.inspect("--get", "key:1", "--raw").stdout

    assert same(get_deleted) == value_of("key:1")
    targets = {directory: single(cluster, "d"), s3: single(cluster, "s")}
    restored = same(lambda destination: restore(destination, targets[destination], "--backup", destination.names()[0]))
    assert restored == [24, 0, [[value_of("key:0"), value_of("key:1"), "5000"], ["a", "b"]]]
    restored = same(lambda destination: restore(destination, targets[destination]))
    assert restored[2][0] == [value_of("key:0", "changed"), None, "5000"]

    site.fill(named("key", 20), "again")
    same(lambda destination: back_up(destination, "--keep", "1"))
    assert same(lambda destination: len(destination.names())) == 1
    same(lambda destination: destination.inspect("--verify").code)
    objects = bucket.sizes()
    assert objects.keys() >= set(foreign)
    files = [path for path in Path(directory.url).rglob("*") if path.is_file() and path.name != "lock"]
    assert sorted(Path(key).suffix for key in objects.keys() - set(foreign)) == sorted(path.suffix for path in files)


def test_the_root_of_a_bucket_is_a_destination(cluster, bucket):
    destination = Destination(f"s3://{bucket.name}", bucket.env)
    destination.backup(filled_site(cluster))
    assert receipts(bucket) == [f"{destination.names()[0]}/receipt.json"]
    assert len(bucket.sizes()) < 10
    bucket.forbid("write")
    assert_restores(destination, single(cluster, "t"))


def test_a_second_backup_to_the_same_prefix_is_refused_while_the_first_runs(cluster, bucket):
    site = filled_site(cluster)
    destination = on_s3(bucket)
    with Proxy(bucket.garage.port) as proxy:
        proxy.holds = lambda path: path.endswith("/receipt.json")
        with destination.using(AWS_ENDPOINT_URL=proxy.url).running_backup(site) as first:
            assert proxy.is_holding.wait(60)
            before = bucket.sizes()
            second = Destination(destination.url + "/", destination.env).backup(site, "--keep", "1", code=74)
            assert "another backup" in second.stderr
            assert bucket.sizes() == before
            on_s3(bucket, "elsewhere").backup(site)
            proxy.release.set()
            assert first.wait(60) == 0, first.stdout.read()
    assert len(destination.names()) == 1
    assert_restores(destination, single(cluster, "t"))


def test_two_clusters_share_a_prefix(cluster, bucket):
    first = filled_site(cluster)
    second = single(cluster, "m")
    second.fill(KEYS, "second")
    destination = on_s3(bucket)
    # The second cluster backs up and rotates while the files of the first have no receipt yet.
    with Proxy(bucket.garage.port) as proxy:
        proxy.holds = lambda path: path.endswith("/receipt.json")
        with destination.using(AWS_ENDPOINT_URL=proxy.url).running_backup(first) as held:
            assert proxy.is_holding.wait(60)
            destination.backup(second, "--keep", "1")
            proxy.release.set()
            assert held.wait(60) == 0, held.stdout.read()
    assert len(destination.names()) == 2
    destination.inspect("--verify")

    def back_up(site):
        return destination.backup(site, "--keep", "1", "--json").json()["backup"]

    # Backups that start in the same second must not get the same name.
    names = together(lambda: back_up(first), lambda: back_up(second))
    assert destination.names() == sorted(names)
    assert_restores(destination, single(cluster, "s"), "--backup", names[0])
    assert_restores(destination, single(cluster, "t"), "--backup", names[1], suffix="second")


def test_https_needs_a_trusted_certificate_for_the_host(cluster, bucket):
    site = filled_site(cluster)
    authority = cluster.certificates()
    with Proxy(bucket.garage.port, authority.node("store")) as proxy:
        destination = on_s3(bucket).using(AWS_ENDPOINT_URL=proxy.url, AWS_CA_BUNDLE=authority.ca)
        error = destination.using(AWS_CA_BUNDLE=cluster.certificates().ca).backup(site, code=74).stderr
        assert "not signed by a trusted CA" in error
        assert "AWS_CA_BUNDLE" in destination.using(AWS_CA_BUNDLE="").backup(site, code=74).stderr
        with Proxy(bucket.garage.port, authority.node("store"), host="127.0.0.2") as other:
            assert "does not match the host name" in destination.using(AWS_ENDPOINT_URL=other.url).backup(site, code=74).stderr
        plain = destination.using(AWS_ENDPOINT_URL=f"https://127.0.0.1:{bucket.garage.port}")
        assert "does not use TLS" in plain.backup(site, code=74).stderr
        assert bucket.sizes() == {}

        site.call(("SET", "large", "x" * (1 << 20)))
        destination.backup(site)
        by_name = destination.using(AWS_ENDPOINT_URL=f"https://localhost:{proxy.server_port}")
        assert by_name.inspect("--get", "large", "--raw").stdout == "x" * (1 << 20)
        assert_restores(destination, single(cluster, "t"))


def test_secrets_appear_nowhere(cluster, bucket):
    site = filled_site(cluster)
    node = site.nodes[0]
    token = "Tk9/aW+7hQ2xLm4Zp8Rv=="
    wrong_key = "GK" + "0123456789ab" * 2
    password = "hunter2Zq8"
    destination = on_s3(bucket).using(AWS_SESSION_TOKEN=token)
    seen = {}

    with Proxy(bucket.garage.port) as proxy:
        proxy.holds = lambda path: True
        with destination.using(AWS_ENDPOINT_URL=proxy.url).running_backup(site) as process:
            assert proxy.is_holding.wait(60)
            seen["arguments"] = Path(f"/proc/{process.pid}/cmdline").read_text()
            proxy.release.set()
            seen["backup"] = process.communicate(timeout=60)[0]
            assert process.returncode == 0, seen["backup"]
    seen["list"] = destination.inspect("--list", "--json").output
    seen["restore"] = destination.restore(site).output

    failing = {
        "wrong key": destination.using(AWS_ACCESS_KEY_ID=wrong_key),
        "wrong secret": destination.using(AWS_SECRET_ACCESS_KEY=password),
        "endpoint": destination.using(AWS_ENDPOINT_URL=f"http://user:{password}@127.0.0.1:{bucket.garage.port}"),
        "URL": Destination(f"s3://{bucket.access_key}:{password}@{bucket.name}/shop", bucket.env),
        "URL with a slash": Destination(f"s3://{bucket.access_key}:a/{password}@{bucket.name}/shop", bucket.env),
        "query": Destination(f"s3://{bucket.name}/shop?secret={password}", bucket.env),
    }
    for name, wrong in failing.items():
        results = [wrong.backup(site, code=None), wrong.restore(site, "--json", code=None), wrong.inspect("--list", code=None)]
        assert all(result.code != 0 for result in results), name
        seen[name] = "".join(result.output for result in results)
        seen[f"status after {name}"] = site.run("status", "--json", code=None).output

    seen["jobs"] = site.run("jobs", "--json").output
    node.stop()
    seen["log"] = node.log()
    seen |= {str(path): path.read_bytes().decode("latin-1") for path in node.data.rglob("*") if path.is_file()}
    seen |= {key: bucket.get(key).decode("latin-1") for key in bucket.sizes()}
    for secret in (bucket.access_key, bucket.secret, token, wrong_key, password):
        assert [place for place, text in seen.items() if secret in text] == []


@pytest.mark.long
def test_a_backup_of_several_data_files(cluster, bucket):
    site = single(cluster)
    keys = named("large", 100)

    def value(key):
        return key * 120_000

    for key in keys:
        assert site.call(("SET", key, value(key))) == ["OK"]
    destination = on_s3(bucket)
    destination.backup(site)
    assert sum(key.endswith(".records") for key in bucket.sizes()) >= 3
    assert json.loads(bucket.get(receipts(bucket)[0]))["keys"] == len(keys)
    destination.inspect("--verify")
    target = single(cluster, "t")
    destination.restore(target)
    assert [key for key in keys if target.call(("GET", key)) != [value(key)]] == []
