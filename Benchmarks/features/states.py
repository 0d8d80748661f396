"""Starts stores, and brings them into the state that a row requires."""

import time
from typing import assert_never

from support.rig import Rig, until

from .data import load, load_keys, load_rows, load_values
from .row import State
from .sizes import Shape
from .store import TIMEOUT_SECONDS, GyreStore, Store, ValkeyStore

SETTLING_SECONDS = 5


def settle_after_flush(store: GyreStore) -> None:
    """Waits until the tombstones are gone. Listings then make the nodes compact what is left of the keys."""
    until(lambda: store.nodes[0].json("status")["deleted"]["tombstones"] == 0, "the tombstones are collected", TIMEOUT_SECONDS)
    for _ in range(SETTLING_SECONDS):
        load(store, [["SET", "settling", "value"], ["KEYS", "*"], ["FLUSHALL"]])
        time.sleep(1)


def fill(store: Store, state: State) -> None:
    load_keys(store)
    match state:
        case State.CACHED | State.UNCACHED:
            load_values(store)
            if isinstance(store, GyreStore):
                load_rows(store)
        case State.FLUSHED:
            load(store, [["FLUSHALL"]])
            if isinstance(store, GyreStore):
                settle_after_flush(store)
        case State.CLUSTER_MODE | State.LINKED | State.UNSHARED:
            pass
        case _:
            assert_never(state)


def start_remote_region(rig: Rig) -> str:
    """Returns the address of an empty cluster."""
    return rig(3, prefix="r", region="there")[0].address


def link(store: GyreStore) -> None:
    store.nodes[0].gyre("region", "add", "there", start_remote_region(store.rig))
    store.nodes[0].gyre("region", "wait", timeout=TIMEOUT_SECONDS)


def start_gyre(rig: Rig, shape: Shape, state: State) -> GyreStore:
    store = GyreStore(rig, shape, region="here" if state in (State.LINKED, State.UNSHARED) else None)
    fill(store, state)
    if state is State.CLUSTER_MODE:
        # The only node in cluster mode serves all slots.
        store.nodes[0].restart(resp_cluster="redirect")
        store.nodes.wait_until_healthy()
    if state is State.LINKED:
        link(store)
    return store


def start_valkey(rig: Rig, shape: Shape, state: State, program: str) -> ValkeyStore:
    store = ValkeyStore(rig, shape, program)
    fill(store, state)
    return store
