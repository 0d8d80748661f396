"""The lists of redis-commands.md, from a node's replies to COMMAND."""

import functools

from harness import Launcher
from markup import code_list, definitions

# Titles by ACL category. A command that is in none of these categories, or in several, is listed under "Other".
GROUPS = {
    "@keyspace": "Keys",
    "@string": "Strings",
    "@bitmap": "Bitmaps",
    "@hash": "Hashes",
    "@list": "Lists",
    "@set": "Sets",
    "@sortedset": "Sorted sets",
    "@stream": "Streams",
    "@geo": "Geospatial indexes",
    "@hyperloglog": "HyperLogLog",
    "@transaction": "Transactions",
    "@scripting": "Scripts and functions",
    "@pubsub": "Pub/sub",
    "@connection": "Connections",
    "@gyre": "Siblings (Gyre only)",
}


@functools.cache
def parts() -> dict[str, str]:
    with Launcher() as cluster, cluster(1, partitions=8)[0].client() as client:
        categories = {row[0].upper(): row[6] for row in client("COMMAND")}
        containers = sorted({name.split("|")[0].upper() for name in client("COMMAND", "LIST") if name.endswith("|help")})
        # The first line of the reply is a title.
        subcommands = {name: [line for line in client(name, "HELP")[1:] if line != "HELP"] for name in containers}
    groups: dict[str, list[str]] = {title: [] for title in [*GROUPS.values(), "Other"]}
    for name in sorted(categories):
        titles = [GROUPS[category] for category in categories[name] if category in GROUPS]
        groups[titles[0] if len(titles) == 1 else "Other"].append(name)
    return {
        "count": str(len(categories)),
        "commands": definitions((f"**{title}**", code_list(names)) for title, names in groups.items()),
        "subcommands": definitions((f"**{name}**", code_list(lines)) for name, lines in subcommands.items()),
    }


def fill(placeholder: str) -> str:
    return parts()[placeholder]
