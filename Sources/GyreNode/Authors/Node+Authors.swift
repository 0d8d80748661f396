import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Switches to a new author ID whenever the disk may have lost a dot of the current ID (docs/internals/causality.md).
///
/// The lease number (`DotSource.ceiling`) rises as the disk is written. After a restart, members *confirm* the disk by
/// comparing that number with the one that they remember, which reveals a disk that was restored from an old copy.
extension Node {
    /// How long a node waits for members to confirm its disk, counted from its first contact with one. It does not
    /// publish its lease number during this time.
    private static let confirmationTimeout = TimeSpan.seconds(1)

    /// A new dot under this node's author ID; nil when the lease is used up.
    mutating func issueDot() -> Dot? {
        if self.authors.isUndecided { self.decideAuthor(mayWait: false) }
        return self.dots.issue()
    }

    /// This node's part of the cutoff for a clear: the first unissued dot of the current author ID.
    mutating func unissuedDot() -> Dot {
        // A restored disk does not know the last dot of the ID that it has stored.
        if self.authors.isUndecided { self.decideAuthor(mayWait: false) }
        return Dot(node: self.dots.author, counter: self.dots.unissued)
    }

    /// Like `unissuedDot`, but includes each known earlier ID, because the previous release makes no survey.
    mutating func unissuedDots() -> VersionVector {
        var dots = [self.unissuedDot()]
        guard 3 * self.membership.members.count <= VersionVector.actorsMax else { return VersionVector(dots) }
        // A restored disk does not know the last dot of an earlier ID. Once the new ID is synced, an earlier ID issues
        // no more dots, so the cutoff can cover all its counters. Only a suspended ID may continue.
        let end = self.authors.unsyncedCount == 0 ? UInt64.max : self.dots.unissued
        for author in [self.me, self.authors.previous ?? self.me]
        where author != self.dots.author && author != self.authors.suspended?.author {
            dots.append(Dot(node: author, counter: end))
        }
        if let suspended = self.authors.suspended { dots.append(Dot(node: suspended.author, counter: suspended.floor)) }
        return VersionVector(dots)
    }

    // MARK: - Startup

    /// Begins asking the members whether the disk is an old copy. An author ID that was never used is kept in any case.
    mutating func recoverAuthor(_ recovered: RecoveredState) {
        self.authors.leases = StoredLeases(recovered, leaseBlock: self.options.leaseBlock)
        guard recovered.counterFloor > 1 else { return }
        self.authors.isUndecided = !recovered.isAuthorUnused
        self.authors.mustPublish = true
        let published = self.authors.leases.published ?? recovered.counterFloor
        self.authors.leases.published = published
        self.authors.confirmableLease = published
        self.authors.wasLinked = self.isLinked
        self.membership.withholdLease(published: published)
    }

    /// Replaces the author ID on disk before the first lease.
    ///
    /// That lease can raise a restored disk's lease number above the one that other members remember. If the node then
    /// stopped while still undecided, they would wrongly confirm the disk at its next start.
    mutating func storeStandbyAuthor() {
        let hasWitnesses = self.authors.mustPublish && !self.diskWitnesses().isEmpty
        // This write also marks the members' numbers as no longer final.
        if hasWitnesses || !self.authors.leases.final.isEmpty { self.storeLeases(as: .note) }
        guard hasWitnesses else { return }
        if self.authors.isUndecided { self.authors.standby = self.storeNewAuthor() }
    }

    /// Decides whether to keep the author ID once that is due, and publishes the result when it is on disk.
    mutating func continueAuthor() {
        if self.authors.suspended != nil { self.resumeAuthorIfConfirmed() }
        guard self.authors.mustPublish, self.membership.hasMet else { return }
        if self.authors.isUndecided {
            let now = self.now.instant
            self.authors.decideAt = min(self.authors.decideAt, now.advanced(by: Self.confirmationTimeout))
            self.decideAuthor(mayWait: now < self.authors.decideAt && !self.draining)
        }
        guard !self.authors.isUndecided else { return }
        if self.authors.leases.published.take() != nil {
            self.authors.unsyncedCount += 1
            self.storeLeases(as: .author)
        }
        guard self.authors.unsyncedCount == 0 else { return }
        self.authors.mustPublish = false
        let author = self.dots.author
        self.withMembership { membership, _, out in
            membership.publish(author: author, into: &out)
            membership.publishLease(into: &out)
        }
    }

    private mutating func decideAuthor(mayWait: Bool) {
        // A single-node cluster keeps its ID but stays undecided, because its disk may be a copy from before other
        // members joined.
        guard self.authors.standby != nil || self.membership.hasMet || self.peers.reachable.count > 1,
            let confirmation = self.membership.confirmation
        else { return }
        guard !confirmation.isDenied, confirmation.confirmers.isSuperset(of: self.diskWitnesses()) else {
            guard confirmation.isDenied || !mayWait else { return self.startup.review() }
            self.authors.confirmers.formUnion(confirmation.confirmers)
            self.suspendAuthor()
            return self.renewAuthor()
        }
        self.startup.review()
        self.authors.isUndecided = false
        // Nothing waits for this write. If a crash loses it, the node continues with the unused standby ID.
        if self.authors.standby.take() != nil { self.store(author: self.dots.author, as: .note) }
    }

    /// The members that must confirm the disk: those that share a partition with this node. If there are none, as with
    /// N = 1, all other members must.
    private func diskWitnesses() -> [NodeID] {
        let me = self.me
        let others = self.membership.members.filter { $0.node != me && $0.state != .removed }.map(\.node)
        var sharers: Set<NodeID> = []
        for index in 0..<self.options.partitionCount {
            let partition = PartitionID(index: index)
            let owners = self.ring.owners(of: partition) + (self.otherRing?.owners(of: partition) ?? [])
            if owners.contains(me) { sharers.formUnion(owners) }
        }
        let witnesses = others.filter { sharers.contains($0) }
        return witnesses.isEmpty ? others : witnesses
    }

    // MARK: - Heals

    /// Renews the author ID before a corrupt record is replaced, unless the record cannot have contained a dot with
    /// that ID.
    ///
    /// Such a dot may now exist only in a hint, and the context of a later write would wrongly cover it.
    mutating func renewAuthor(before heal: HealOperation) {
        self.authors.suspended = nil
        // A put in flight may have written a dot only if it began before the corruption was found. The disk refuses
        // later ones.
        let mayHaveDot =
            self.authors.written.mayContain(heal.name.token)
            || self.puts.contains { $0.stored == nil && $0.started <= heal.started && $0.name == heal.name }
        guard mayHaveDot else { return }
        self.renewAuthor()
        self.authors.written.reset()
    }

    /// Adds the key of a transaction's prepared record to `authors.written` if the record may contain a dot of this
    /// node.
    mutating func noteAuthor(ofPrepared one: NamedRecord) {
        guard self.authors.written.isRecording else { return }
        // A record that cannot be decoded counts as written.
        let context = try? Siblings.context(of: one.record)
        if context?.counter(of: self.dots.author) != 0 { self.authors.written.insert(one.name.token) }
    }

    // MARK: - The disk

    /// Switches to a new author ID. The disk writes in order, so the ID is synced no later than the first record that
    /// uses it.
    private mutating func renewAuthor() { self.adoptAuthor(self.authors.standby.take() ?? self.storeNewAuthor()) }

    mutating func adoptAuthor(_ author: NodeID) {
        self.authors.previous = self.dots.author
        self.dots.author = author
        self.authors.isUndecided = false
        self.authors.mustPublish = true
    }

    private mutating func storeNewAuthor() -> NodeID { self.storeAuthor(self.authors.draw(for: self.me)) }

    /// Stores the author ID with which the next incarnation starts, and returns it.
    mutating func storeAuthor(_ author: NodeID) -> NodeID {
        self.authors.unsyncedCount += 1
        self.store(author: author, as: .author)
        return author
    }

    private mutating func store(author: NodeID, as work: DiskWork) {
        let tag = self.diskTag(work)
        self.store(.keep(tag, document: .author, ByteBuffer(integer: author.rawValue)))
    }

    mutating func onAuthorStored() {
        self.authors.unsyncedCount -= 1
        self.continueAuthor()
    }
}

extension MemberRecord {
    /// Returns this record with the node's settings, and with the lease number and the author ID that were recovered from the disk.
    func describing(_ recovered: RecoveredState, _ options: NodeOptions, hasClusterID: Bool) -> MemberRecord {
        var record = self.publishingWrites(of: options.quorum)
        record.hasClusterID = hasClusterID
        record.holdsFormat = options.holdsFormat
        record.isConverting = recovered.hints.contains { $0.target == .newOwners }
        record.note(leased: recovered.counterFloor)
        record.note(author: recovered.author ?? self.node)
        return record
    }
}
