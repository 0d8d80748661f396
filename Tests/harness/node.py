"""One `gyre serve` process, and its Redis, HTTP and command-line interfaces."""

import base64
import http.client
import json
import re
import signal
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .cli import Result, gyre
from .process import Process
from .resp import Client
from .tls import Certificates

# The default secret of test users. It has the form of a generated secret, which a node verifies without slow hashing.
SECRET = "gyre_" + "5e" * 32


@dataclass
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def text(self) -> str:
        return self.body.decode()

    def json(self) -> Any:
        return json.loads(self.body)


class Node(Process):
    """`ports` has the keys listen, resp and http. The ports and the `data` directory stay the same across restarts."""

    ready_pattern = "^ready name=.*\n"

    def __init__(self, name: str, log_path: Path, binary: str, data: Path, host: str, ports: dict[str, int]) -> None:
        super().__init__(name, log_path)
        self.binary = binary
        self.data = data
        self.host = host
        self.ports = ports
        self.certificates: Certificates | None = None
        self.settings: dict[str, Any] = {}

    def configure(self, **options: Any) -> None:
        """Changes how the node starts the next time.

        `binary`, `data`, `env`, `wrapper`, `pass_fds` and `certificates` set the attributes of the same name. Every other option
        is a flag of `gyre serve`: `io_threads=1` is `--io-threads=1`, a list repeats the flag, True is a flag without a value,
        and None removes the flag.
        """
        for name, value in options.items():
            if name in ("binary", "data", "env", "wrapper", "pass_fds", "certificates"):
                setattr(self, name, value)
            else:
                self.settings[name] = value

    def command(self) -> list[str]:
        settings: dict[str, Any] = {"name": self.name, "data": self.data}
        settings |= {listener: f"{self.host}:{port}" for listener, port in self.ports.items()}
        settings |= self.certificates.node(self.name) if self.certificates else {}
        words = [str(self.binary), "serve"]
        for name, value in (settings | self.settings).items():
            flag = "--" + name.replace("_", "-")
            if value is True:
                words.append(flag)
            elif value is not None:
                words += [f"{flag}={item}" for item in (value if isinstance(value, list | tuple) else [value])]
        return words

    def start(self, **options: Any) -> None:
        """Applies the options (see `configure`) and waits until the node listens. It may not have found its peers yet."""
        self.configure(**options)
        super().start()

    def restart(self, how: int = signal.SIGTERM, **options: Any) -> None:
        self.stop(how)
        self.start(**options)

    @property
    def address(self) -> str:
        """The address for peers and for `gyre --node`."""
        return f"{self.host}:{self.ports['listen']}"

    @property
    def admin_socket(self) -> str:
        return f"{self.data}/admin.sock"

    @property
    def url(self) -> str:
        return f"{'https' if self.certificates else 'http'}://{self.host}:{self.ports['http']}"

    def client(self, user: str | None = None, secret: str = SECRET, **options: Any) -> Client:
        """Opens a Redis connection, with TLS if the node has certificates. The options are those of `Client`."""
        if self.certificates:
            options.setdefault("tls", self.certificates.context())
        client = Client(self.ports["resp"], self.host, **options)
        if user:
            reply = client("AUTH", user, secret)
            assert reply == "OK", f"AUTH {user}: {reply}"
        return client

    def gyre(self, *words: object, user: str | None = None, secret: str = SECRET, admin: bool = False, **options: Any) -> Result:
        """Runs a command against this node; the options are those of `cli.gyre`. `admin` uses the socket that needs no login."""
        env: dict[str, object] = {}
        if self.certificates and not admin:
            env["GYRE_TLS_CA"] = self.certificates.ca
        if user:
            env |= {"GYRE_USER": user, "GYRE_SECRET": secret}
        options["env"] = env | dict(options.get("env") or {})
        options.setdefault("binary", self.binary)
        # The default of one second is too short for a loaded machine.
        if not any(str(word).startswith("--timeout") for word in words):
            words = (*words, "--timeout=20s")
        return gyre(*words, f"--node={self.admin_socket if admin else self.address}", **options)

    def json(self, *words: object, **options: Any) -> Any:
        """Runs a command with --json and returns the document."""
        return self.gyre(*words, "--json", **options).json()

    def http(
        self,
        method: str,
        path: str,
        body: str | bytes | None = None,
        headers: Mapping[str, str] | None = None,
        *,
        user: str | None = None,
        secret: str = SECRET,
        timeout: float = 60,
    ) -> Response:
        """Sends one HTTP request. An error status is returned, not raised."""
        connection = http.client.HTTPConnection(self.host, self.ports["http"], timeout=timeout)
        if self.certificates:
            connection = http.client.HTTPSConnection(self.host, self.ports["http"], timeout=timeout, context=self.certificates.context())
        login = {"Authorization": "Basic " + base64.b64encode(f"{user}:{secret}".encode()).decode()} if user else {}
        try:
            connection.request(method, path, body, login | dict(headers or {}))
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())
        finally:
            connection.close()

    def metrics(self, name: str, **options: Any) -> dict[str, float]:
        """The series of a metric, by their labels as in `{bucket="redis"}`. A node samples its metrics once a second."""
        response = self.http("GET", "/metrics", **options)
        assert response.status == 200, response.text
        return {labels: float(value) for labels, value in re.findall(rf"^{name}({{.*}})? (\S+)$", response.text, re.MULTILINE)}

    def metric(self, name: str, **options: Any) -> float:
        """The sum of all series of a metric."""
        return sum(self.metrics(name, **options).values())

    def add_user(self, name: str, *grants: str, secret: str = SECRET) -> None:
        self.gyre("user", "add", name, "--password-file=-", *[f"--grant={grant}" for grant in grants], input=secret, admin=True)

    def require_login(self) -> None:
        """Adds the user `ops`, who has all permissions, and turns authentication on for the cluster."""
        self.add_user("ops", "read,write,list,admin:*")
        self.gyre("auth", "on", admin=True)

    def is_healthy(self, count: int) -> bool:
        """Whether this node reports a healthy cluster of `count` nodes."""
        assert self.is_running, f"{self.name} is not running"
        # Early releases have no admin socket.
        status = self.gyre("status", "--check", code=None, admin=Path(self.admin_socket).exists())
        return status.stdout.startswith(f"healthy: {count} node")
