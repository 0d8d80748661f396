"""Reads the audit log of a node."""

import json

from harness import until


def audit_records(node, **fields):
    """Waits until the audit log has a record with these fields, and returns all such records."""

    def matching():
        lines = node.settings["audit"].read_text().split("\n")[:-1]
        return [record for record in map(json.loads, lines) if fields.items() <= record.items()]

    return until(matching, f"the audit log has {fields}")
