"""The workloads by name. Each starts its own servers and produces one table."""

from support.workload import Workload

from . import (
    admission,
    applications,
    backups,
    bulk_load,
    features,
    growth,
    instructions,
    limits,
    peers,
    queries,
    regions,
    shared_set,
    tail_latency,
    throughput,
)

VALKEY = ("Valkey",)

WORKLOADS = {
    # This workload comes first so that a missing Python library is reported before anything is measured.
    "applications": Workload("BullMQ and RQ, compared with Valkey", applications.measure, VALKEY),
    "peers": Workload("writes and reads, compared with etcd, Kvrocks and Valkey", peers.compare, ("etcd", "Kvrocks", "Valkey")),
    "three-nodes": Workload("Redis commands, compared with three Valkey servers", throughput.three_nodes, VALKEY),
    "one-node": Workload("one node, compared with one Valkey server", throughput.one_node, VALKEY),
    "instructions": Workload("instructions per command, counted with callgrind", instructions.measure),
    # Twelve nodes on one machine are slow, so this workload is smaller than the others.
    "cluster-size": Workload("CPU time on 3, 6 and 12 nodes", throughput.cluster_size, seconds=1, keys=10_000),
    "tail-latency": Workload("latency while a node is dead, sick or joining", tail_latency.measure, rounds=3, seconds=15, keys=20_000),
    "admission": Workload("transactions from thousands of clients", admission.measure, rounds=3, seconds=10),
    "bulk-load": Workload("valkey-cli --pipe through one connection, compared with Valkey", bulk_load.measure, VALKEY),
    "queries": Workload("ranges, indexes and batches, compared with Garage K2V", queries.measure, ("Garage",), keys=1_000_000),
    "features": Workload("every feature at two sizes, compared with Valkey", features.measure, VALKEY, rounds=3, seconds=0.02),
    "limits": Workload("listings, flushes, backups and uncached keys, against their limits", limits.measure, rounds=3, seconds=0.2),
    "backups": Workload("backups of 1 GB, and their effect on writers", backups.measure, rounds=3, keys=250_000),
    "regions": Workload("the cost and lag of a link to another region", regions.measure),
    "shared-set": Workload("link traffic of a sorted set that two regions write", shared_set.measure, seconds=15),
    "growth": Workload("memory and reads of a node with gigabytes of data", growth.measure, keys=6_500_000, is_published=False),
}
