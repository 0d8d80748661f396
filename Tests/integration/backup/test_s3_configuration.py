"""The profile's settings and the proxy variables.

Every command has an endpoint on loopback. If Gyre overlooks it, an empty CA bundle keeps it from contacting Amazon S3.
"""

import pytest
from aws_mocks import SELECTORS, Mock
from s3_destination import Destination

KEYS = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret"}
UNSET = [*SELECTORS, "AWS_REGION", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_MAX_ATTEMPTS", "no_proxy", "NO_PROXY"]


class Unavailable(Mock):
    def answer(self, request):
        return 503, {}, b""


@pytest.fixture
def store():
    with Unavailable() as mock:
        yield mock


@pytest.fixture
def fail(store, tmp_path):
    """Lists the backups with this configuration file and these variables, and returns the error."""

    def run(configuration, **variables):
        store.requests.clear()
        (tmp_path / "config").write_text(f"[default]\nmax_attempts = 1\n{configuration}")
        proxies = {"http_proxy": "", "HTTP_PROXY": "", "https_proxy": "", "HTTPS_PROXY": store.url}
        env = dict.fromkeys(UNSET, "") | KEYS | proxies | {"HOME": tmp_path, "AWS_CONFIG_FILE": tmp_path / "config"}
        env["AWS_CA_BUNDLE"] = "/dev/null"
        return Destination("s3://backups/shop", env | variables).inspect("--list", code=74).stderr

    return run


def test_the_most_specific_endpoint_is_used(store, fail):
    def used(configuration, **variables):
        fail(configuration, **variables)
        (request,) = store.requests
        return request.path.split("/")[1]

    general = f"endpoint_url = {store.url}/profile\n"
    services = f"{general}services = mine\n[services mine]\nsts =\n  endpoint_url = {store.url}/sts\n"
    specific = f"{services}s3 =\n  endpoint_url = {store.url}/services\n"
    assert used(general) == used(services) == "profile"
    assert used(specific) == "services"
    assert used(specific, AWS_ENDPOINT_URL=f"{store.url}/variable") == "variable"
    assert "[services NAME]" in fail(f"{general}services = absent\n")
    assert store.requests == []


def test_the_profile_applies_with_keys_from_variables(store, fail):
    for variables, region in ({}, "eu-west-3"), ({"AWS_DEFAULT_REGION": "other"}, "other"):
        fail("region = eu-west-3\n", AWS_ENDPOINT_URL=store.url, **variables)
        (request,) = store.requests
        assert f"/{region}/s3/" in request.headers["Authorization"]
    assert '"absent" does not exist' in fail("", AWS_ENDPOINT_URL=store.url, AWS_PROFILE="absent")
    secure = store.url.replace("http:", "https:")
    error = fail("ca_bundle = /dev/null\n", AWS_ENDPOINT_URL=secure, AWS_CA_BUNDLE="", NO_PROXY="127.0.0.1")
    assert "/dev/null contains no certificate" in error


def test_an_endpoint_that_needs_a_proxy_is_refused(store, fail):
    assert "HTTPS_PROXY applies" in fail("", AWS_ENDPOINT_URL=store.url.replace("http:", "https:"))
    assert "http_proxy applies" in fail("", AWS_ENDPOINT_URL=store.url, http_proxy=store.url)
    assert store.requests == []
    fail("", AWS_ENDPOINT_URL=store.url, http_proxy=store.url, NO_PROXY="localhost,127.0.0.1")
    assert len(store.requests) == 1
