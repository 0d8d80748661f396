"""One line of the table."""

import re
from dataclasses import dataclass
from enum import Enum

from .actions import Action, Interface, Step
from .sizes import Sizes


class Growth(Enum):
    # The cost is reported per operation.
    CONSTANT = "constant"
    # The cost is reported per key, member or kilobyte.
    LINEAR = "linear"


CONSTANT = Growth.CONSTANT
LINEAR = Growth.LINEAR


class State(Enum):
    """The condition of the store. Rows with the same state share their stores, except for `UNSHARED`."""

    CACHED = "cached"
    # The nodes restart after all preparations, and each key is then used only once.
    UNCACHED = "uncached"
    # All keys have been deleted with FLUSHALL. The nodes have collected the tombstones.
    FLUSHED = "flushed"
    CLUSTER_MODE = "cluster-mode"
    # The cluster is the region "here", and is linked to the region "there".
    LINKED = "linked"
    # The row runs only once, on its own cluster, which has only the keys of database 0.
    UNSHARED = "unshared"


@dataclass(frozen=True)
class Row:
    action: Action
    sizes: Sizes
    growth: Growth
    # Runs before each repetition, and is not measured. Together, both must leave the shared data at its size.
    before: Step | None = None
    # The Redis equivalent of an action that Valkey lacks.
    like: Action | None = None
    state: State = State.CACHED
    # The manual shows the rows that have a title.
    title: str = ""

    @property
    def names(self) -> set[str]:
        """The words that select this row in --cases."""
        return {*re.findall(r"[A-Za-z][\w.-]*", self.action.text), self.action.interface.value, self.state.value}

    @property
    def on_valkey(self) -> "Row | None":
        """The equivalent row for Valkey, if there is one."""
        is_portable = self.action.interface is Interface.REDIS and not self.action.text.startswith(("GYRE.", "SENTINEL"))
        action = self.like or (self.action if is_portable else None)
        if not action or self.state is State.CLUSTER_MODE:
            return None
        has_portable_preparation = isinstance(self.before, Action) and self.before.interface is Interface.REDIS
        return Row(action, self.sizes, self.growth, self.before if has_portable_preparation else None, state=self.state)
