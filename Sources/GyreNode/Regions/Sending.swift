import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Following the own change log, and sending the present record of each name to one owner in another region.
extension Node {
    mutating func continueOutbox(of far: FarRegion) {
        let now = self.now.instant
        far.outbox.allowance = Outbox.readyMax
        far.outbox.pages.removeAll { $0.open == 0 }
        if now >= far.outbox.lookAt {
            far.outbox.lookAt = now.advanced(by: .milliseconds(50))
            for shipment in far.outbox.postponed where now >= shipment.due {
                far.outbox.postponedFrom[shipment.name] = nil
                far.outbox.ready.append(shipment)
            }
            far.outbox.postponed.removeAll { now >= $0.due }
            far.outbox.pacedUntil = far.outbox.pacedUntil.filter { now < $0.value }
        }
        while let fetch = self.regions.fetches.first, now >= fetch.deadline {
            self.onShipmentFetched(fetch.tag, .overloaded)
        }
        self.sendBatches(to: far)
        let hasNews = far.outbox.updates != self.regions.log.updates || far.outbox.read < self.regions.log.extent.end
        if hasNews, now >= far.outbox.pageAt {
            // Fewer and larger batches cost clients less.
            far.outbox.pageAt = now.advanced(by: .milliseconds(25))
            self.readPage(for: far)
        }
        self.regions.hasWork = true
    }

    /// Wanted at the end of a step with `hasWork`.
    mutating func workForRegions() {
        self.regions.hasWork = false
        for far in self.regions.far where !far.connections.isEmpty {
            while far.outbox.mayRead, let shipment = far.outbox.ready.popFirst() { self.begin(shipment) }
            if far.outbox.reading == 0 { self.sendBatches(to: far) }
            if far.outbox.readUpTo != nil { self.readPage(for: far) }
        }
        self.mergeArrivals()
    }

    // MARK: - The log

    private mutating func readPage(for far: FarRegion) {
        let log = self.regions.log
        guard !far.outbox.isPaging, far.outbox.hasRoom, log.isOn, far.note.epoch == log.extent.epoch, !self.draining
        else { return }
        (far.outbox.isPaging, far.outbox.updates) = (true, log.updates)
        self.askLog(.read(from: far.outbox.read, bytes: 16 << 10), .page(far, epoch: far.note.epoch))
    }

    mutating func onPage(_ page: LogPage, of epoch: UInt64, for far: FarRegion) {
        far.outbox.isPaging = false
        guard epoch == far.note.epoch else { return }
        guard let next = page.next else {
            self.event(.region(far.record.region, "is behind the change log; all partitions are compared"))
            return self.skipLog(for: far)
        }
        var ticket: Ticket?
        for entry in page.entries {
            for logged in entry.names where logged.origin != .received {
                let holder: NodeID? = if case .fallback(let owner) = logged.origin { owner } else { nil }
                if holder == nil {
                    if far.outbox.covered[logged.name.token] ?? 0 > entry.position { continue }
                    if far.outbox.covered.count < Outbox.coveredMax {
                        far.outbox.covered[logged.name.token] = page.extent.end
                    }
                    guard far.outbox.unbegun.insert(logged.name).inserted else { continue }
                }
                let own = ticket ?? Ticket(page: (entry.position, entry.time))
                ticket = own
                far.outbox.ready.append(Shipment(logged.name, to: far, own, holder: holder))
            }
        }
        if let ticket { far.outbox.pages.append(ticket) }
        (far.outbox.read, far.outbox.readUpTo) = (next, next < page.extent.end ? page.entries.last?.time : nil)
        if next == page.extent.end {
            far.outbox.covered.removeAll(keepingCapacity: far.outbox.covered.capacity < 4_096)
        }
        self.regions.hasWork = true
    }

    /// The log lacks names that the region may lack too: it goes on from the end, and comparisons find the rest.
    mutating func skipLog(for far: FarRegion) {
        far.comparison.since = [far.oldest, far.note.oldest].compactMap(\.self).min()
        (far.note.epoch, far.outbox.read) = (self.regions.log.extent.epoch, self.regions.log.extent.end)
        (far.outbox.readUpTo, far.outbox.covered) = (nil, [:])
        self.noteLoss()
    }

    // MARK: - Reading

    private mutating func begin(_ shipment: Shipment) {
        let (far, token) = (shipment.far, shipment.name.token)
        far.outbox.unbegun.remove(shipment.name)
        far.outbox.allowance -= 1
        if far.outbox.makesNeedless(shipment) {
            shipment.ticket.open -= 1
            return
        }
        guard far.route(token, rank: 0) != nil else { return self.postpone(shipment, by: .seconds(1)) }
        guard let holder = shipment.holder else {
            if !shipment.isMarkSaid { shipment.after = far.outbox.marks[token] ?? .start }
            return self.read(shipment)
        }
        guard self.handoff.index(of: holder) == nil else { return self.postpone(shipment, by: .milliseconds(250)) }
        guard self.ring.owners(of: self.ring.partition(of: token)).contains(holder) else {
            self.noteLoss()
            shipment.ticket.open -= 1
            return
        }
        guard self.isReachable(holder) else { return self.postpone(shipment, by: .seconds(1)) }
        let tag = self.regions.nextTag()
        far.outbox.reading += 1
        self.regions.fetches.append((tag, shipment, self.now.instant.advanced(by: .seconds(2))))
        self.send(holder, .fetch(tag: tag, name: shipment.name, whole: true))
    }

    private mutating func read(_ shipment: Shipment) {
        shipment.far.outbox.reading += 1
        self.store(
            .read(
                self.diskTag(.region(.read(shipment))), shipment.name,
                shipment.after.map { .tail(after: $0) } ?? .record))
    }

    mutating func onShipmentFetched(_ tag: UInt64, _ outcome: FetchOutcome) {
        guard let index = self.regions.fetches.firstIndex(where: { $0.tag == tag }) else { return }
        self.onRead(self.regions.fetches.remove(at: index).shipment, outcome)
    }

    mutating func onRead(_ shipment: Shipment, _ outcome: FetchOutcome) {
        shipment.far.outbox.reading -= 1
        self.regions.hasWork = true
        switch outcome {
        case .record(let record): self.ship(record, shipment)
        // A round has dropped it in all regions, or its new owners have it and compare.
        case .absent: shipment.ticket.open -= 1
        case .corrupt:
            if shipment.ticket.page != nil { self.noteLoss() }
            shipment.ticket.open -= 1
        case .digest, .overloaded: self.retry(shipment)
        }
    }

    private mutating func ship(_ record: ByteBuffer, _ shipment: Shipment) {
        let (far, token, bytes) = (shipment.far, shipment.name.token, record.readableBytes)
        far.outbox.longest = max(bytes, far.outbox.longest - far.outbox.longest / 16)
        guard let connection = far.route(token, rank: shipment.failures) else { return self.retry(shipment) }
        let journal = Siblings(journal: record)?.versions.first
        let rest = far.outbox.pacedUntil.isEmpty ? nil : far.outbox.pacedUntil[token]?.since(self.now.instant)
        if let journal, let mark = journal.journal, let after = shipment.after, journal.bytesMissing > 0 {
            let isLarge = mark.length >= self.options.regions.pacedBytes
            // Of a large one the head alone is sent first: its answer says how far the other region is.
            if journal.entries(after: after) == nil, shipment.isMarkSaid || !isLarge {
                // Meanwhile another node may bring it, and then a tail does.
                if isLarge, let rest {
                    return self.postpone(shipment, by: min(rest, .milliseconds(250)), isPaced: true)
                }
                shipment.after = nil
                far.outbox.longest = max(mark.length, far.outbox.longest)
                if isLarge { self.pace(shipment, bytes: mark.length) }
                return self.read(shipment)
            }
        } else if bytes >= self.options.regions.pacedBytes, shipment.after != nil,
            (try? Siblings.peek(record))?.hasJournal ?? false
        {
            if let rest { return self.postpone(shipment, by: rest, isPaced: true) }
            self.pace(shipment, bytes: bytes)
        }
        if let mark = journal?.journal {
            if far.outbox.marks.count >= Outbox.marksMax { far.outbox.marks = [:] }
            far.outbox.marks[token] = mark
        }
        let named = NamedRecord(name: shipment.name, record: record)
        connection.batch.shipments.append(shipment)
        connection.batch.records.append(named)
        connection.batch.bytes += named.bytes
        (far.outbox.flying, far.outbox.flyingBytes) = (far.outbox.flying + 1, far.outbox.flyingBytes + named.bytes)
        if connection.batch.records.count >= Batch.countMax || connection.batch.bytes >= Batch.bytesMax {
            self.sendBatch(over: connection, to: far)
        }
    }

    /// Each of the N owners may have the key in its log, and together they keep to a MiB a second.
    private func pace(_ shipment: Shipment, bytes: Int) {
        let span = TimeSpan.microseconds(Int64(bytes * self.ring.ownersPerPartition))
        shipment.far.outbox.pacedUntil[shipment.name.token] = self.now.instant.advanced(by: span)
    }

    // MARK: - Sending

    private mutating func sendBatches(to far: FarRegion) {
        for connection in far.connections where !connection.batch.records.isEmpty {
            self.sendBatch(over: connection, to: far)
        }
    }

    private mutating func sendBatch(over connection: FarConnection, to far: FarRegion) {
        let tag = self.regions.nextTag()
        self.say(.region(.records(tag: tag, connection.batch.records)), over: connection)
        far.figures.sentBytes += UInt64(connection.batch.bytes)
        connection.batch.records = []
        (connection.sent[tag], connection.batch) = (connection.batch, Batch())
    }

    mutating func onAcknowledged(_ tag: UInt64, but rest: [Unmerged], over connection: FarConnection, by far: FarRegion)
    {
        guard let batch = connection.sent.removeValue(forKey: tag) else { return }
        self.land(batch, of: far)
        let unmerged = Dictionary(rest.map { ($0.place, $0) }) { first, _ in first }
        for (place, shipment) in batch.shipments.enumerated() {
            guard let one = unmerged[UInt64(place)] else {
                shipment.ticket.open -= 1
                continue
            }
            guard let mark = one.behind, !shipment.isMarkSaid else {
                self.retry(shipment)
                continue
            }
            (shipment.after, shipment.isMarkSaid) = (mark, true)
            far.outbox.ready.append(shipment)
        }
    }

    mutating func failShipments(over connection: FarConnection, to far: FarRegion) {
        for batch in connection.sent.sorted(by: { $0.key < $1.key }).map(\.value) + [connection.batch] {
            self.land(batch, of: far)
            for shipment in batch.shipments { self.postpone(shipment, by: .zero) }
        }
        (connection.sent, connection.batch) = ([:], Batch())
    }

    private func land(_ batch: Batch, of far: FarRegion) {
        (far.outbox.flying, far.outbox.flyingBytes) = (
            far.outbox.flying - batch.shipments.count, far.outbox.flyingBytes - batch.bytes
        )
        self.regions.hasWork = true
    }

    /// The next attempt goes to another owner.
    private func retry(_ shipment: Shipment) {
        shipment.failures += 1
        self.postpone(shipment, by: .milliseconds(10 << min(shipment.failures, 9)))
    }

    private func postpone(_ shipment: Shipment, by span: TimeSpan, isPaced: Bool = false) {
        let far = shipment.far
        if far.outbox.makesNeedless(shipment) {
            shipment.ticket.open -= 1
            return
        }
        (shipment.due, shipment.isPaced, shipment.isMarkSaid) = (self.now.instant.advanced(by: span), isPaced, false)
        far.outbox.postponed.append(shipment)
        if shipment.holder == nil, let page = shipment.ticket.page {
            far.outbox.postponedFrom[shipment.name] = page.position
        }
    }
}
