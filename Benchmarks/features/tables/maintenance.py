"""The subcommands that process all keys or change the cluster. Each runs once, on its own cluster."""

import shutil
from pathlib import Path

from support.rig import until

from ..actions import Action, Interface, Step, gyre, offline, redis
from ..data import load_keys
from ..row import CONSTANT, LINEAR, Growth, Row, State
from ..session import Session
from ..sizes import KEYS
from ..states import link, start_remote_region
from ..store import TIMEOUT_SECONDS

BACKUP = gyre("backup $path")


def row(action: Action, before: Step | None = None, growth: Growth = LINEAR, like: Action | None = None, title: str = "") -> Row:
    return Row(action, KEYS, growth, before, like, State.UNSHARED, title)


def then_empty_cluster(save: Action) -> Step:
    def step(session: Session) -> Path:
        path: Path = session.value("path")
        save(session)
        session.gyre.replace_with_empty_cluster()
        return path

    return step


def write_audit_log(session: Session) -> Path:
    """Returns a log with one line for each key."""
    path: Path = session.value("path")
    session.node.restart(audit=path, audit_bucket="redis")
    session.gyre.nodes.wait_until_healthy()
    load_keys(session.store)
    return path


def stop_last_node(session: Session) -> None:
    session.gyre.nodes[-1].stop()


def lose_last_store(session: Session) -> None:
    stop_last_node(session)
    shutil.rmtree(session.gyre.nodes[-1].data / "store")


def start_last_node(session: Session) -> None:
    """Waits until the node has all keys. HTTP is used for this, because the CPU time of commands would be counted."""

    def is_complete() -> bool:
        status = session.http.json("GET", "/v1/status")
        # The status also lists the identity that a node had before it lost its data.
        counts = [node["keys"] for node in status["nodes"] if node["state"] != "removed"]
        return status["healthy"] and counts == [session.value("key_count")] * len(session.gyre.nodes)

    session.gyre.nodes[-1].start()
    until(is_complete, "every node has all keys", TIMEOUT_SECONDS, interval=0.2)


def add_waiting_node(session: Session) -> None:
    session.gyre.nodes.add("extra", wait=False, hold=True)
    until(lambda: "extra" in gyre("join")(session), "the new node is waiting", interval=0.2)


def add_node(session: Session) -> None:
    session.gyre.nodes.add("extra")


def add_dead_node(session: Session) -> None:
    def is_down() -> bool:
        return any(node["state"] == "down" for node in session.http.json("GET", "/v1/status")["nodes"])

    session.gyre.nodes.add("extra").kill()
    until(is_down, "the node is known to be down", interval=0.2)


def plan_join(session: Session) -> str:
    """Returns the hash of the plan."""
    add_waiting_node(session)
    return str(session.node.json("plan", "join", "extra")["hash"])


def begin_slow_join(session: Session) -> None:
    add_waiting_node(session)
    gyre("settings set pace=1%; join extra")(session)


TRANSFER_ROWS = [
    row(BACKUP, like=redis("SAVE"), title="`gyre backup`"),
    row(gyre("backup $path --keep=1"), BACKUP),
    row(offline("backup --verify $path"), BACKUP),
    row(gyre("restore $result"), then_empty_cluster(BACKUP), title="`gyre restore`"),
    row(gyre("export $path.rdb"), like=redis("SAVE")),
    row(gyre("export $path.jsonl --bucket=redis")),
    row(gyre("import $result.rdb"), then_empty_cluster(gyre("export $path.rdb")), title="`gyre import`"),
    row(gyre("import $result.jsonl"), then_empty_cluster(gyre("export $path.jsonl --bucket=redis"))),
    row(gyre("bucket clear redis --yes"), like=redis("FLUSHDB")),
    row(gyre("repair --wait")),
    row(offline("audit verify $result"), write_audit_log),
]

MEMBERSHIP_ROWS = [
    row(Action(Interface.COMMAND_LINE, "serve after a stop", start_last_node), stop_last_node, CONSTANT),
    row(Action(Interface.COMMAND_LINE, "serve after the loss of the store", start_last_node), lose_last_store, title="Rebuild of a node"),
    row(gyre("join extra --wait"), add_waiting_node),
    row(gyre("leave extra --wait"), add_node),
    row(gyre("remove extra --wait"), add_dead_node),
    row(gyre("replace n3 --with=extra --wait"), add_waiting_node),
    row(gyre("replicas 2 --yes --wait")),
    row(gyre("commit $result"), plan_join, CONSTANT),
    row(gyre("cancel"), begin_slow_join, CONSTANT),
]

REGION_ROWS = [
    row(gyre("region add there $result; region wait"), lambda session: start_remote_region(session.store.rig)),
    row(gyre("region move-homes here there"), lambda session: link(session.gyre), CONSTANT),
    row(gyre("region remove there"), lambda session: link(session.gyre), CONSTANT),
]

ROWS = [*TRANSFER_ROWS, *MEMBERSHIP_ROWS, *REGION_ROWS]
