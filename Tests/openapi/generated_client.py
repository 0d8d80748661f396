"""Uses the package `gyre_api`, which openapi-python-client has generated from a node's description. For Tests/long/openapi."""

import io
import sys

from gyre_api import Client
from gyre_api.api.buckets import get_buckets_bucket_props, put_buckets_bucket_props
from gyre_api.api.data_types import delete_types_counters_buckets_bucket_datatypes_key as delete_counter
from gyre_api.api.data_types import post_types_counters_buckets_bucket_datatypes_key as update_counter
from gyre_api.api.keys import delete_buckets_bucket_keys_key as delete
from gyre_api.api.keys import get_buckets_bucket_keys_key as get
from gyre_api.api.keys import put_buckets_bucket_keys_key as put
from gyre_api.api.monitoring import get_v1_status
from gyre_api.models import PropertyChanges, PropertyChangesProps
from gyre_api.types import File

client = Client(sys.argv[1], raise_on_unexpected_status=True)
key = {"bucket": "generated", "key": "a/b+c", "client": client, "timeout": 20_000}

assert put.sync_detailed(**key, body=File(io.BytesIO(b"first"))).status_code == 204
context = get.sync_detailed(**key).headers["X-Riak-Vclock"]
assert put.sync_detailed(**key, body=File(io.BytesIO(b"\xff\x00second")), x_riak_vclock=context).status_code == 204
found = get.sync_detailed(**key)
assert found.parsed.payload.read() == b"\xff\x00second"
assert delete.sync_detailed(**key, x_riak_vclock=found.headers["X-Riak-Vclock"]).status_code == 204
assert get.sync_detailed(**key).status_code == 404

counter = key | {"key": "visits"}
assert update_counter.sync(**counter, body=5, returnbody=True).value == 5
assert delete_counter.sync_detailed(**counter).status_code == 204

changes = PropertyChanges(PropertyChangesProps(ttl_s=60))
assert put_buckets_bucket_props.sync_detailed("generated", client=client, body=changes, timeout=20_000).status_code == 204
assert get_buckets_bucket_props.sync("generated", client=client).props.ttl_s == 60
assert get_v1_status.sync(client=client).nodes
