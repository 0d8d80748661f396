"""A Garage server on loopback, which is a real S3 store, and a minimal client that inspects and damages its objects.

with Garage(directory) as garage:
    bucket = garage.create_bucket()
    nodes[0].gyre("backup", bucket.url("shop"), env=bucket.env)
"""

import contextlib
import http.client
import json
import os
import secrets
import shutil
import socket
from dataclasses import dataclass
from pathlib import Path
from typing import Self
from xml.etree import ElementTree

from harness import Process, until
from harness.aws_signature import Signer
from harness.cli import ROOT
from harness.ports import Ports

REGION = "garage"


def garage_binary() -> str | None:
    """The program in GARAGE_SERVER, in PATH, or where setup.sh installs it."""
    return os.environ.get("GARAGE_SERVER") or shutil.which("garage") or shutil.which("garage", path=ROOT / ".build/garage/bin")


class Garage(Process):
    """One node whose S3, administration and RPC ports are all on loopback, and which looks for no peers."""

    ready_pattern = "S3 API server listening"

    def __init__(self, directory: Path) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        super().__init__("garage", directory / "garage.log")
        binary = garage_binary()
        assert binary, "Garage is not installed; run `Tests/run pytest-backup` or set GARAGE_SERVER"
        self._binary = binary
        self._ports = Ports()
        self.port = self._ports.take()
        self._admin_port = self._ports.take()
        self._admin_token = secrets.token_hex(16)
        self._config = directory / "garage.toml"
        self.env = {"RUST_LOG": "warn,garage_api_common::generic_server=info", "NO_COLOR": "1"}
        rpc_address = f"127.0.0.1:{self._ports.take()}"
        self._config.touch(mode=0o600)
        self._config.write_text(
            f"""
            metadata_dir = "{directory}/meta"
            data_dir = "{directory}/data"
            db_engine = "sqlite"
            replication_factor = 1
            compression_level = "none"
            rpc_bind_addr = "{rpc_address}"
            rpc_public_addr = "{rpc_address}"
            rpc_secret = "{secrets.token_hex(32)}"
            bootstrap_peers = []

            [s3_api]
            api_bind_addr = "127.0.0.1:{self.port}"
            s3_region = "{REGION}"

            [admin]
            api_bind_addr = "127.0.0.1:{self._admin_port}"
            admin_token = "{self._admin_token}"
            """
        )

    def command(self) -> list[str]:
        return [self._binary, "--config", str(self._config), "server"]

    def _is_listening(self) -> bool:
        """Garage logs its address before it binds the port, so the log is no proof."""
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self._admin_port)) == 0

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as on_error:
            on_error.callback(self.__exit__)
            self.start()
            until(self._is_listening, "Garage accepts administrative requests")
            node = self.admin("GetClusterStatus")["nodes"][0]["id"]
            self.admin("UpdateClusterLayout", {"roles": [{"id": node, "zone": "test", "capacity": 1 << 40, "tags": []}]})
            self.admin("ApplyClusterLayout", {"version": 1})
            on_error.pop_all()
        return self

    def __exit__(self, *exception: object) -> None:
        self.kill()
        self._ports.release()

    def admin(self, operation: str, body: object = None):
        method = "GET" if body is None else "POST"
        content = b"" if body is None else json.dumps(body).encode()
        headers = {"Authorization": f"Bearer {self._admin_token}"}
        return json.loads(_request(self._admin_port, method, f"/v2/{operation}", headers, content))

    def create_bucket(self) -> "Bucket":
        """Creates an empty bucket, and a key that may read and write only this bucket."""
        name = f"backups-{secrets.token_hex(4)}"
        bucket_id = self.admin("CreateBucket", {"globalAlias": name})["id"]
        key = self.admin("CreateKey", {"name": name})
        bucket = Bucket(self, name, bucket_id, key["accessKeyId"], key["secretAccessKey"])
        bucket.permit("read", "write")
        return bucket


@dataclass
class Bucket:
    garage: Garage
    name: str
    id: str
    access_key: str
    secret: str

    @property
    def env(self) -> dict[str, str]:
        """The environment for `gyre`. Empty values hide the developer's own settings."""
        return {
            "AWS_ACCESS_KEY_ID": self.access_key,
            "AWS_SECRET_ACCESS_KEY": self.secret,
            "AWS_REGION": REGION,
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.garage.port}",
            "AWS_ENDPOINT_URL_S3": "",
            "AWS_SESSION_TOKEN": "",
            "AWS_CA_BUNDLE": "",
            "NO_PROXY": "127.0.0.0/8,localhost",
            "AWS_MAX_ATTEMPTS": "",
        }

    def url(self, prefix: str = "") -> str:
        return f"s3://{self.name}/{prefix}"

    def permit(self, *permissions: str) -> None:
        self._change_permissions("AllowBucketKey", permissions)

    def forbid(self, *permissions: str) -> None:
        self._change_permissions("DenyBucketKey", permissions)

    def set_quota(self, size_bytes: int | None) -> None:
        self.garage.admin(f"UpdateBucket?id={self.id}", {"quotas": {"maxSize": size_bytes, "maxObjects": None}})

    def get(self, key: str) -> bytes:
        return self._signed("GET", key)

    def put(self, key: str, content: bytes) -> None:
        self._signed("PUT", key, body=content)

    def delete(self, key: str) -> None:
        self._signed("DELETE", key)

    def sizes(self, prefix: str = "") -> dict[str, int]:
        """The size of each object whose key starts with `prefix`."""
        found = {}
        query = {"list-type": "2", "prefix": prefix}
        while True:
            page = ElementTree.fromstring(self._signed("GET", "", query))
            for entry in page.iterfind("{*}Contents"):
                found[entry.findtext("{*}Key")] = int(entry.findtext("{*}Size"))
            if page.findtext("{*}IsTruncated") == "false":
                return found
            query["continuation-token"] = page.findtext("{*}NextContinuationToken")

    def _change_permissions(self, operation: str, permissions: tuple[str, ...]) -> None:
        body = {"bucketId": self.id, "accessKeyId": self.access_key, "permissions": dict.fromkeys(permissions, True)}
        self.garage.admin(operation, body)

    def _signed(self, method: str, key: str, query: dict[str, str] | None = None, body: bytes = b"") -> bytes:
        signer = Signer(self.access_key, self.secret, REGION, "s3")
        target, headers = signer.sign(method, f"127.0.0.1:{self.garage.port}", f"/{self.name}/{key}", query or {}, body)
        return _request(self.garage.port, method, target, headers, body)


def _request(port: int, method: str, target: str, headers: dict[str, str], body: bytes) -> bytes:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request(method, target, body, headers)
        response = connection.getresponse()
        content = response.read()
    assert response.status < 300, f"{method} {target} failed with {response.status}: {content[:500]!r}"
    return content
