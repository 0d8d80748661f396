"""Adapts schemathesis to Gyre, for Tests/long/72-openapi."""

import re

import schemathesis

# The reasons for which a request that matches the description may get status 400. They depend on the state of the cluster or on
# rules that JSON Schema cannot express.
VALID_REFUSALS = [
    "causal context",
]


@schemathesis.hook
def before_call(context, case, kwargs):
    """No route takes an address. `node` names a member, and is pinned so that this could not change unnoticed."""
    for values in (case.query, case.body):
        if isinstance(values, dict) and isinstance(values.get("node"), str):
            values["node"] = "n1"


@schemathesis.check
def valid_requests_are_accepted(context, response, case):
    if response.status_code != 400 or case.meta is None or not case.meta.generation.mode.is_positive:
        return
    message = response.json()["message"]
    assert any(re.search(reason, message) for reason in VALID_REFUSALS), f"a valid request was rejected: {message}"
