"""A small S3 store in memory, on loopback. It ignores signatures and dates, so it also serves clients whose date is faked."""

import base64
import contextlib
import hashlib
import http.server
import re
import threading
import time
from dataclasses import dataclass
from datetime import UTC, datetime
from urllib.parse import parse_qsl, quote, unquote, urlsplit
from xml.etree import ElementTree
from xml.sax.saxutils import escape

from s3_destination import Destination

BUCKET = "backups"
ARCHIVE_CLASSES = ("GLACIER", "DEEP_ARCHIVE")
KMS_KEY_HEADER = "x-amz-server-side-encryption-aws-kms-key-id"
PAGE_ENTRIES = 100


@dataclass
class StoredObject:
    body: bytes
    kms_key: str | None = None
    storage_class: str = "STANDARD"
    lock_mode: str | None = None
    locked_until: float | None = None

    @property
    def etag(self):
        return f'"{hashlib.md5(self.body).hexdigest()}"'


class MemoryS3(http.server.ThreadingHTTPServer):
    """Has one bucket. Tests change its behavior through the attributes."""

    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.endpoint = f"http://127.0.0.1:{self.server_port}"
        self.objects = {}
        self.lock = threading.Lock()
        self.is_down = False
        # Names of IAM actions that get 403, such as "PutObjectRetention".
        self.denied = set()
        # Selects the keys whose deletion gets 403.
        self.refuses_deletion = lambda key: False
        # The bucket's default retention in seconds, or None without object lock.
        self.retention = None
        self.lock_mode = "COMPLIANCE"
        # The clock of object lock. It moves only when a test sets it, and by `seconds_per_upload`.
        self.now = int(time.time())
        self.seconds_per_upload = 0
        # Selects, by method and key, the changes that fail for the client, but take effect at `deliver_delayed`.
        self.delays = lambda method, key: False
        self.delayed = []
        self._hold = None

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()
        return self

    def __exit__(self, *exception):
        self.shutdown()
        self.server_close()

    @property
    def env(self):
        """The environment for `gyre`. Empty values hide the developer's own settings."""
        return {
            "AWS_ACCESS_KEY_ID": "key",
            "AWS_SECRET_ACCESS_KEY": "hidden-secret",
            "AWS_REGION": "us-east-1",
            "AWS_ENDPOINT_URL": self.endpoint,
            "AWS_ENDPOINT_URL_S3": "",
            "AWS_SESSION_TOKEN": "",
            "AWS_MAX_ATTEMPTS": "1",
            "NO_PROXY": "127.0.0.1",
        }

    def destination(self, prefix="shop"):
        return Destination(f"s3://{BUCKET}/{prefix}", self.env)

    def under(self, prefix):
        """The objects whose keys start with `prefix`, by key."""
        with self.lock:
            return {key: stored for key, stored in sorted(self.objects.items()) if key.startswith(prefix)}

    def data_of(self, backup, prefix="shop"):
        """The data files that a backup needs, by key."""
        lines = self.objects[f"{prefix}/{backup}/checksums.txt"].body.decode().splitlines()
        keys = [f"{prefix}/files/{line.rpartition('/')[2]}" for line in lines]
        return {key: self.objects[key] for key in keys}

    def move(self, folder, target):
        for key in self.under(f"{folder}/"):
            self.objects[target + key.removeprefix(folder)] = self.objects.pop(key)

    def deliver_delayed(self):
        assert self.delayed
        with self.lock:
            for method, key, body in self.delayed:
                if method == "PUT":
                    self.objects[key] = StoredObject(body)
                else:
                    self.objects.pop(key, None)
            self.delayed.clear()

    @contextlib.contextmanager
    def outage(self):
        self.is_down = True
        try:
            yield
        finally:
            self.is_down = False

    @contextlib.contextmanager
    def holding_uploads(self, suffix):
        """Leaves uploads whose keys end with `suffix` unanswered, and then drops them. Yields an event that the first one sets."""
        is_holding = threading.Event()
        release = threading.Event()
        self._hold = (suffix, is_holding, release)
        try:
            yield is_holding
        finally:
            self._hold = None
            release.set()

    def drops_upload(self, key):
        hold = self._hold
        if not hold:
            return False
        suffix, is_holding, release = hold
        if not key.endswith(suffix):
            return False
        is_holding.set()
        release.wait()
        return True


class _Refusal(Exception):
    """Its arguments are the HTTP status and the S3 error code."""


def _elements(**fields):
    return "".join(f"<{name}>{escape(str(value))}</{name}>" for name, value in fields.items())


def _document(root, content):
    return f'<?xml version="1.0" encoding="UTF-8"?>\n<{root} xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{content}</{root}>'.encode()


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        # The tests kill clients.
        with contextlib.suppress(OSError):
            super().handle()

    def log_message(self, *arguments):
        pass

    def serve(self):
        url = urlsplit(self.path)
        bucket, _, self.key = unquote(url.path).removeprefix("/").partition("/")
        self.query = dict(parse_qsl(url.query, keep_blank_values=True))
        length = int(self.headers.get("Content-Length", 0))
        self.body = self.rfile.read(length)
        if len(self.body) < length or (self.command == "PUT" and self.server.drops_upload(self.key)):
            self.close_connection = True
            return
        try:
            with self.server.lock:
                status, headers, body = self.perform(bucket)
        except _Refusal as refusal:
            status, code = refusal.args
            headers = {"Content-Type": "application/xml"}
            body = f"<Error>{_elements(Code=code, Message=code)}</Error>".encode()
        self.send_response_only(status)
        for name, value in (headers | {"Content-Length": len(body)}).items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(body)

    do_GET = serve
    do_PUT = serve
    do_DELETE = serve

    def perform(self, bucket):
        if self.server.is_down:
            raise _Refusal(503, "ServiceUnavailable")
        if bucket != BUCKET:
            raise _Refusal(404, "NoSuchBucket")
        action, operation = self.route()
        if action in self.server.denied:
            raise _Refusal(403, "AccessDenied")
        if self.command != "GET" and self.server.delays(self.command, self.key):
            self.server.delayed.append((self.command, self.key, self.body))
            raise _Refusal(504, "GatewayTimeout")
        return operation()

    def route(self):
        match self.command, bool(self.key), "retention" in self.query:
            case "GET", False, False if self.query.get("list-type") == "2":
                return "ListBucket", self.list_objects
            case "GET", True, False:
                return "GetObject", self.get_object
            case "PUT", True, False:
                return "PutObject", self.put_object
            case "DELETE", True, False:
                return "DeleteObject", self.delete_object
            case "GET", True, True:
                return "GetObjectRetention", self.get_retention
            case "PUT", True, True:
                return "PutObjectRetention", self.put_retention
        raise _Refusal(501, "NotImplemented")

    def stored(self):
        if self.key not in self.server.objects:
            raise _Refusal(404, "NoSuchKey")
        return self.server.objects[self.key]

    def check_digest(self, *, is_required):
        digest = self.headers.get("Content-MD5")
        if digest and base64.b64decode(digest) != hashlib.md5(self.body).digest():
            raise _Refusal(400, "BadDigest")
        has_checksum = any(name.lower().startswith("x-amz-checksum-") for name in self.headers)
        if is_required and not digest and not has_checksum:
            raise _Refusal(400, "InvalidRequest")

    @staticmethod
    def headers_of(stored):
        encryption = {"x-amz-server-side-encryption": "aws:kms", KMS_KEY_HEADER: stored.kms_key} if stored.kms_key else {}
        return {"ETag": stored.etag} | encryption

    def put_object(self):
        store = self.server
        self.check_digest(is_required=store.retention is not None)
        stored = StoredObject(self.body, kms_key=self.headers.get(KMS_KEY_HEADER))
        store.now += store.seconds_per_upload
        if store.retention is not None:
            stored.lock_mode = store.lock_mode
            stored.locked_until = store.now + store.retention
        store.objects[self.key] = stored
        return 200, self.headers_of(stored), b""

    def get_object(self):
        stored = self.stored()
        if stored.storage_class in ARCHIVE_CLASSES:
            raise _Refusal(403, "InvalidObjectState")
        headers = self.headers_of(stored)
        if "Range" not in self.headers:
            return 200, headers, stored.body
        first, last = map(int, re.fullmatch(r"bytes=(\d+)-(\d+)", self.headers["Range"]).groups())
        size = len(stored.body)
        if first >= size:
            raise _Refusal(416, "InvalidRange")
        last = min(last, size - 1)
        return 206, headers | {"Content-Range": f"bytes {first}-{last}/{size}"}, stored.body[first : last + 1]

    def delete_object(self):
        """Also removes a locked object from view, as the delete marker of a versioned bucket does."""
        if self.server.refuses_deletion(self.key):
            raise _Refusal(403, "AccessDenied")
        self.server.objects.pop(self.key, None)
        return 204, {}, b""

    def get_retention(self):
        stored = self.stored()
        if stored.locked_until is None:
            raise _Refusal(404, "NoSuchObjectLockConfiguration")
        date = datetime.fromtimestamp(stored.locked_until, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        return 200, {}, _document("Retention", _elements(Mode=stored.lock_mode, RetainUntilDate=date))

    def put_retention(self):
        stored = self.stored()
        self.check_digest(is_required=True)
        request = ElementTree.fromstring(self.body)
        mode = request.findtext("{*}Mode")
        date = request.findtext("{*}RetainUntilDate")
        if mode not in ("GOVERNANCE", "COMPLIANCE") or not date:
            raise _Refusal(400, "MalformedXML")
        locked_until = datetime.fromisoformat(date).timestamp()
        is_locked = stored.locked_until is not None and stored.locked_until > self.server.now
        if is_locked and (locked_until < stored.locked_until or mode != stored.lock_mode):
            raise _Refusal(403, "AccessDenied")
        stored.lock_mode = mode
        stored.locked_until = locked_until
        return 200, {}, b""

    def list_objects(self):
        prefix = self.query.get("prefix", "")
        delimiter = self.query.get("delimiter")
        entries = {}
        for key, stored in self.server.objects.items():
            if not key.startswith(prefix):
                continue
            rest = key.removeprefix(prefix)
            if delimiter and delimiter in rest:
                folder = prefix + rest.partition(delimiter)[0] + delimiter
                entries[folder] = f"<CommonPrefixes>{_elements(Prefix=quote(folder))}</CommonPrefixes>"
            else:
                fields = _elements(Key=quote(key), Size=len(stored.body), ETag=stored.etag, StorageClass=stored.storage_class)
                entries[key] = f"<Contents>{fields}</Contents>"
        after = bytes.fromhex(self.query.get("continuation-token", "")).decode()
        remaining = sorted(name for name in entries if name > after)
        page = remaining[:PAGE_ENTRIES]
        is_truncated = len(remaining) > len(page)
        head = _elements(Name=BUCKET, EncodingType="url", KeyCount=len(page), IsTruncated=str(is_truncated).lower())
        if is_truncated:
            head += _elements(NextContinuationToken=page[-1].encode().hex())
        return 200, {}, _document("ListBucketResult", head + "".join(entries[name] for name in page))
