"""The rows of the workload "features". A test fails if a command, route or subcommand has neither a row nor an exemption."""

from . import change_feed, command_line, http_routes, maintenance, native, redis_collections, redis_keys, redis_server, redis_sorted

ROWS = [
    *redis_keys.ROWS,
    *redis_collections.ROWS,
    *redis_sorted.ROWS,
    *redis_server.ROWS,
    *http_routes.ROWS,
    *native.ROWS,
    *command_line.ROWS,
    *maintenance.ROWS,
    # The first reader of the feed turns on the change log, which would slow the writes of later rows.
    *change_feed.ROWS,
]

# The reason why a feature is not measured, by its name.
EXEMPTIONS = {
    "gyre help": "It prints a fixed text.",
}
