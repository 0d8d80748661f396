"""Backups without static keys. Every service is a mock on loopback."""

import time

import pytest
from aws_mocks import ROLE, error, mock_cloud, sts_error
from s3_destination import filled_site, receipts


@pytest.fixture
def cloud(bucket, tmp_path):
    with mock_cloud(bucket, tmp_path) as mocks:
        yield mocks


def save(path, text, encoding="utf-8"):
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(text.encode(encoding))
    return path


def profile(bucket, name, token):
    return f"[{name}]\naws_access_key_id = {bucket.access_key}\naws_secret_access_key = {bucket.secret}\naws_session_token = {token}\n"


def web_identity(cloud, token_file):
    return cloud.keyless.using(AWS_WEB_IDENTITY_TOKEN_FILE=token_file, AWS_ROLE_ARN=ROLE)


def container(cloud):
    return cloud.keyless.using(AWS_CONTAINER_CREDENTIALS_FULL_URI=f"{cloud.issuer.url}/container/?task=1")


def token_used(cloud, destination, *words):
    """Lists the backups, and returns the one session token that all requests carried."""
    cloud.gateway.requests.clear()
    destination.inspect("--list", *words)
    (token,) = {request.token for request in cloud.gateway.requests}
    return token


def failure(destination, *words):
    return destination.inspect("--list", *words, code=74).stderr


def test_the_first_configured_source_is_used(cluster, bucket, cloud, tmp_path):
    issuer = cloud.issuer
    flag = "--s3-instance-role"
    site = filled_site(cluster)
    assert flag in cloud.keyless.backup(site, code=74).stderr
    assert "AWS_EC2_METADATA_DISABLED" in failure(cloud.keyless.using(AWS_EC2_METADATA_DISABLED="True"), flag)
    assert issuer.requests == [], "the metadata service is not contacted unless that is asked for and permitted"

    cloud.keyless.backup(site, flag)
    cloud.keyless.restore(site, flag)
    assert token_used(cloud, cloud.keyless, flag) == issuer.tokens[-1]
    assert issuer.requests[-1].path == issuer.ROLES + "backup"

    destination = container(cloud).using(AWS_CONTAINER_AUTHORIZATION_TOKEN="Basic one")
    assert token_used(cloud, destination, flag) == issuer.tokens[-1]
    assert (issuer.requests[-1].path, issuer.requests[-1].headers["Authorization"]) == ("/container/?task=1", "Basic one")
    destination = destination.using(AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=save(tmp_path / "agent", "two\n"))
    assert token_used(cloud, destination, flag) == issuer.tokens[-1]
    assert issuer.requests[-1].headers["Authorization"] == "two"

    save(tmp_path / ".aws/credentials", profile(bucket, "default", "saved"))
    assert token_used(cloud, destination, flag) == "saved"

    destination = destination.using(AWS_WEB_IDENTITY_TOKEN_FILE=save(tmp_path / "jwt", "a+b/c=\n"), AWS_ROLE_ARN=ROLE)
    assert token_used(cloud, destination.using(AWS_ROLE_SESSION_NAME="nightly"), flag) == issuer.tokens[-1]
    assert issuer.requests[-1].form.items() >= {"WebIdentityToken": "a+b/c=", "RoleSessionName": "nightly"}.items()

    destination = destination.using(AWS_ACCESS_KEY_ID=bucket.access_key)
    assert "set AWS_SECRET_ACCESS_KEY" in failure(destination, flag)
    assert token_used(cloud, destination.using(AWS_SECRET_ACCESS_KEY=bucket.secret), flag) is None


def test_profiles_are_read_as_people_save_them(cluster, bucket, cloud, tmp_path):
    cloud.with_keys.backup(filled_site(cluster))
    lines = [
        "# Rotated monthly",
        profile(bucket, "default", "other"),
        "[ night shift ]  ; the backup job",
        f"  AWS_ACCESS_KEY_ID={bucket.access_key}  ",
        f"  Aws_Secret_Access_Key\t=\t{bucket.secret} # from the vault",
        "  aws_session_token: night==",
    ]
    save(tmp_path / ".aws/config", '[profile "night shift"]\nregion = garage\ns3 =\n  region = elsewhere\n')
    for encoding in ("utf-8-sig", "utf-16"):
        save(tmp_path / "keys", "\r\n".join(lines), encoding)
        destination = cloud.keyless.using(AWS_PROFILE="night shift", AWS_SHARED_CREDENTIALS_FILE="~/keys", AWS_REGION="")
        assert token_used(cloud, destination) == "night=="


def test_an_unusable_profile_is_refused_instead_of_skipped(bucket, cloud, tmp_path):
    save(tmp_path / ".aws/credentials", profile(bucket, "role", "token") + "[half]\naws_access_key_id = key\n")
    save(
        tmp_path / ".aws/config",
        f"[profile role]\nrole_arn = {ROLE}\n[profile sso]\nsso_session = a\n[profile tool]\ncredential_process = a",
    )
    causes = {
        "absent": "does not exist",
        "half": "set aws_secret_access_key",
        "role": "uses role_arn",
        "sso": "uses sso_session",
        "tool": "uses credential_process",
    }
    for name, cause in causes.items():
        message = failure(container(cloud).using(AWS_PROFILE=name))
        assert cause in message
        assert f'"{name}"' in message
    save(tmp_path / ".aws/credentials", f"[default]\n{bucket.secret}\n")
    message = failure(container(cloud))
    assert "line 2 of" in message
    assert bucket.secret not in message
    assert cloud.issuer.requests == cloud.gateway.requests == []


def test_credentials_are_refreshed_before_they_expire(cluster, cloud, tmp_path):
    site = filled_site(cluster)
    token_file = save(tmp_path / "jwt", "first")
    cloud.issuer.life_seconds = 3

    def stall_until_a_refresh_is_due(request):
        if len(cloud.gateway.requests) == 1:
            save(token_file, "second")
            cloud.issuer.life_seconds = 600
            time.sleep(1.6)

    cloud.gateway.intercept = stall_until_a_refresh_is_due
    web_identity(cloud, token_file).backup(site)
    assert [request.form["WebIdentityToken"] for request in cloud.issuer.requests] == ["first", "second"]
    assert cloud.gateway.requests[-1].token == cloud.issuer.tokens[1]


def test_a_failed_refresh_keeps_the_old_credentials(cluster, cloud):
    site = filled_site(cluster)
    cloud.issuer.life_seconds = 3
    cloud.issuer.intercept = lambda request: (500, {}, b"") if cloud.issuer.tokens else None
    cloud.gateway.intercept = lambda request: time.sleep(1.6) if len(cloud.gateway.requests) == 1 else None
    container(cloud).backup(site)
    assert len(cloud.issuer.requests) > 1


def test_a_token_that_the_store_calls_expired_is_replaced(cluster, bucket, cloud, tmp_path):
    site = filled_site(cluster)

    def expire_at_the_receipt(request):
        if request.method == "PUT" and request.path.endswith("receipt.json") and request.token in ("old", cloud.issuer.tokens[0]):
            save(tmp_path / ".aws/credentials", profile(bucket, "nightly", "new"))
            return error(400, "ExpiredToken")
        return None

    cloud.gateway.intercept = expire_at_the_receipt
    container(cloud).using(AWS_MAX_ATTEMPTS=1).backup(site)
    assert len(cloud.issuer.tokens) == 2
    save(tmp_path / ".aws/credentials", profile(bucket, "nightly", "old"))
    cloud.keyless.using(AWS_PROFILE="nightly", AWS_MAX_ATTEMPTS=1).backup(site)
    assert cloud.gateway.requests[-1].token == "new"
    assert len(receipts(bucket)) == 2

    cloud.gateway.intercept = lambda request: error(400, "ExpiredToken", request.token)
    message = failure(container(cloud))
    assert "has expired" in message
    assert len(cloud.issuer.tokens) == 4, "a request is repeated only once"
    assert not any(token in message for token in cloud.issuer.tokens)


def test_a_failing_source_is_explained_without_secrets(bucket, cloud, tmp_path):
    token = "eyJhbGciOi.Zq8Xw3Lk.Vb7Nm2"
    identity = web_identity(cloud, save(tmp_path / "jwt", token)).using(AWS_MAX_ATTEMPTS=2)
    agent = container(cloud).using(AWS_CONTAINER_AUTHORIZATION_TOKEN=token, AWS_MAX_ATTEMPTS=1)
    cases = [
        (identity, sts_error(400, "InvalidIdentityToken", token), "InvalidIdentityToken", 1),
        (identity, sts_error(400, "IDPCommunicationError"), "IDPCommunicationError", 2),
        (identity.using(AWS_WEB_IDENTITY_TOKEN_FILE=tmp_path / "absent"), None, "No such file", 0),
        (identity.using(AWS_ROLE_ARN=""), None, "set AWS_ROLE_ARN", 0),
        (agent, (401, {}, token.encode()), "HTTP 401", 1),
        (agent, (200, {}, f'{{"SecretAccessKey": "{bucket.secret}"'.encode()), "no valid credentials", 1),
        (agent, (200, {}, b" " * (2 << 20)), "larger than the limit", 1),
    ]
    for destination, reply, cause, request_count in cases:
        cloud.issuer.requests.clear()
        cloud.issuer.intercept = lambda request, reply=reply: reply
        message = failure(destination, "--s3-instance-role")
        assert cause in message
        assert token not in message
        assert bucket.secret not in message
        assert len(cloud.issuer.requests) == request_count
    assert cloud.gateway.requests == []
