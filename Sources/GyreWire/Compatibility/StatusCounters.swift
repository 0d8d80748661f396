import GyreBase
import GyreMessages

/// Converts between a status and the list of named numbers that the previous release sends in its place.
extension NodeStatus {
    private typealias Entry<Value> = (name: String, path: WritableKeyPath<NodeStatus, Value>)

    /// The numbers that are always sent.
    private static var figures: [Entry<UInt64>] {
        [
            ("storage_tombstones", \.disk.tombstones), ("tombstones_wait_for", \.disk.collectorsMissing),
            ("storage_filter_checks", \.disk.filterChecks), ("storage_filter_negatives", \.disk.filterNegatives),
            ("quorum_nodes", \.quorums.nodesNeeded.number), ("smallest_writes", \.quorums.smallestWrites.number),
            ("strict_redis", \.strictness.isRedisStrict.number),
            ("strict_databases_in_force", \.strictness.inForce.databases),
            ("strict_buckets_in_force", \.strictness.inForce.buckets),
            ("strict_databases_waiting", \.strictness.waiting.databases),
            ("strict_buckets_waiting", \.strictness.waiting.buckets),
            ("databases_weakened_by_properties", \.strictness.weakenedByProperties),
            ("slow_peers", \.peers.slowCount.number), ("transactions_open", \.transactions.open.number),
            ("ring_changing", \.transfers.isRingChanging.number), ("transfer_bytes", \.transfers.bytesFetched),
            ("transfer_keys", \.transfers.keysFetched), ("transfer_milliseconds", \.transfers.elapsedMilliseconds),
            ("transfer_partitions_foreign", \.transfers.partitionsForeign),
            ("transfer_partitions_gained", \.transfers.partitionsGained),
            ("transfer_partitions_missing", \.transfers.partitionsMissing),
            ("pace_keys_alone", \.transfers.pace.keysAlone), ("pace_keys_shared", \.transfers.pace.keysShared),
            ("pace_bytes", \.transfers.pace.bytes), ("pace_handover_steps", \.transfers.pace.handoverSteps),
            ("pace_page_keys", \.transfers.pace.pageKeys), ("connections", \.process.connections.number),
            ("sheds_clients", \.process.shedsClients.number),
        ]
    }

    /// The numbers that are sent unless they are 0.
    private static var signs: [Entry<UInt64>] {
        [
            ("disk_figures_missing", \.disk.hasFigures.negation.number),
            ("store_damaged", \.damage.hasDamagedFile.number), ("unsaved_file", \.damage.hasUnsavedFile.number),
            ("store_verifying", \.damage.isVerifying.number), ("gap_leaves", \.damage.gapLeaves),
            ("corrupt_keys", \.damage.corruptKeys), ("healing_blocked", \.damage.isHealingBlocked.number),
            ("store_outdated", \.damage.isOutdated.number), ("rebuilding_disk", \.damage.isRebuilding.number),
            ("catching_up", \.damage.isCatchingUp.number), ("store_unusable", \.damage.isUnusable.number),
            ("partitions_without_majority", \.quorums.partitionsWithoutMajority.number),
            ("transfer_recent_bytes_per_second", \.transfers.bytesPerSecond),
            ("collections_near_limit", \.collections.nearLimit.number),
            ("links_failed", \.process.hasLinkFaults.number), ("has_region", \.process.hasRegion.number),
            ("backups_recorded", \.process.hasBackups.number),
            ("waits_for_founders", \.process.waitsForFounders.number), ("stopping", \.process.isStopping.number),
            ("identity_in_use_elsewhere", \.process.isIdentityInUse.number),
            ("default_user_ignored", \.security.ignoresDefaultUser.number),
            ("scripts_without_seccomp", \.security.lacksSeccomp.number),
        ]
    }

    private static var optionals: [Entry<UInt64?>] {
        [
            ("transfer_seconds_left", \.transfers.secondsLeft), ("transfer_bytes_lacking", \.transfers.bytesLacking),
            ("rebuild_comparisons_left", \.transfers.rebuildComparisons),
        ]
    }

    private static var settings: [Entry<Int?>] {
        [
            ("setting_replicas", \.quorums.replicasSetting), ("setting_reads", \.quorums.readsSetting),
            ("setting_writes", \.quorums.writesSetting),
        ]
    }

    var counterList: [String: UInt64] {
        var list = self.counters
        for (name, path) in Self.figures { list[name] = self[keyPath: path] }
        for (name, path) in Self.signs where self[keyPath: path] > 0 { list[name] = self[keyPath: path] }
        for (name, path) in Self.optionals { list[name] = self[keyPath: path] }
        for (name, path) in Self.settings { list[name] = self[keyPath: path]?.number }
        if self.disk.tombstonesCollected > 0 { list["tombstones_collected"] = self.disk.tombstonesCollected }
        list["disk_free_bytes"] = self.disk.room?.freeBytes
        list["disk_size_bytes"] = self.disk.room?.sizeBytes
        list["cluster_clock_ms"] = self.clock.clusterTime.milliseconds
        list[self.clock.aheadMilliseconds < 0 ? "clock_behind_ms" : "clock_ahead_ms"] =
            self.clock.aheadMilliseconds.magnitude
        list["clock_dispute_ms"] = self.clock.disputeMilliseconds
        list["strict_wait_step"] = self.strictness.wait.map { UInt64($0.rawValue) }
        list["pace_per_node"] = 1
        list["takeover_obstacle"] = self.takeover?.obstacle.rawValue
        list["takeover_delay_milliseconds"] = self.takeover?.delayMilliseconds
        list["long_context_entries"] = self.longContext?.entries
        list["long_context_token"] = self.longContext?.token.rawValue
        list["present_since_milliseconds"] = self.process.presentSince?.milliseconds
        list["open_to_others"] = self.security.isOpenWithoutTLS.number + 2 * self.security.isOpenWithoutLogin.number
        list["certificate_expires_ms"] = self.security.certificate?.expires.milliseconds
        list["certificate_renewal_due_ms"] = self.security.certificate?.renewalDue.milliseconds
        list["certificate_authority_expires_ms"] = self.security.certificate?.authorityExpires?.milliseconds
        list["certificate_renewals_failed"] = self.security.certificate?.failedRenewals
        for state in self.collections.states { list[state.counterName] = 1 }
        if let id = self.clusterID { list["cluster_id_\(id)"] = 1 }
        for (node, span) in self.peers.deadMilliseconds { list["dead_milliseconds_\(node)"] = span }
        for (node, count) in self.peers.missedPartitions { list["missed_partitions_\(node)"] = count }
        for node in self.peers.unreachable { list["unreachable_\(node)"] = 1 }
        for node in self.peers.backlogged { list["backlog_for_\(node)"] = 1 }
        for wait in self.transactions.waits {
            list["transaction_waits_\(hexadecimal(wait.transaction))_\(wait.node)"] = wait.milliseconds
        }
        return list
    }

    mutating func read(counterList: [String: UInt64]) {
        var list = counterList
        func take(_ name: String) -> UInt64? { list.removeValue(forKey: name) }
        func time(_ name: String) -> WallTime? { take(name).flatMap { $0 > 0 ? WallTime(milliseconds: $0) : nil } }
        for (name, path) in Self.figures + Self.signs { if let value = take(name) { self[keyPath: path] = value } }
        for (name, path) in Self.optionals { self[keyPath: path] = take(name) }
        for (name, path) in Self.settings { self[keyPath: path] = take(name).map { Int(clamping: $0) } }
        self.disk.tombstonesCollected = counterList["tombstones_collected"] ?? 0
        if let free = take("disk_free_bytes"), let size = take("disk_size_bytes") {
            self.disk.room = DiskRoom(freeBytes: free, sizeBytes: size)
        }
        self.clock.clusterTime = WallTime(milliseconds: take("cluster_clock_ms") ?? 0)
        self.clock.aheadMilliseconds =
            Int64(clamping: take("clock_ahead_ms") ?? 0) - Int64(clamping: take("clock_behind_ms") ?? 0)
        self.clock.disputeMilliseconds = take("clock_dispute_ms").flatMap { $0 > 0 ? $0 : nil }
        self.strictness.wait = take("strict_wait_step").flatMap { StrictGuarantee(rawValue: UInt8(clamping: $0)) }
        if let obstacle = take("takeover_obstacle").flatMap(TakeoverObstacle.init) {
            let delay = take("takeover_delay_milliseconds") ?? 0
            self.takeover = TakeoverWait(obstacle: obstacle, delayMilliseconds: delay)
        }
        if let entries = take("long_context_entries"), let token = take("long_context_token") {
            self.longContext = LongContext(entries: entries, token: Token(rawValue: token))
        }
        self.process.presentSince = time("present_since_milliseconds")
        let openness = take("open_to_others") ?? 0
        self.security.isOpenWithoutTLS = openness & 1 != 0
        self.security.isOpenWithoutLogin = openness & 2 != 0
        if let expires = time("certificate_expires_ms") {
            self.security.certificate = Certificate(
                expires: expires, renewalDue: time("certificate_renewal_due_ms") ?? expires,
                authorityExpires: time("certificate_authority_expires_ms"),
                failedRenewals: take("certificate_renewals_failed") ?? 0)
        }
        self.collections.states = Set(LargeCollectionState.allCases.filter { take($0.counterName) ?? 0 > 0 })
        for name in ["pace_per_node", "clock_unconfirmed", "transfer_throttle"] { _ = take(name) }
        for (name, value) in list.sorted(by: { $0.key < $1.key }) where !self.read(name, withIDs: value) {
            self.counters[name] = value
        }
    }

    /// Reads a counter whose name ends with IDs. Returns false for any other.
    private mutating func read(_ name: String, withIDs value: UInt64) -> Bool {
        let id = name.suffix(16)
        guard let node = NodeID(hexadecimal: id) else { return false }
        switch name.dropLast(16) {
        case "cluster_id_": self.clusterID = ClusterID(hexadecimal: id)
        case "dead_milliseconds_": self.peers.deadMilliseconds[node] = value
        case "missed_partitions_": self.peers.missedPartitions[node] = value
        case "unreachable_": self.peers.unreachable.insert(node)
        case "backlog_for_": self.peers.backlogged.insert(node)
        case let start:
            guard start.dropLast(17) == "transaction_waits_", start.last == "_",
                let number = UInt64(start.dropLast().suffix(16), radix: 16)
            else { return false }
            self.transactions.waits.append(TransactionWait(transaction: number, node: node, milliseconds: value))
        }
        return true
    }
}

extension LargeCollectionState {
    fileprivate var counterName: String { "large_collections_\(self.rawValue)" }
}

extension Bool {
    fileprivate var number: UInt64 {
        get { self ? 1 : 0 }
        set { self = newValue > 0 }
    }

    fileprivate var negation: Bool {
        get { !self }
        set { self = !newValue }
    }
}

extension Int {
    fileprivate var number: UInt64 {
        get { UInt64(clamping: self) }
        set { self = Int(clamping: newValue) }
    }
}
