"""Certificates for tests, made by `gyre certs`."""

import ssl
from pathlib import Path

from .cli import gyre


class Certificates:
    """A certificate authority in `directory`. Certificates are issued when they are first requested."""

    def __init__(self, directory: Path, binary: str) -> None:
        self.directory = directory
        self.ca = directory / "ca.pem"
        self._binary = binary
        self._run("init")

    def node(self, name: str, *flags: str) -> dict[str, Path]:
        """The TLS settings of a node."""
        certificate = self.directory / f"{name}.pem"
        if not certificate.exists():
            self._run("node", name, *flags)
        return {"tls_cert": certificate, "tls_key": self.directory / f"{name}-key.pem", "tls_ca": self.ca}

    def context(self) -> ssl.SSLContext:
        """A client context that trusts this authority."""
        return ssl.create_default_context(cafile=self.ca)

    def _run(self, *words: str) -> None:
        gyre("certs", *words, f"--dir={self.directory}", binary=self._binary)
