"""Signs requests to Garage with version 4 of the AWS signature."""

import hashlib
import hmac
import time
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import quote


@dataclass(frozen=True)
class Signer:
    access_key: str
    secret: str
    region: str
    service: str

    def sign(self, method: str, host: str, path: str, query: Mapping[str, str], body: bytes) -> tuple[str, dict[str, str]]:
        """Returns the target and the headers of the request."""
        path = quote(path)
        parameters = "&".join(f"{name}={quote(value, safe='')}" for name, value in sorted(query.items()))
        timestamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        body_hash = hashlib.sha256(body).hexdigest()
        headers = {"host": host, "x-amz-content-sha256": body_hash, "x-amz-date": timestamp}
        names = ";".join(headers)
        lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
        request_hash = hashlib.sha256(f"{method}\n{path}\n{parameters}\n{lines}\n{names}\n{body_hash}".encode()).hexdigest()
        scope = f"{timestamp[:8]}/{self.region}/{self.service}/aws4_request"
        digest = f"AWS4{self.secret}".encode()
        for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{timestamp}\n{scope}\n{request_hash}"]:
            digest = hmac.digest(digest, part.encode(), "sha256")
        headers["authorization"] = f"AWS4-HMAC-SHA256 Credential={self.access_key}/{scope}, SignedHeaders={names}, Signature={digest.hex()}"
        return f"{path}?{parameters}" if parameters else path, headers
