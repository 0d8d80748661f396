"""The requests of each interface. Their texts can contain the placeholders of `Session.value`."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Any

from support.rig import run_gyre

from .session import Session
from .store import TIMEOUT_SECONDS, run_commands

Step = Callable[[Session], Any]


class Interface(Enum):
    REDIS = "Redis"
    HTTP = "HTTP"
    # The protocol of the Swift client. Only the servers' CPU time counts.
    NATIVE = "native"
    # The CPU time includes that of the command.
    COMMAND_LINE = "CLI"


@dataclass(frozen=True)
class Action:
    """A request that fails if the server refuses it."""

    interface: Interface
    # Begins with the Redis command, the method and path, or the subcommand. Semicolons separate several of them.
    text: str
    step: Step
    # The number of operations in one call.
    operations: int = 1

    def __call__(self, session: Session) -> Any:
        return self.step(session)


def redis(text: str) -> Action:
    """Sends the commands as one pipeline."""

    def step(session: Session) -> Any:
        return run_commands(session.redis, [session.words(command) for command in text.split(";")])

    return Action(Interface.REDIS, text, step)


def http(request: str, body: str = "", headers: Mapping[str, str] | None = None) -> Action:
    def step(session: Session) -> bytes:
        method, target = session.text(request).split()
        fields = {"Content-Type": "application/json"} | {name: session.text(value) for name, value in (headers or {}).items()}
        return session.http.request(method, target, session.text(body).encode(), fields)

    return Action(Interface.HTTP, " ".join([request, *(headers or {}), body]).strip(), step)


def gyre(text: str) -> Action:
    """Runs subcommands against the cluster, one after another."""

    def step(session: Session) -> str:
        results = [session.node.gyre(*session.words(command), timeout=TIMEOUT_SECONDS) for command in text.split(";")]
        return results[-1].stdout

    return Action(Interface.COMMAND_LINE, text, step)


def offline(text: str) -> Action:
    """Runs a subcommand that does not connect to a cluster."""
    return Action(Interface.COMMAND_LINE, text, lambda session: run_gyre(*session.words(text), binary=session.node.binary))


def bench(options: str, operations: int) -> Action:
    """Sends requests with `gyre bench`, one at a time like the other interfaces."""
    command = gyre(f"bench {options} --clients=1 --ops={operations} --overwrite")
    return Action(Interface.NATIVE, f"bench {options}", command, operations)
