"""Formats text as Markdown."""

import re
from collections.abc import Iterable, Sequence


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    def line(cells: Sequence[str]) -> str:
        return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |"

    return "\n".join([line(header), "|---" * len(header) + "|", *map(line, rows)])


def code_list(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def prose(text: str) -> str:
    """Sets the quotations and options of plain text as code, and escapes what Markdown would take for markup."""
    parts = re.split(r"(`[^`]+`|(?<!\w)'[^']+'(?!\w)|(?<![\w-])--[a-z][a-z-]*)", text)
    parts[0::2] = [re.sub(r"[*<~\[]", r"\\\g<0>", part) for part in parts[0::2]]
    parts[1::2] = ["`" + part.strip("'`") + "`" for part in parts[1::2]]
    return "".join(parts)
