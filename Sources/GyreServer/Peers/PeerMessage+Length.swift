import GyreMessages
import NIOCore

extension PeerMessage {
    /// Whether it belongs to a client's request or to membership, and carries no long value.
    var isShort: Bool {
        switch self {
        case .replicate(_, _, let record, _, _), .hint(_, _, _, let record), .fetched(_, .record(let record)),
            .forwarded(_, .found(let record)):
            record.readableBytes < WaitingValues.bytesLeast
        case .forward(_, _, let request): request.valueBytes < WaitingValues.bytesLeast
        case .transaction(_, .prepare(_, _, let records, _)):
            records.reduce(0) { $0 + $1.bytes } < WaitingValues.bytesLeast
        case .transaction(_, .vote(let request)):
            (request.preparation?.records ?? []).reduce(0) { $0 + $1.bytes } < WaitingValues.bytesLeast
        case .traced(_, let message): message.isShort
        case .replicated, .fetch, .fetchTail, .fetchHint, .behind, .fetched, .forwarded, .lock, .membership,
            .transaction:
            true
        default: false
        }
    }
}
