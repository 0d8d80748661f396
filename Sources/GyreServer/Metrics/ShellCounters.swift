import GyreBase
import GyreCausality
import GyreMessages
import GyreRedis
import NIOCore

/// Classifies requests for metrics.
extension OperationKind {
    /// The kind of `request`. This is not an initializer, which would consume its argument and so force a copy.
    static func of(_ request: ClientRequest) -> OperationKind {
        switch request {
        case .write(.put), .admin(.operate): .put
        case .write(.delete): .delete
        case .get: .get
        case .query: .query
        case .list, .admin: .other
        }
    }

    /// The label value in metrics.
    var name: String {
        switch self {
        case .put: "put"
        case .get: "get"
        case .delete: "delete"
        case .query: "query"
        case .other: "other"
        }
    }
}

/// The outcome of a request, for metrics.
enum OutcomeLabel: Int, CaseIterable {
    case done, notFound, unavailable, unknown, overloaded, timeout, refused

    static func of(_ response: ClientResponse) -> OutcomeLabel {
        switch response {
        case .operated(.readTimedOut): .timeout
        case .stored, .found, .status, .location, .explained, .repairing, .buckets, .ring, .listed, .queried, .cut,
            .moment, .cleared, .access, .inquired, .operated, .takeoverView, .done:
            .done
        case .notFound: .notFound
        case .failed(let failure):
            switch failure {
            case .unavailable, .clocksDisagree, .lockTimeout, .absentNodes: .unavailable
            case .unknown: .unknown
            case .overloaded: .overloaded
            case .timeout: .timeout
            case .tooLarge, .badRequest, .notMember, .corrupt, .exists, .denied, .diskFull, .readOnly, .longList,
                .missingSegment, .notAtomic, .lockBusy, .conflict, .unexpectedResponse:
                .refused
            }
        }
    }

    /// The label value in metrics.
    var name: String {
        switch self {
        case .done: "done"
        case .notFound: "not_found"
        case .unavailable: "unavailable"
        case .unknown: "unknown"
        case .overloaded: "overloaded"
        case .timeout: "timeout"
        case .refused: "refused"
        }
    }
}

/// The category of a peer message, for metrics.
enum PeerKind: Int, CaseIterable {
    case gossip, data, exchange, other

    static func of(_ message: PeerMessage) -> PeerKind {
        switch message {
        case .membership, .buckets, .access, .clocks, .clockProbe: .gossip
        case .replicate, .replicated, .fetch, .fetched, .forward, .forwarded, .hint, .fetchHint, .lock, .fetchTail,
            .behind, .transaction, .fetchDigests, .digests, .scanIndex, .indexScanned:
            .data
        case .exchange, .exchanged: .exchange
        case .traced(_, let question): PeerKind.of(question)
        default: .other
        }
    }

    /// The label value in metrics.
    var name: String {
        switch self {
        case .gossip: "gossip"
        case .data: "data"
        case .exchange: "exchange"
        case .other: "other"
        }
    }
}

/// The counts and latencies of a shell's answered requests, by operation and outcome.
struct AnswerTally {
    /// Requests by operation and outcome.
    private(set) var requests = [UInt64](
        repeating: 0, count: OperationKind.allCases.count * OutcomeLabel.allCases.count)
    /// The latencies of the last second, indexed like `requests`.
    var latencies = [LatencyHistogram](
        repeating: LatencyHistogram(), count: OperationKind.allCases.count * OutcomeLabel.allCases.count)
    /// Sizes of values put, in bytes.
    var putBytes = PowerHistogram()
    /// Sizes of records that gets returned, in bytes.
    var getBytes = PowerHistogram()
    /// The number of siblings that each get found.
    var siblings = PowerHistogram()

    /// Counts an answered request.
    mutating func record(_ operation: OperationKind, _ outcome: OutcomeLabel, took span: TimeSpan) {
        let place = operation.rawValue * OutcomeLabel.allCases.count + outcome.rawValue
        self.requests[place] &+= 1
        self.latencies[place].record(span)
    }

    /// Counts an answered request, and records the size and sibling count of its object.
    mutating func record(
        _ operation: OperationKind, _ response: ClientResponse, valueBytes: Int, took span: TimeSpan
    ) {
        self.record(operation, OutcomeLabel.of(response), took: span)
        switch operation {
        case .put: self.putBytes.record(UInt64(valueBytes))
        case .get:
            guard case .found(let record) = response else { return }
            self.getBytes.record(UInt64(record.readableBytes))
            if let count = Siblings.versionCount(of: record) { self.siblings.record(UInt64(count)) }
        case .delete, .query, .other: break
        }
    }
}

/// A shell's counters: plain integers that are sampled into metrics once a second. Confined to the shell's loop.
///
/// This is a class so that each integer is a separate property that changes only by simple additions. The compiler can
/// then omit the exclusivity checks.
final class ShellCounters {
    /// The totals at the last `CONFIG RESETSTAT`. Only `INFO` subtracts them, because metrics must never decrease.
    var infoBaseline = InfoTotals()
    /// The total number of entries that have been added to `ACL LOG`.
    var denialsLogged = 0
    var connectionsAccepted: UInt64 = 0
    /// Connections refused because there were too many.
    var connectionsRefused: UInt64 = 0
    /// Connections closed because their client did not read its answers.
    var slowReaders: UInt64 = 0
    /// Handshakes refused or not completed in time.
    var handshakesRefused: UInt64 = 0
    /// Invalid frames, each of which closed its connection.
    var framesRejected: UInt64 = 0
    /// The number of client responses and peer messages that were too large to send.
    var framesUnsendable: UInt64 = 0
    /// Messages to peers that were dropped because there was no connection or its queue was full.
    var peerMessagesDropped: UInt64 = 0
    var dialsFailed: UInt64 = 0
    /// Requests that lacked permission. This includes those that were served because authentication is not enforced.
    var denied: UInt64 = 0
    /// Logins with a wrong name or secret.
    var loginsFailed: UInt64 = 0
    /// Batches of requests submitted to the store.
    var storageBatches: UInt64 = 0
    /// Requests submitted to the store.
    var storageRequests: UInt64 = 0
    var answered = AnswerTally()
    /// Bytes read from connections.
    var receivedBytes: UInt64 = 0
    /// Bytes written to connections.
    var sentBytes: UInt64 = 0
    /// Messages received from peers, by `PeerKind`.
    var peerReceived = PeerCounts(repeating: 0)
    /// Messages to peers, by `PeerKind`.
    var peerSent = PeerCounts(repeating: 0)

    /// One counter per `PeerKind`.
    typealias PeerCounts = InlineArray<4, UInt64>

    /// Requests by operation and outcome.
    var requests: [UInt64] { self.answered.requests }

    /// Counts an answered request.
    func record(_ operation: OperationKind, _ outcome: OutcomeLabel, took span: TimeSpan) {
        self.answered.record(operation, outcome, took: span)
    }

    /// Counts an answered request, and records the size and sibling count of its object.
    func record(_ operation: OperationKind, _ response: ClientResponse, valueBytes: Int, took span: TimeSpan) {
        self.answered.record(operation, response, valueBytes: valueBytes, took: span)
    }

    /// The counters for the status, by name.
    var named: [String: UInt64] {
        [
            "connections_accepted": self.connectionsAccepted,
            "connections_refused": self.connectionsRefused,
            "denied": self.denied,
            "dials_failed": self.dialsFailed,
            "frames_rejected": self.framesRejected,
            "frames_unsendable": self.framesUnsendable,
            "handshakes_refused": self.handshakesRefused,
            "logins_failed": self.loginsFailed,
            "peer_messages_dropped": self.peerMessagesDropped,
            "slow_readers": self.slowReaders,
            "storage_batches": self.storageBatches,
            "storage_requests": self.storageRequests,
        ]
    }
}
