import GyreMessages
import NIOCore

extension PeerMessage {
    /// The size of the records and values in the message.
    var recordBytes: Int {
        switch self {
        case .replicate(_, _, let record, _, _), .hint(_, _, _, let record), .fetched(_, .record(let record), _):
            record.readableBytes
        case .forward(_, _, let request): request.valueBytes
        case .forwarded(_, let response): response.recordBytes
        case .transaction(_, let message): message.records.bytes
        case .exchange(_, _, _, .merge(let records)): records.bytes
        case .exchanged(_, _, let answer): answer.recordBytes
        case .traced(_, let message): message.recordBytes
        default: 0
        }
    }

    /// Whether the message belongs to a client's request or to membership, and carries no long value.
    var isShort: Bool {
        switch self {
        case .replicate, .hint, .forward, .forwarded, .fetched, .transaction, .replicated, .fetch, .fetchTail,
            .fetchHint, .behind, .lock, .membership, .cut, .fetchDigests, .digests:
            self.recordBytes < WaitingValues.bytesLeast
        case .traced(_, let message): message.isShort
        default: false
        }
    }
}

extension ClientResponse {
    /// The size of the records in the response.
    var recordBytes: Int {
        switch self {
        case .found(let record): record.readableBytes
        case .cut(.compared(let answer, _)): answer.recordBytes
        case .cut(.transactions(let records, _)): records.reduce(0) { $0 + $1.value.readableBytes }
        default: 0
        }
    }
}

extension TransactionMessage {
    /// The records that the message asks its receiver to prepare.
    var records: [NamedRecord] {
        switch self {
        case .prepare(_, _, let records, _): records
        case .vote(let request): request.preparation?.records ?? []
        default: []
        }
    }
}

extension ExchangeAnswer {
    fileprivate var recordBytes: Int {
        switch self {
        case .records(let records), .objects(let records, _): records.bytes
        default: 0
        }
    }
}

extension [NamedRecord] {
    fileprivate var bytes: Int { self.reduce(0) { $0 + $1.bytes } }
}
