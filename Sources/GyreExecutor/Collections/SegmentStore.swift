public import GyreBase
public import GyreCausality
public import GyreMessages
public import NIOCore

/// Reads and writes the segments of long lists for the executor. Segments are immutable, so recently read ones are
/// cached.
final class SegmentStore {
    private static let idleMost = TimeSpan.seconds(10)

    private unowned let store: any Store
    private let timeout: TimeSpan
    private let bytesMax: Int
    private var known: [ObjectName: (key: KeyState, usedAt: Instant)] = [:]
    private var reservation: Reservation
    /// After a failure to store segments, lists that still have room get no new segments until this time.
    var restsUntil = Instant.start

    init(_ store: any Store, _ memory: any Memory, timeout: TimeSpan) {
        (self.store, self.timeout, self.bytesMax) = (store, timeout, min(64 << 20, memory.most / 8))
        self.reservation = Reservation(in: memory)
    }

    func ask(_ request: ClientRequest, then: @escaping (ClientResponse) -> Void) {
        self.store.ask(request, timeout: self.timeout, then: then)
    }

    /// Reads a segment. Any copy is valid, so one replica is tried before a quorum. Fails with `Failure.missingSegment`
    /// if the quorum does not have the segment.
    func read(
        _ name: ObjectName, reads: QuorumSize = .one, through sender: (any RequestSender)? = nil,
        then: @escaping (Result<KeyState, Failure>) -> Void
    ) {
        if let key = self.known[name]?.key {
            self.known[name]?.usedAt = self.store.instant
            return then(.success(key))
        }
        func onResponse(_ response: ClientResponse) {
            if var key = try? KeyState(response, name, at: self.store.clusterTime), key.exists {
                key.isSegment = true
                self.keep(key)
                return then(.success(key))
            }
            if reads == .one { return self.read(name, reads: .quorum, through: sender, then: then) }
            if case .failed(let failure) = response { then(.failure(failure)) } else { then(.failure(.missingSegment)) }
        }
        let request = ClientRequest.get(GetRequest(name: name, reads: reads, primaryReads: .matching))
        if let sender { sender.ask(request, then: onResponse) } else { self.ask(request, then: onResponse) }
    }

    func forgetIdle(at now: Instant) {
        for (name, one) in self.known where now.since(one.usedAt) > Self.idleMost { self.forget(name) }
    }

    private func keep(_ key: KeyState) {
        self.forget(key.name)
        // Limit the count too, because segments with a single element could be very numerous.
        while self.reservation.bytes + key.bytes > self.bytesMax || self.known.count >= 256,
            let oldest = self.known.min(by: { ($0.value.usedAt, $0.key) < ($1.value.usedAt, $1.key) })
        { self.forget(oldest.key) }
        self.known[key.name] = (key, self.store.instant)
        self.reservation.bytes += key.bytes
    }

    private func forget(_ name: ObjectName) {
        self.reservation.bytes -= self.known.removeValue(forKey: name)?.key.bytes ?? 0
    }
}

extension SegmentID {
    /// Returns the request that stores this segment on `writes` owners.
    public func put(_ value: ByteBuffer, _ id: RequestID, writes: QuorumSize, need: DiskNeed = .addition)
        -> ClientRequest
    {
        var put = PutRequest(
            id: id, name: self.name, seen: .overwrite, value: Collection(segmentBytes: value).encoded,
            metadata: Collection.Kind.hash.metadata, timeToLiveMilliseconds: PutRequest.forever,
            writes: writes, primaryWrites: .matching)
        put.diskNeed = need
        return .put(put)
    }
}

extension ObjectName {
    /// Decodes the name of a list from a field of a segment registry (see `SegmentSweep`). Returns nil if the field is
    /// a pin, with which a restore or import protects the segments that it is writing.
    public init?(registryField field: ByteBuffer, value: ByteBuffer) {
        guard value.readableBytes == 0 else { return nil }
        var reader = ByteReader(field)
        try? self.init(decoding: &reader)
    }

    /// The field that represents this list in a segment registry.
    public var registryField: ByteBuffer {
        var writer = ByteWriter()
        self.encode(into: &writer)
        return writer.finish()
    }
}

extension Executor {
    /// Changes one key in a transaction. `then` receives whether the transaction has committed.
    func change(_ name: ObjectName, _ body: @escaping (inout KeyState) throws -> Bool, then: @escaping (Bool) -> Void) {
        self.run(KeyWork(name, body, then), on: [name], [.exclusive, .atomic, .alone, .skipsAdmission])
    }

    private final class KeyWork: Work {
        let (name, body, then): (ObjectName, (inout KeyState) throws -> Bool, (Bool) -> Void)

        init(_ name: ObjectName, _ body: @escaping (inout KeyState) throws -> Bool, _ then: @escaping (Bool) -> Void) {
            (self.name, self.body, self.then) = (name, body, then)
        }

        func apply(to transaction: inout Transaction) -> Progress {
            transaction.bind([self.name])
            return (try? self.body(&transaction.key)) == true ? .done : .abandoned
        }

        func finish(_ error: ExecutionError?) { self.then(error == nil) }
    }
}
