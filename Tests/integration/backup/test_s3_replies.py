"""Replies that Amazon S3 gives but Garage does not: errors with status 200, throttling, and a policy that requires a KMS key."""

import pytest
from aws_mocks import error, mock_cloud
from s3_destination import filled_site, receipts

KMS_KEY = "arn:aws:kms:eu-west-1:111122223333:alias/backups"


@pytest.fixture
def cloud(bucket, tmp_path):
    with mock_cloud(bucket, tmp_path) as mocks:
        yield mocks


def uploads_receipt(request):
    return request.method == "PUT" and request.path.endswith("/receipt.json")


def deletes_receipt(request):
    return request.method == "DELETE" and request.path.endswith("/receipt.json")


def lists(request):
    return "list-type=2" in request.path


def test_temporary_errors_are_retried(cluster, bucket, cloud):
    site = filled_site(cluster)
    cloud.with_keys.backup(site)
    (old,) = receipts(bucket)
    pending = {
        lists: [error(200, "InternalError"), error(400, "Throttling")],
        uploads_receipt: [error(200, "SlowDown"), error(400, "PriorRequestNotComplete")],
        deletes_receipt: [error(200, "InternalError"), (200, {}, b"<Error><Code>Inter")],
    }
    cloud.gateway.intercept = lambda request: next((replies.pop() for test, replies in pending.items() if replies and test(request)), None)
    cloud.with_keys.backup(site, "--keep", "1")
    assert not any(pending.values())
    (new,) = receipts(bucket)
    assert new != old
    cloud.with_keys.inspect("--verify")


@pytest.mark.parametrize("selects", [lists, uploads_receipt, deletes_receipt])
def test_an_error_with_status_200_is_reported(cluster, bucket, cloud, selects):
    site = filled_site(cluster)
    cloud.with_keys.backup(site)
    (old,) = receipts(bucket)
    cloud.gateway.intercept = lambda request: error(200, "InternalError") if selects(request) else None
    result = cloud.with_keys.using(AWS_MAX_ATTEMPTS=1).backup(site, "--keep", "1", code=None)
    assert "HTTP 200 InternalError" in result.output
    assert result.code != 0 or selects is deletes_receipt
    assert old in receipts(bucket)
    cloud.gateway.intercept = lambda request: None
    cloud.with_keys.inspect("--verify")


def test_a_bucket_policy_that_requires_a_kms_key(cluster, bucket, cloud):
    site = filled_site(cluster)

    def enforce_policy(request):
        encryption = [request.headers.get(f"x-amz-server-side-encryption{suffix}") for suffix in ("", "-aws-kms-key-id")]
        if request.method == "PUT":
            return None if encryption == ["aws:kms", KMS_KEY] else error(403, "AccessDenied")
        return error(400, "InvalidArgument") if any(encryption) else None

    cloud.gateway.intercept = enforce_policy
    assert "--s3-kms-key" in cloud.with_keys.backup(site, code=74).stderr
    assert "kms:GenerateDataKey" in cloud.with_keys.backup(site, "--s3-kms-key", "alias/other", code=74).stderr
    invalid = cloud.with_keys.backup(site, "--s3-kms-key", "two words", code=None)
    assert invalid.code != 0
    assert "ID, ARN or alias" in invalid.stderr
    assert bucket.sizes() == {}
    # Garage ignores the key.
    assert "has not confirmed the encryption" in cloud.with_keys.backup(site, "--s3-kms-key", KMS_KEY, code=74).stderr

    def encrypt(request):
        status, headers, body = enforce_policy(request) or cloud.gateway.answer(request)
        return status, headers | {"x-amz-server-side-encryption": "aws:kms"}, body

    cloud.gateway.intercept = encrypt
    cloud.with_keys.backup(site, "--s3-kms-key", KMS_KEY)
    cloud.with_keys.inspect("--verify")
