import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Follows the local change log, and sends the current record of each logged key to one owner in each other region.
extension Node {
    /// After this many attempts (about 0.3 s), a journal whose entries depend on writes that the receiver lacks is sent
    /// whole.
    private static let gapAttemptsMax = 4
    /// After this many failed attempts (about 5 s), the receiver is told to skip the replay, which may lack its lock.
    private static let replayAttemptsMax = 8
    /// After this many failed attempts (about 20 s), a record is left to a comparison.
    private static let attemptsMax = 12
    /// Replaces `attemptsMax` while `Outbox.isCrowded` is true. Each attempt goes to a different owner.
    private static let crowdedAttemptsMax = 3
    /// A collection counts as idle if nothing was added to it for this long.
    private static let idleMilliseconds: UInt64 = 10_000

    mutating func continueOutbox(of remote: RemoteRegion) {
        let now = self.now.instant
        remote.outbox.tick(at: now)
        while let fetch = self.regions.fetches.first, now >= fetch.deadline {
            self.onShipmentFetched(fetch.tag, .overloaded)
        }
        self.sendBatches(to: remote)
        if remote.outbox.pollsLog(self.changeLog, at: now) { self.readPage(for: remote) }
        self.regions.hasWork = true
    }

    /// Reads and sends the records that are ready. Called at the end of a step that has set `hasWork`.
    mutating func workForRegions() {
        self.regions.hasWork = false
        for remote in self.regions.remotes where !remote.connections.isEmpty {
            while let shipment = remote.outbox.takeReady() { self.begin(shipment, for: remote) }
            if !remote.outbox.hasPendingReads { self.sendBatches(to: remote) }
            if remote.outbox.backlogTime != nil { self.readPage(for: remote) }
        }
        self.mergeArrivals()
    }

    // MARK: - The log

    private mutating func readPage(for remote: RemoteRegion) {
        guard self.changeLog.isOn, remote.note.epoch == self.changeLog.extent.epoch, !self.draining,
            let position = remote.outbox.beginPage(logUpdates: self.changeLog.updates)
        else { return }
        self.askLog(.read(from: position, bytes: 16 << 10), .page(remote, epoch: remote.note.epoch))
    }

    mutating func onPage(_ page: LogPage, of epoch: UInt64, for remote: RemoteRegion) {
        remote.outbox.endPage()
        guard epoch == remote.note.epoch else { return }
        guard let next = page.next else {
            self.event(
                .region(
                    remote.record.region, "needs changes that are no longer in the change log; comparing all partitions"
                ))
            return self.skipLog(for: remote)
        }
        remote.outbox.add(page, next: next)
        self.regions.hasWork = true
    }

    /// Skips to the end of the log, because it lacks changes that the region may need. Comparisons find those changes.
    mutating func skipLog(for remote: RemoteRegion) {
        remote.comparison.since = [remote.oldest, remote.note.oldest].compactMap(\.self).min()
        remote.note.epoch = self.changeLog.extent.epoch
        remote.outbox.skip(to: self.changeLog.extent.end)
        self.noteLoss()
    }

    // MARK: - Reading

    private mutating func begin(_ shipment: Shipment, for remote: RemoteRegion) {
        let token = shipment.name.token
        guard remote.route(token, rank: 0) != nil else {
            if remote.outbox.isCrowded { return self.leaveToComparison(shipment, for: remote) }
            return self.postpone(shipment, for: remote, by: .seconds(1))
        }
        guard let holder = shipment.holder else {
            if !shipment.isMarkReported { shipment.after = remote.outbox.journalMark(of: token) }
            return self.read(shipment, for: remote)
        }
        guard !self.handoff.hasHints(for: holder) else {
            return self.postpone(shipment, for: remote, by: .milliseconds(250))
        }
        guard self.ring.owners(of: self.ring.partition(of: token)).contains(holder) else {
            self.noteLoss()
            return remote.outbox.finish(shipment)
        }
        guard self.isReachable(holder) else { return self.postpone(shipment, for: remote, by: .seconds(1)) }
        let tag = self.regions.nextTag()
        let deadline = self.now.instant.advanced(by: .seconds(2))
        remote.outbox.beginRead()
        self.regions.fetches.append(ShipmentFetch(tag: tag, shipment: shipment, remote: remote, deadline: deadline))
        self.send(holder, .fetch(tag: tag, name: shipment.name, whole: true))
    }

    private mutating func read(_ shipment: Shipment, for remote: RemoteRegion) {
        remote.outbox.beginRead()
        let tag = self.diskTag(.region(.read(shipment, for: remote)))
        self.store(.read(tag, shipment.name, shipment.after.map { .tail(after: $0) } ?? .record))
    }

    mutating func onShipmentFetched(_ tag: UInt64, _ outcome: FetchOutcome) {
        guard let index = self.regions.fetches.firstIndex(where: { $0.tag == tag }) else { return }
        let fetch = self.regions.fetches.remove(at: index)
        self.onRead(fetch.shipment, for: fetch.remote, outcome)
    }

    mutating func onRead(_ shipment: Shipment, for remote: RemoteRegion, _ outcome: FetchOutcome) {
        remote.outbox.endRead()
        self.regions.hasWork = true
        switch outcome {
        case .record(let record):
            remote.outbox.noteRecord(bytes: record.readableBytes)
            if !self.beginCheck(of: record, shipment, for: remote) { self.ship(record, shipment, to: remote) }
        case .absent where self.isInGap(shipment.name.token):
            if shipment.ticket.page != nil { self.noteLoss() }
            remote.outbox.finish(shipment)
        // The record was garbage-collected in all regions, or has moved to new owners, whose comparisons will send it.
        case .absent: remote.outbox.finish(shipment)
        case .corrupt:
            if shipment.ticket.page != nil { self.noteLoss() }
            remote.outbox.finish(shipment)
        case .digest, .overloaded: self.retry(shipment, for: remote)
        }
    }

    mutating func ship(_ stored: ByteBuffer, _ shipment: Shipment, to remote: RemoteRegion) {
        let token = shipment.name.token
        guard let connection = remote.route(token, rank: shipment.failures) else {
            return self.retry(shipment, for: remote)
        }
        let journal = Siblings(journal: stored)?.versions.first
        shipment.isExact = shipment.failures >= Self.replayAttemptsMax || self.isIdleDifference(journal, shipment)
        guard let record = self.part(of: stored, journal, for: shipment, to: remote) else { return }
        if let mark = journal?.journal { remote.outbox.noteSent(mark, of: token) }
        remote.outbox.send(NamedRecord(name: shipment.name, record: record), for: shipment, in: &connection.batch)
        if connection.batch.isFull { self.sendBatch(over: connection, to: remote) }
    }

    /// Whether a comparison created this shipment, and the key is not a journal that grew recently. The receiver then
    /// merges the record without a replay, so that both regions store the same bytes again.
    private func isIdleDifference(_ journal: Version?, _ shipment: Shipment) -> Bool {
        guard shipment.ticket.page == nil else { return false }
        guard let added = journal?.lastAddition.milliseconds else { return true }
        let now = self.now.wall.milliseconds
        return max(added, now) - min(added, now) >= Self.idleMilliseconds
    }

    /// Returns the part of a stored record to send, or nil if the shipment has been postponed or is being read again.
    private mutating func part(
        of record: ByteBuffer, _ journal: Version?, for shipment: Shipment, to remote: RemoteRegion
    )
        -> ByteBuffer?
    {
        if let context = shipment.remoteContext.take() {
            switch journal?.entries(missingIn: context) {
            case .entries(let entries) where !shipment.isExact:
                return Siblings(journal: record)?.with(entries: entries).encoded ?? record
            case .earlierWrites where shipment.failures < Self.gapAttemptsMax:
                // The missing writes come from a third region, and are probably in flight.
                self.retry(shipment, for: remote)
                return nil
            case .everything
            where record.readableBytes >= self.options.regions.pacedBytes && !shipment.hasYielded
                && !self.isFirstOwner(of: shipment.name):
                // Wait for the first owner to send it. After a rewrite, several owners would send the same journal.
                shipment.hasYielded = true
                self.postpone(shipment, for: remote, by: WholeTransferPace.arrival, isPaced: true)
                return nil
            default: return self.maySendWhole(record.readableBytes, shipment, to: remote) ? record : nil
            }
        }
        guard let after = shipment.after else { return record }
        guard let journal, let mark = journal.journal, journal.bytesMissing > 0 else {
            let hasJournal = (try? Siblings.peek(record))?.hasJournal ?? false
            return !hasJournal || self.maySendWhole(record.readableBytes, shipment, to: remote) ? record : nil
        }
        if journal.entries(after: after) != nil { return record }
        // For a large journal, first send only the tail that was read. If the other region needs more, its answer says
        // from which mark.
        if mark.length >= self.options.regions.pacedBytes, !shipment.isMarkReported { return record }
        guard self.maySendWhole(mark.length, shipment, to: remote) else { return nil }
        shipment.after = nil
        remote.outbox.expectRecord(bytes: mark.length)
        self.read(shipment, for: remote)
        return nil
    }

    /// Whether a collection may be sent whole now. If not, the shipment is postponed. Another node may deliver the
    /// record meanwhile, and then a tail is enough.
    private func maySendWhole(_ bytes: Int, _ shipment: Shipment, to remote: RemoteRegion) -> Bool {
        guard bytes >= self.options.regions.pacedBytes else { return true }
        let now = self.now.instant
        if let delay = remote.outbox.wholeTransfers.delay(of: shipment.name.token, at: now) {
            self.postpone(shipment, for: remote, by: min(delay, .seconds(1)), isPaced: true)
            return false
        }
        remote.outbox.wholeTransfers.noteTransfer(
            of: shipment.name.token, bytes: bytes, senders: max(1, self.ring.members.count), at: now)
        return true
    }

    // MARK: - Sending

    private mutating func sendBatches(to remote: RemoteRegion) {
        for connection in remote.connections where !connection.batch.shipments.isEmpty {
            self.sendBatch(over: connection, to: remote)
        }
    }

    private mutating func sendBatch(over connection: RemoteConnection, to remote: RemoteRegion) {
        let tag = self.regions.nextTag()
        let records = connection.batch.takeRecords()
        self.say(.region(.changes(tag: tag, records, exact: connection.batch.exactPlaces)), over: connection)
        remote.figures.sentBytes += UInt64(connection.batch.bytes)
        connection.sent[tag] = connection.batch
        connection.batch = Batch()
    }

    mutating func onAcknowledged(
        _ tag: UInt64, but rest: [Unmerged], gaps: [JournalGap] = [], over connection: RemoteConnection,
        by remote: RemoteRegion
    ) {
        guard let batch = connection.sent.removeValue(forKey: tag) else { return }
        remote.outbox.complete(batch)
        self.regions.hasWork = true
        let unmerged = Dictionary(rest.map { ($0.place, $0) }) { first, _ in first }
        for (place, shipment) in batch.shipments.enumerated() {
            guard let failure = unmerged[UInt64(place)] else {
                remote.outbox.finish(shipment)
                continue
            }
            if !shipment.isMarkReported, let gap = gaps.first(where: { $0.place == failure.place }) {
                remote.outbox.resend(shipment, missingIn: gap.context)
            } else if let mark = failure.behind, !shipment.isMarkReported {
                remote.outbox.resend(shipment, after: mark)
            } else {
                self.retry(shipment, for: remote)
            }
        }
    }

    mutating func failShipments(over connection: RemoteConnection, to remote: RemoteRegion) {
        for batch in connection.sent.sorted(by: { $0.key < $1.key }).map(\.value) + [connection.batch] {
            remote.outbox.complete(batch)
            for shipment in batch.shipments { self.postpone(shipment, for: remote, by: .zero) }
        }
        connection.sent = [:]
        connection.batch = Batch()
        self.regions.hasWork = true
    }

    /// Schedules another attempt with a different owner, or leaves the shipment to a comparison after too many
    /// failures.
    mutating func retry(_ shipment: Shipment, for remote: RemoteRegion) {
        shipment.failures += 1
        let limit = remote.outbox.isCrowded ? min(Self.crowdedAttemptsMax, remote.connections.count) : Self.attemptsMax
        guard shipment.failures < limit else { return self.leaveToComparison(shipment, for: remote) }
        self.postpone(shipment, for: remote, by: .milliseconds(10 << min(shipment.failures, 9)))
    }

    private func postpone(_ shipment: Shipment, for remote: RemoteRegion, by span: TimeSpan, isPaced: Bool = false) {
        remote.outbox.postpone(shipment, until: self.now.instant.advanced(by: span), isPaced: isPaced)
    }
}
