"""Three Garage servers on loopback, and a client of their key-value store K2V."""

import base64
import json
import secrets
import socket
from collections.abc import Sequence
from typing import Any

from . import http_load
from .http_client import HTTPClient
from .rig import Process, Rig, Signer, until

BUCKET = "readings"
REGION = "garage"


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class K2V:
    """Each item has three replicas. As in Gyre, a read and a write wait for two."""

    def __init__(self, rig: Rig, program: str) -> None:
        self._secret = secrets.token_hex(32)
        ports = [{listener: rig.port() for listener in ("rpc", "s3", "k2v", "admin")} for _ in range(3)]
        self.servers = [self._start(rig, program, own) for own in ports]
        self._form_cluster(ports)
        admin = ports[0]["admin"]
        bucket = self._admin(admin, "CreateBucket", {"globalAlias": BUCKET})
        key = self._admin(admin, "CreateKey", {"name": BUCKET})
        permissions = {"read": True, "write": True}
        self._admin(admin, "AllowBucketKey", {"bucketId": bucket["id"], "accessKeyId": key["accessKeyId"], "permissions": permissions})
        self._signer = Signer(key["accessKeyId"], key["secretAccessKey"], REGION, "k2v")
        self.ports = [own["k2v"] for own in ports]
        self._client = HTTPClient(self.ports)

    def put_all(self, keys: Sequence[str], value: str) -> None:
        """Stores keys of the form GROUP/REST."""
        encoded = base64.b64encode(value.encode()).decode()
        body = json.dumps([{"pk": key.split("/")[0], "sk": key.split("/")[1], "ct": None, "v": encoded} for key in keys]).encode()
        target, headers = self._signer.sign("POST", "localhost", f"/{BUCKET}", {}, body)
        self._client.request("POST", target, body, headers)

    def range_request(self, first_key: str, limit: int) -> bytes:
        """The signed request for a range within the group of `first_key`."""
        group, start = first_key.split("/")
        body = json.dumps([{"partitionKey": group, "start": start, "limit": limit}]).encode()
        target, headers = self._signer.sign("POST", "localhost", f"/{BUCKET}", {"search": ""}, body)
        return http_load.encode("POST", target, headers, body)

    def _start(self, rig: Rig, program: str, ports: dict[str, int]) -> Process:
        directory = rig.directory / f"garage-{ports['rpc']}"
        directory.mkdir()
        config = directory / "garage.toml"
        config.touch(mode=0o600)
        config.write_text(
            f"""
            metadata_dir = "{directory}/meta"
            data_dir = "{directory}/data"
            replication_factor = 3
            rpc_bind_addr = "127.0.0.1:{ports["rpc"]}"
            rpc_public_addr = "127.0.0.1:{ports["rpc"]}"
            rpc_secret = "{self._secret}"
            [s3_api]
            api_bind_addr = "127.0.0.1:{ports["s3"]}"
            s3_region = "{REGION}"
            [k2v_api]
            api_bind_addr = "127.0.0.1:{ports["k2v"]}"
            [admin]
            api_bind_addr = "127.0.0.1:{ports["admin"]}"
            admin_token = "{self._secret}"
            """
        )
        # By default, Garage logs every request.
        server = rig.spawn(program, "--config", config, "server", env={"RUST_LOG": "warn"})
        until(lambda: is_listening(ports["admin"]) and is_listening(ports["k2v"]), "Garage listens")
        return server

    def _form_cluster(self, ports: list[dict[str, int]]) -> None:
        ids = [self._admin(own["admin"], "GetClusterStatus")["nodes"][0]["id"] for own in ports]
        addresses = [f"{node}@127.0.0.1:{own['rpc']}" for node, own in zip(ids, ports, strict=True)]
        for place, own in enumerate(ports[:-1]):
            self._admin(own["admin"], "ConnectClusterNodes", addresses[place + 1 :])
        roles = [{"id": node, "zone": node[:8], "capacity": 1 << 40, "tags": []} for node in ids]
        self._admin(ports[0]["admin"], "UpdateClusterLayout", {"roles": roles})
        self._admin(ports[0]["admin"], "ApplyClusterLayout", {"version": 1})
        until(lambda: all(self._admin(own["admin"], "GetClusterHealth")["storageNodesUp"] == 3 for own in ports), "Garage has its layout")

    def _admin(self, port: int, operation: str, document: object = None) -> Any:
        client = HTTPClient([port])
        try:
            method = "GET" if document is None else "POST"
            return client.json(method, f"/v2/{operation}", document, {"Authorization": f"Bearer {self._secret}"})
        finally:
            client.close()
