"""The formats of the program under test, and the identity that a data directory records."""

import json
from pathlib import Path
from typing import Any

# The format of the previous release. New and migrated directories start with it.
PREVIOUS_FORMAT = 29
# The format that a cluster adopts when all its nodes run the current program and none has `hold-format` on.
CURRENT_FORMAT = 30


def identity(data: Path) -> Any:
    return json.loads((data / "identity.json").read_text())


def disk_format(data: Path) -> int:
    """The format that a program must support to open the directory."""
    return int(identity(data)["format_version"])
