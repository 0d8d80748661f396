import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Following the local change log, and sending the present record of each name to one owner in another region.
extension Node {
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

    /// Called at the end of a step that has set `hasWork`.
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

    /// The log lacks names that the region may lack too: it goes on from the end, and comparisons find the rest.
    mutating func skipLog(for remote: RemoteRegion) {
        remote.comparison.since = [remote.oldest, remote.note.oldest].compactMap(\.self).min()
        remote.note.epoch = self.changeLog.extent.epoch
        remote.outbox.skip(to: self.changeLog.extent.end)
        self.noteLoss()
    }

    // MARK: - Reading

    private mutating func begin(_ shipment: Shipment, for remote: RemoteRegion) {
        let token = shipment.name.token
        guard remote.route(token, rank: 0) != nil else { return self.postpone(shipment, for: remote, by: .seconds(1)) }
        guard let holder = shipment.holder else {
            if !shipment.isMarkReported { shipment.after = remote.outbox.journalMark(of: token) }
            return self.read(shipment, for: remote)
        }
        guard self.handoff.index(of: holder) == nil else {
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
        case .record(let record): self.ship(record, shipment, to: remote)
        // A round has dropped it in all regions, or its new owners have it and compare.
        case .absent: remote.outbox.finish(shipment)
        case .corrupt:
            if shipment.ticket.page != nil { self.noteLoss() }
            remote.outbox.finish(shipment)
        case .digest, .overloaded: self.retry(shipment, for: remote)
        }
    }

    private mutating func ship(_ record: ByteBuffer, _ shipment: Shipment, to remote: RemoteRegion) {
        let token = shipment.name.token
        let bytes = record.readableBytes
        remote.outbox.noteRecord(bytes: bytes)
        guard let connection = remote.route(token, rank: shipment.failures) else {
            return self.retry(shipment, for: remote)
        }
        let journal = Siblings(journal: record)?.versions.first
        let delay = remote.outbox.pacingDelay(of: token, at: self.now.instant)
        if let journal, let mark = journal.journal, let after = shipment.after, journal.bytesMissing > 0 {
            let isLarge = mark.length >= self.options.regions.pacedBytes
            // Of a large one the head alone is sent first: its answer says how far the other region is.
            if journal.entries(after: after) == nil, shipment.isMarkReported || !isLarge {
                // Meanwhile another node may bring it, and then a tail does.
                if isLarge, let delay {
                    return self.postpone(shipment, for: remote, by: min(delay, .milliseconds(250)), isPaced: true)
                }
                shipment.after = nil
                remote.outbox.expectRecord(bytes: mark.length)
                if isLarge { self.pace(token, to: remote, bytes: mark.length) }
                return self.read(shipment, for: remote)
            }
        } else if bytes >= self.options.regions.pacedBytes, shipment.after != nil,
            (try? Siblings.peek(record))?.hasJournal ?? false
        {
            if let delay { return self.postpone(shipment, for: remote, by: delay, isPaced: true) }
            self.pace(token, to: remote, bytes: bytes)
        }
        if let mark = journal?.journal { remote.outbox.noteSent(mark, of: token) }
        remote.outbox.send(NamedRecord(name: shipment.name, record: record), for: shipment, in: &connection.batch)
        if connection.batch.isFull { self.sendBatch(over: connection, to: remote) }
    }

    /// Each of the N owners may have the key in its log, and together they keep to a MiB a second.
    private func pace(_ token: Token, to remote: RemoteRegion, bytes: Int) {
        let span = TimeSpan.microseconds(Int64(bytes * self.ring.ownersPerPartition))
        remote.outbox.pace(token, until: self.now.instant.advanced(by: span))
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
        self.say(.region(.records(tag: tag, records)), over: connection)
        remote.figures.sentBytes += UInt64(connection.batch.bytes)
        connection.sent[tag] = connection.batch
        connection.batch = Batch()
    }

    mutating func onAcknowledged(
        _ tag: UInt64, but rest: [Unmerged], over connection: RemoteConnection, by remote: RemoteRegion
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
            if let mark = failure.behind, !shipment.isMarkReported {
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

    /// The next attempt goes to another owner.
    private func retry(_ shipment: Shipment, for remote: RemoteRegion) {
        shipment.failures += 1
        self.postpone(shipment, for: remote, by: .milliseconds(10 << min(shipment.failures, 9)))
    }

    private func postpone(_ shipment: Shipment, for remote: RemoteRegion, by span: TimeSpan, isPaced: Bool = false) {
        remote.outbox.postpone(shipment, until: self.now.instant.advanced(by: span), isPaced: isPaced)
    }
}
