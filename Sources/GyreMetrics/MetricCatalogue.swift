/// Every metric that a node exports. `ExporterTests` generates the tables in `docs/reference/metrics.md` from this list.
package enum MetricCatalogue {
    /// Bounds of a histogram that is not in the catalogue, in seconds.
    static let defaultBounds: [Double] = [0.001, 0.01, 0.1, 1, 10]

    /// The upper bounds of the latency buckets, in seconds. They double from 64 µs to 16.8 s.
    package static let latencyBounds: [Double] = (6...24).map { Double(UInt64(1) << UInt64($0)) / 1e6 }
    /// Upper bounds of sizes, in bytes: powers of four, 16 B to 16 MiB.
    package static let sizeBounds: [Double] = stride(from: 4, through: 24, by: 2).map {
        Double(UInt64(1) << UInt64($0))
    }
    /// Upper bounds of counts: powers of two, 1 to 1,024.
    package static let countBounds: [Double] = (0...10).map { Double(UInt64(1) << UInt64($0)) }

    static let seriesRefused = MetricFamily(
        "gyre_metrics_series_refused_total", .counter, unit: "series",
        "Time series that were not recorded because the limit on the number of series was reached.")

    /// All families by topic, under the headings that they have in the manual.
    static let topics: [(title: String, families: [MetricFamily])] = [
        ("Requests", requests),
        ("Storage", storage),
        ("Peers and ring", peers),
        ("Node health", health),
        ("Hints, lag and anti-entropy", healing),
        ("Regions", regions),
        ("Backups", backups),
        ("Connections", connections),
        ("Process", process),
        ("The HTTP listener", http),
    ]

    package static let families: [MetricFamily] = topics.flatMap(\.families)

    /// A counter without labels.
    private static func counter(_ name: String, _ unit: String, _ help: String) -> MetricFamily {
        MetricFamily("gyre_\(name)_total", .counter, unit: unit, help)
    }

    private static func gauge(_ name: String, _ unit: String, by label: String? = nil, _ help: String) -> MetricFamily {
        MetricFamily("gyre_\(name)", .gauge, unit: unit, labels: label.map { [$0] } ?? [], help)
    }

    private static let requests: [MetricFamily] = [
        MetricFamily(
            "gyre_requests_total", .counter, unit: "requests", labels: ["operation", "outcome"],
            "Client requests answered, by operation and outcome."),
        MetricFamily(
            "gyre_request_duration_seconds", .histogram, unit: "seconds", labels: ["operation", "outcome"],
            bounds: latencyBounds,
            "Time from receiving the last byte of a request until its reply is queued for sending."),
        MetricFamily(
            "gyre_object_bytes", .histogram, unit: "bytes", labels: ["operation"], bounds: sizeBounds,
            "Size of the values written by puts and of the records returned by gets."),
        MetricFamily(
            "gyre_siblings", .histogram, unit: "siblings", bounds: countBounds,
            "Number of values that a get found for one key. More than one value results from concurrent puts."),
        counter("writes_stored", "writes", "Puts and deletes coordinated by this node that were stored on W nodes."),
        counter(
            "writes_unknown", "writes",
            "Writes that fewer than W nodes acknowledged. These writes may still take effect."),
        counter(
            "held_by_few", "requests",
            "Requests that locked a key without a majority of its owners because the other owners were down."),
        counter(
            "transactions_committed", "transactions",
            "Transactions coordinated by this node that were committed atomically."),
        counter(
            "transactions_recovered", "transactions",
            "Transactions that were committed or aborted by recovery instead of by their coordinator."),
        counter(
            "transactions_not_atomic", "transactions",
            "Transactions that ran one key at a time because a node was down."),
        counter(
            "transactions_bypassed", "transactions",
            "Open transactions whose locks were ignored because too many nodes were down to resolve them."),
        gauge(
            "transactions_open", "transactions",
            "Transactions that are prepared on this node but not yet committed or aborted."),
        counter(
            "strict_locked_sets", "batches",
            "Batches of SETs of one strict key that took the lock, because they could not be written directly."),
        counter(
            "strict_locked_reads", "reads",
            "Reads of strict keys that took the lock, because of differing or changing owners, or an expiry."),
        counter(
            "strict_confirmations", "records",
            "Records of strict keys that were stored again, because the owners differed or a write may have failed."),
        counter(
            "strict_verifications", "records",
            "Hints and repairs of strict keys that were checked with the other owners before they were stored."),
        counter("reads_answered", "reads", "Gets coordinated by this node that reached R replicas."),
        counter("unavailable", "requests", "Requests refused because too few replicas were reachable."),
        counter(
            "disk_full_refusals", "writes",
            "Writes refused because disks are full, including writes replicated from other nodes."),
        counter("timeouts", "requests", "Requests that timed out."),
        counter("overloaded", "requests", "Requests refused because this node reached a resource limit."),
        counter("forwards", "requests", "Requests forwarded to an owner of the key."),
        counter(
            "deduplicated", "requests",
            "Retried writes that were recognized as duplicates and answered with the cached reply."),
        counter("hedges", "reads", "Hedged reads: extra read requests sent because a replica was slow."),
        counter("read_repairs", "records", "Records sent to stale replicas by read repair."),
        counter("stand_ins", "nodes", "Times that a fallback node was used because an owner failed during a write."),
    ]

    private static let storage: [MetricFamily] = [
        MetricFamily(
            "gyre_storage_commit_seconds", .histogram, unit: "seconds", bounds: latencyBounds,
            "Duration of a group commit, including its fsync."),
        MetricFamily(
            "gyre_storage_commit_writes", .histogram, unit: "writes", bounds: countBounds,
            "Number of writes in a group commit."),
        counter(
            "storage_stalls", "commits",
            "Group commits that took 100 ms or longer because LevelDB or the disk was slow."),
        counter("storage_batches", "batches", "Batches of requests submitted to the storage threads."),
        counter("storage_requests", "requests", "Requests submitted to the storage threads."),
        counter("corrupt_records", "records", "Corrupt records found on this node's disk."),
        counter("healed", "records", "Corrupt records restored from other replicas."),
        counter("versions_collected", "keys", "Keys whose expired values were removed."),
        gauge("tombstones", "keys", "Deleted or expired keys for which this node still stores a tombstone."),
        gauge(
            "tombstones_wait_for", "members",
            "Members that block tombstone garbage collection because they are down."),
        counter("tombstones_collected", "keys", "Tombstones removed from this node by garbage collection."),
        counter("objects_scanned", "keys", "Keys read by storage scans."),
        counter("record_cache_hits", "reads", "Reads served from the record cache."),
        counter("record_cache_misses", "reads", "Reads that missed the record cache and went to LevelDB."),
        counter("bloom_checks", "lookups", "Bloom filter lookups."),
        counter(
            "bloom_negatives", "lookups", "Bloom filter lookups that ruled out the key. Each one saves a block read."),
        counter(
            "bloom_false_positives", "lookups",
            "Estimated number of Bloom filter lookups that matched a key that does not exist."),
        gauge("leveldb_level_files", "files", by: "level", "Number of SSTable files in each LevelDB level."),
        gauge("leveldb_level_bytes", "bytes", by: "level", "Size of each LevelDB level, rounded to whole MiB."),
        gauge(
            "leveldb_compaction_seconds", "seconds", by: "level",
            "Time spent on compactions into each level since the node started."),
        gauge(
            "leveldb_compaction_read_bytes", "bytes", by: "level",
            "Bytes read by compactions into each level, rounded to whole MiB."),
        gauge(
            "leveldb_compaction_written_bytes", "bytes", by: "level",
            "Bytes written by compactions into each level, rounded to whole MiB."),
        gauge("keys", "keys", "Keys stored on this node, not counting tombstones."),
        gauge("disk_bytes", "bytes", "Total size of this node's database files."),
        gauge(
            "bucket_keys", "keys", by: "bucket",
            "Keys stored on this node in each of its 100 largest buckets. "
                + "All other buckets are summed under an empty bucket label."),
        gauge(
            "bucket_bytes", "bytes", by: "bucket",
            "Size of the key names and records stored on this node, for the same buckets as `gyre_bucket_keys`."),
        gauge(
            "partitions_uncounted", "partitions",
            "Partitions whose keys this node has not counted yet. The per-bucket metrics are absent until this is 0."),
        gauge(
            "collections_near_limit", "collections",
            "Collections that have reached 80% of their size limit. "
                + "Each collection is counted by only one of its owners."),
    ]

    private static let peers: [MetricFamily] = [
        MetricFamily(
            "gyre_peer_messages_total", .counter, unit: "messages", labels: ["kind", "direction"],
            "Messages between nodes, by kind (gossip, data, exchange, other) and direction (in, out)."),
        counter(
            "peer_messages_dropped", "messages",
            "Messages to peers that were dropped because there was no connection or its send queue was full."),
        counter("malformed_messages", "messages", "Malformed messages received from peers."),
        counter("replica_writes", "writes", "Writes from other coordinators that this node stored durably."),
        counter("replica_reads", "reads", "Reads from other coordinators that this node answered."),
        counter("dials_failed", "attempts", "Failed attempts to connect to peers."),
        gauge(
            "members", "nodes", by: "state",
            "Cluster members by state (joining, normal, leaving, down, removed), as seen by this node."),
        gauge("stopping", "nodes", "1 while 'gyre can-stop --wait' runs for this node, otherwise 0."),
        gauge("ring_epoch", "changes", "Number of ring changes that this node has seen."),
    ]

    private static let health: [MetricFamily] = [
        gauge(
            "health_fault", "0 or 1", by: "fault",
            "1 for the fault for which this node is degraded, and 0 for all other faults."),
        gauge("sheds_clients", "0 or 1", "1 while this node is degraded and directs its clients to other nodes."),
        gauge("slow_peers", "nodes", "Peers that this node currently asks last because they are slow."),
        counter("slow_peers_found", "nodes", "Times that this node found a peer to be slow."),
        counter(
            "forward_hedges", "reads",
            "Forwarded reads that were also sent to a second owner because the first was slow."),
    ]

    private static let healing: [MetricFamily] = [
        gauge(
            "hints_pending", "hints", by: "target",
            "Hints stored on this node that are waiting for delivery to the target node."),
        gauge("hint_bytes", "bytes", by: "target", "Size of the hints stored on this node for the target node."),
        gauge(
            "replication_lag_seconds", "seconds", by: "target",
            "Age of the oldest write that this node has yet to deliver to the target node."),
        counter("hints_kept", "hints", "Hints stored durably on this node."),
        counter(
            "hints_delivered", "hints", "Hints that the target node stored on its disk and that this node then deleted."
        ),
        counter("hints_refused", "hints", "Hints refused because the size limit for hints was reached."),
        counter(
            "exchanges_done", "exchanges",
            "Completed anti-entropy exchanges started by this node. An exchange compares two replicas of a partition."),
        counter(
            "exchanges_in_sync", "exchanges",
            "Completed anti-entropy exchanges started by this node that found no differences."),
        counter("exchanges_failed", "exchanges", "Failed anti-entropy exchanges started by this node."),
        counter("exchange_bytes", "bytes", "Bytes sent and received in anti-entropy exchanges started by this node."),
        counter("keys_repaired", "keys", "Keys repaired by anti-entropy exchanges started by this node."),
        counter(
            "objects_removed", "keys",
            "Keys that this node deleted after a ring change had moved them to their new owners."),
        counter("leaves_corrected", "leaves", "Merkle tree leaves that were found to be incorrect and were rebuilt."),
        counter("checkpoints_refused", "trees", "Saved Merkle trees that could not be read."),
    ]

    private static let regions: [MetricFamily] = [
        gauge(
            "region_lag_seconds", "seconds", by: "region",
            "Age of the oldest change in this region that the remote region has not acknowledged."),
        gauge(
            "region_waiting_bytes", "bytes", by: "region",
            "Size of the change log entries in this region that are waiting for the remote region."),
        gauge(
            "region_connected", "0 or 1", by: "region",
            "1 if every node in this region is connected to every node in the remote region, otherwise 0."),
        gauge(
            "region_incoming_lag_seconds", "seconds", by: "region",
            "Greatest possible age of a change in the remote region that has not arrived here, or -1 if unknown."),
        gauge(
            "region_filling", "0 or 1", by: "region",
            "1 until the first fill from the remote region has finished, otherwise 0."),
        MetricFamily(
            "gyre_region_sent_bytes_total", .counter, unit: "bytes", labels: ["region"],
            "Bytes of records that this node has sent to the remote region."),
    ]

    private static let backups: [MetricFamily] = [
        gauge(
            "backup_last_success_timestamp_seconds", "seconds", by: "destination",
            "End of the last consistent backup as a Unix timestamp, or 0 if none. S3 adds the label `endpoint`."),
        gauge(
            "backup_last_failure_timestamp_seconds", "seconds", by: "destination",
            "Time of the last failed or interrupted backup as a Unix timestamp, or 0 if none has failed."),
        gauge(
            "backup_max_age_seconds", "seconds", by: "destination",
            "Age at which the last successful backup becomes overdue, set with `--max-age`, or 0 if there is no limit."),
        gauge(
            "backup_monitored_since_timestamp_seconds", "seconds", by: "destination",
            "Time at which `--max-age` was first set as a Unix timestamp, or 0 if there is no limit."),
    ]

    private static let connections: [MetricFamily] = [
        gauge("connections", "connections", "Open client and peer connections."),
        counter("connections_accepted", "connections", "Connections accepted."),
        counter("connections_refused", "connections", "Connections refused because the connection limit was reached."),
        counter("slow_readers", "connections", "Connections closed because the client did not read its replies."),
        counter("handshakes_refused", "connections", "Handshakes that were refused or timed out."),
        counter(
            "denied", "requests",
            "Requests that failed a permission check, including those allowed to proceed under `gyre auth audit`."),
        counter("logins_failed", "attempts", "Authentication attempts with a wrong user name or password."),
        gauge(
            "certificate_expiry_timestamp_seconds", "seconds",
            "Expiry time of this node's certificate, as a Unix timestamp."),
        gauge(
            "certificate_renewal_due_timestamp_seconds", "seconds",
            "Time at which this node's certificate or one of its CAs is due for renewal, as a Unix timestamp."),
        gauge(
            "certificate_renewals_failed", "attempts",
            "Failed attempts to load renewed certificate files since the last successful load."),
        counter("audit_dropped", "events", "Events that were not written to the audit log because its queue was full."),
        counter(
            "frames_rejected", "frames",
            "Protocol frames that could not be parsed. Each one caused its connection to be closed."),
        counter("frames_unsendable", "frames", "Replies and messages that were too large to send."),
        counter("received_bytes", "bytes", "Bytes received from native clients, Redis clients and peers."),
        counter("sent_bytes", "bytes", "Bytes sent to native clients, Redis clients and peers."),
        gauge("request_bytes", "bytes", "Size of the requests in flight."),
        gauge(
            "client_memory_bytes", "bytes",
            "Memory used for client requests, unread replies and messages waiting to be sent to peers."),
        gauge("client_memory_limit_bytes", "bytes", "Limit on `gyre_client_memory_bytes`, set with `--memory`."),
    ]

    private static let process: [MetricFamily] = [
        gauge(
            "event_loop_delay_seconds", "seconds",
            "Longest time that a due timer waited for the node's event loop during the last second."),
        gauge("memory_resident_bytes", "bytes", "Resident memory of the process."),
        gauge(
            "disk_free_bytes", "bytes", "Free space available to the node on the disk that holds its data directory."),
        gauge(
            "catching_up", "nodes",
            "1 while other nodes have yet to deliver writes that this node has missed, otherwise 0."),
        gauge(
            "store_damaged", "nodes",
            "1 while the node's store is damaged or lacks records that it has yet to fetch from other replicas, otherwise 0."
        ),
        gauge(
            "damaged_directories", "directories",
            "Directories named damaged-N in the data directory, which keep what automatic repairs have replaced."),
        gauge("disk_size_bytes", "bytes", "Total size of the disk that holds the data directory."),
        gauge("start_time_seconds", "seconds", "Start time of the process, as a Unix timestamp."),
        counter("spans_written", "spans", "Tracing spans written to the trace file."),
        counter(
            "spans_dropped", "spans",
            "Tracing spans dropped because the queue was full or the trace file could not be written."),
        MetricFamily(
            "gyre_build_info", .gauge, unit: "", labels: ["version", "format"],
            "Always 1. The labels give the Gyre version and the newest data format that it can read."),
    ]

    private static let http: [MetricFamily] = [
        MetricFamily(
            "gyre_http_responses_total", .counter, unit: "responses", labels: ["class"],
            "HTTP responses by status class (2xx, 3xx, 4xx, 5xx)."),
        gauge("http_connections", "connections", "Open HTTP connections."),
        seriesRefused,
    ]
}
