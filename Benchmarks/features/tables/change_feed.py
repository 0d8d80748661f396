"""The change feed. Each operation changes one field of a hash, and waits for the event."""

import subprocess
from collections.abc import Callable, Iterator
from http.client import HTTPConnection

from support.rig import environment

from ..actions import Action, Interface, redis
from ..row import CONSTANT, LINEAR, Row
from ..session import Session
from ..sizes import MEMBERS
from ..store import TIMEOUT_SECONDS

CHANGE = redis("HSET $hash $middle_member feed$number")


def follow(interface: Interface, text: str, open_feed: Callable[[Session], Iterator[bytes]]) -> Action:
    def wait_for(event: str, session: Session) -> None:
        assert session.events
        field = f'"event":"{event}"'.encode()
        assert any(field in line for line in session.events), f"the feed ended before the event {event}"

    def step(session: Session) -> None:
        if not session.events:
            session.events = open_feed(session)
            wait_for("position", session)
        CHANGE(session)
        wait_for("changed", session)

    return Action(interface, text, step)


def over_http(target: str) -> Action:
    def open_feed(session: Session) -> Iterator[bytes]:
        connection = HTTPConnection(session.node.host, session.node.ports["http"], timeout=TIMEOUT_SECONDS)
        session.callback(connection.close)
        connection.request("GET", session.text(target))
        return session.enter_context(connection.getresponse())

    return follow(Interface.HTTP, f"GET {target}", open_feed)


def over_native_protocol(text: str) -> Action:
    def open_feed(session: Session) -> Iterator[bytes]:
        words = [session.node.binary, *session.words(text), "--json", f"--node={session.node.address}", "--timeout=20s"]
        process = session.enter_context(subprocess.Popen(list(map(str, words)), stdout=subprocess.PIPE, env=environment()))
        session.callback(process.kill)
        assert process.stdout
        return process.stdout

    return follow(Interface.NATIVE, text, open_feed)


# An event contains the whole value, unless the reader asks only for keys.
ROWS = [
    Row(over_http("/v1/changes?bucket=redis&prefix=$hash"), MEMBERS, LINEAR, like=CHANGE, title="Change feed, one field of a hash"),
    Row(over_http("/v1/changes?bucket=redis&prefix=$hash&keys_only=true"), MEMBERS, CONSTANT, like=CHANGE),
    Row(over_native_protocol("watch --bucket=redis --prefix=$hash"), MEMBERS, LINEAR, like=CHANGE),
    Row(over_native_protocol("watch --bucket=redis --prefix=$hash --keys-only"), MEMBERS, CONSTANT, like=CHANGE),
]
