"""Servers on loopback that stand in for the AWS credential services, and for the checks that Amazon S3 makes but Garage does not."""

import contextlib
import http.client
import http.server
import json
import secrets
import threading
import time
from dataclasses import dataclass
from email.message import Message
from urllib.parse import parse_qsl

from s3_destination import Destination

ROLE = "arn:aws:iam::111122223333:role/backup"
# The variables that select credentials. An empty value hides the developer's own setting.
SELECTORS = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_PROFILE",
    "AWS_DEFAULT_PROFILE",
    "AWS_DEFAULT_REGION",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_CONFIG_FILE",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_EC2_METADATA_DISABLED",
    "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE",
]


@dataclass
class Request:
    method: str
    path: str
    headers: Message
    body: bytes

    @property
    def token(self):
        return self.headers.get("x-amz-security-token")

    @property
    def form(self):
        return dict(parse_qsl(self.body.decode()))


def error(status, code, message=""):
    """An S3 error reply. It has an ETag, so that only its body distinguishes it from the confirmation of an upload."""
    return status, {"ETag": '"1"'}, f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode()


def sts_error(status, code, message=""):
    return status, {}, b"<ErrorResponse>" + error(status, code, message)[2] + b"</ErrorResponse>"


class Mock(http.server.ThreadingHTTPServer):
    """Records requests. `intercept` may return a reply as (status, headers, body), or None to leave the request to `answer`."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.requests = []
        self.intercept = lambda request: None

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()
        return self

    def __exit__(self, *exception):
        self.shutdown()
        self.server_close()

    def answer(self, request):
        raise NotImplementedError


class Gateway(Mock):
    """Forwards requests to Garage, which checks signatures but ignores session tokens."""

    def __init__(self, store_port):
        super().__init__()
        self.store_port = store_port

    def answer(self, request):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.store_port, timeout=60)) as store:
            store.request(request.method, request.path, request.body or None, dict(request.headers))
            response = store.getresponse()
            framing = ("content-length", "transfer-encoding", "connection")
            headers = {name: value for name, value in response.getheaders() if name.lower() not in framing}
            return response.status, headers, response.read()


class Issuer(Mock):
    """STS, a container agent and the instance metadata service. Each issues the bucket's key with a new session token."""

    ROLES = "/latest/meta-data/iam/security-credentials/"

    def __init__(self, bucket):
        super().__init__()
        self.bucket = bucket
        self.life_seconds = 3600
        self.tokens = []
        self._session = secrets.token_urlsafe()

    def answer(self, request):
        if request.method == "POST":
            return self._assume_role(request.form)
        if request.path.startswith("/container"):
            return self._document()
        if request.method == "PUT" and request.path == "/latest/api/token" and "x-aws-ec2-metadata-token-ttl-seconds" in request.headers:
            return 200, {}, self._session.encode()
        if request.headers.get("x-aws-ec2-metadata-token") != self._session:
            return 401, {}, b""
        if request.path == self.ROLES:
            return 200, {}, b"backup"
        return self._document() if request.path == self.ROLES + "backup" else (404, {}, b"")

    def _issue(self, token_name):
        token = secrets.token_urlsafe(48)
        self.tokens.append(token)
        expiry = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + self.life_seconds))
        return {"AccessKeyId": self.bucket.access_key, "SecretAccessKey": self.bucket.secret, token_name: token, "Expiration": expiry}

    def _document(self):
        return 200, {}, json.dumps(self._issue("Token")).encode()

    def _assume_role(self, form):
        if form.get("Action") != "AssumeRoleWithWebIdentity" or form.get("RoleArn") != ROLE or not form.get("RoleSessionName"):
            return sts_error(403, "AccessDenied")
        body = "".join(f"<{name}>{value}</{name}>" for name, value in self._issue("SessionToken").items())
        for element in ("Credentials", "AssumeRoleWithWebIdentityResult", "AssumeRoleWithWebIdentityResponse"):
            body = f"<{element}>{body}</{element}>"
        return 200, {}, body.encode()


@dataclass
class Cloud:
    """`keyless` has no credentials, and all of its endpoints are the mocks."""

    gateway: Gateway
    issuer: Issuer
    keyless: Destination

    @property
    def with_keys(self):
        bucket = self.issuer.bucket
        return self.keyless.using(AWS_ACCESS_KEY_ID=bucket.access_key, AWS_SECRET_ACCESS_KEY=bucket.secret)


@contextlib.contextmanager
def mock_cloud(bucket, home):
    with Gateway(bucket.garage.port) as gateway, Issuer(bucket) as issuer:
        endpoints = {"AWS_ENDPOINT_URL": gateway.url, "AWS_ENDPOINT_URL_STS": issuer.url, "AWS_EC2_METADATA_SERVICE_ENDPOINT": issuer.url}
        env = bucket.env | dict.fromkeys(SELECTORS, "") | endpoints | {"HOME": str(home)}
        yield Cloud(gateway, issuer, Destination(bucket.url("shop"), env))


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        # A client may close its connection before it has read the reply.
        with contextlib.suppress(OSError):
            super().handle()

    def log_message(self, *arguments):
        pass

    def respond(self):
        request = Request(self.command, self.path, self.headers, self.rfile.read(int(self.headers.get("Content-Length", 0))))
        self.server.requests.append(request)
        status, headers, body = self.server.intercept(request) or self.server.answer(request)
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = respond
    do_PUT = respond
    do_POST = respond
    do_DELETE = respond
