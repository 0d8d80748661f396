"""The connections of one row to one store, and the placeholders in the row's requests."""

import contextlib
import hashlib
import shlex
from collections.abc import Iterator
from functools import cached_property
from string import Template
from typing import Any

from support.http_client import HTTPClient
from support.rig import SECRET, Client, Node

from .data import LIBRARY, SCRIPT, additions
from .sizes import BATCH, KEYS, KILOBYTES, MEMBERS, ORDERED_BUCKET, VALUE
from .store import GyreStore, Store

CONSTANTS = {
    "rows": ORDERED_BUCKET,
    "script": SCRIPT,
    "sha": hashlib.sha1(SCRIPT.encode()).hexdigest(),
    "library": LIBRARY,
    "secret": SECRET,
}


class Session(contextlib.ExitStack):
    def __init__(self, store: Store, label: str) -> None:
        """`label` distinguishes the keys and files of this session from those of others."""
        super().__init__()
        self.store = store
        self._label = label
        # Counts the repetitions of the operation.
        self.number = 0
        # What the row's preparation has returned.
        self.result: Any = None
        # The events of a change feed that the row has opened.
        self.events: Iterator[bytes] | None = None

    @cached_property
    def redis(self) -> Client:
        return self.enter_context(self.store.client())

    @cached_property
    def http(self) -> HTTPClient:
        client = HTTPClient([self.node.ports["http"]])
        self.callback(client.close)
        return client

    @property
    def gyre(self) -> GyreStore:
        assert isinstance(self.store, GyreStore), "this row cannot run on Valkey"
        return self.store

    @property
    def node(self) -> Node:
        return self.gyre.nodes[0]

    def new_key(self, number: int) -> str:
        """The value of `$new` in this repetition."""
        return self.store.shape.name(f"new{self._label}-{number}")

    def value(self, placeholder: str) -> Any:
        """The value of `$placeholder` in the current repetition. A list stands for several words."""
        shape = self.store.shape
        batch = range(shape.counts[BATCH])
        match placeholder:
            case "key":
                return shape.key(self.number)
            case "keys":
                return [shape.key(number) for number in batch]
            case "row":
                return shape.row(self.number)
            case "term":
                return self.number % shape.counts[KEYS]
            case "member":
                return shape.member(self.number)
            case "middle":
                return shape.counts[MEMBERS] // 2
            case "middle_member":
                return shape.member(shape.counts[MEMBERS] // 2)
            case "members":
                return shape.counts[MEMBERS]
            case "kilobytes":
                return shape.counts[KILOBYTES]
            case "key_count":
                return shape.counts[KEYS]
            case "number":
                return self.number
            case "value":
                # A write of an unchanged value might be skipped.
                return str(self.number).rjust(len(VALUE), "x")
            case "long_value":
                return shape.long_value()
            case "result":
                return self.result
            # The following keys and files do not exist until the row creates them.
            case "scratch":
                return shape.name(f"scratch{self._label}")
            case "scratch_keys":
                return [shape.name(f"scratch{self._label}-{number}") for number in batch]
            case "scratch_pairs":
                return [word for key in self.value("scratch_keys") for word in (key, VALUE)]
            case "new":
                return self.new_key(self.number)
            case "user":
                return f"user{self._label}-{self.number}"
            case "path":
                return self.store.rig.directory / f"file{self._label}-{self.store.system.ports[0]}-{self.number}"
        if placeholder == "string" or placeholder in additions(shape, 0):
            return shape.name(placeholder)
        return CONSTANTS[placeholder]

    def text(self, template: str) -> str:
        pattern = Template(template)
        return pattern.substitute({name: self.value(name) for name in pattern.get_identifiers()})

    def words(self, template: str) -> list[object]:
        """Splits the template as a shell does. A word that is only a placeholder can yield binary data or several words."""
        words: list[object] = []
        for word in shlex.split(template):
            is_placeholder = word.startswith("$") and word[1:].isidentifier()
            value = self.value(word[1:]) if is_placeholder else self.text(word)
            words += value if isinstance(value, list) else [value]
        return words
