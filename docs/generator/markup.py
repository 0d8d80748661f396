"""Formats text as Markdown."""

import re
from collections.abc import Iterable


def definitions(entries: Iterable[tuple[str, str]]) -> str:
    """A list of terms and their descriptions. Terms that have the same description share an item."""
    terms: dict[str, list[str]] = {}
    for term, description in entries:
        terms.setdefault(description, []).append(term)
    return "\n".join(f"- {', '.join(group)}: {description}" for description, group in terms.items())


def code_list(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def prose(text: str) -> str:
    """Sets the quotations and options of plain text as code, and escapes what Markdown would take for markup."""
    parts = re.split(r"(`[^`]+`|(?<!\w)'[^']+'(?!\w)|(?<![\w-])--[a-z][a-z-]*)", text)
    parts[0::2] = [re.sub(r"[*<~\[]", r"\\\g<0>", part) for part in parts[0::2]]
    parts[1::2] = ["`" + part.strip("'`") + "`" for part in parts[1::2]]
    return "".join(parts)
