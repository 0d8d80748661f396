import GyreBase
import GyreMessages
import NIOCore

/// The numbers of messages that nodes have sent each other, by purpose.
struct MessageTally: Sendable {
    enum Purpose: String, CaseIterable, Sendable {
        case forward
        case read
        case write
        case lock
        case transaction
        case listing
        case publish
        /// A node's check that a script which it has cached is still stored.
        case scriptCache = "script cache"
        case tombstones
        case membership
        case clocks
        case antiEntropy = "anti-entropy"
        case administration

        /// The purposes of the messages that a command causes directly. Timers cause the others.
        static let ofCommands: [Purpose] = [.forward, .read, .write, .lock, .transaction, .listing, .publish]

        init(_ message: PeerMessage) {
            switch message {
            case .forward, .forwarded: self = .forward
            case .fetch, .fetchTail, .fetchHint, .fetched, .fetchDigests, .digests: self = .read
            case .replicate, .replicated, .behind, .hint: self = .write
            case .lock: self = .lock
            case .transaction: self = .transaction
            case .list, .listed, .scanIndex, .indexScanned: self = .listing
            case .redis: self = .publish
            case .tombstones: self = .tombstones
            case .membership, .ring: self = .membership
            case .clocks, .clockProbe: self = .clocks
            case .exchange, .exchanged, .repair: self = .antiEntropy
            case .buckets, .strictness, .access, .region, .inspect, .inspected, .cut: self = .administration
            case .traced(_, let question): self.init(question)
            }
        }
    }

    /// A request that one node has sent to another.
    private struct Request: Hashable {
        let sender: Int
        let receiver: Int
        let tag: UInt64
    }

    private var counts: [Purpose: Double] = [:]
    /// The reads of stored scripts that have no response yet.
    private var scriptReads: Set<Request> = []

    mutating func add(_ message: PeerMessage, from sender: Int, to receiver: Int) {
        var purpose = Purpose(message)
        switch message {
        case .fetch(let tag, let name, _) where name.bucket == ScriptKeys.bucket:
            self.scriptReads.insert(Request(sender: sender, receiver: receiver, tag: tag))
            purpose = .scriptCache
        case .forward(let tag, _, .get(let get)) where get.name.bucket == ScriptKeys.bucket:
            self.scriptReads.insert(Request(sender: sender, receiver: receiver, tag: tag))
            purpose = .scriptCache
        case .fetched(let tag, _, _), .forwarded(let tag, _):
            let request = Request(sender: receiver, receiver: sender, tag: tag)
            if self.scriptReads.remove(request) != nil { purpose = .scriptCache }
        default:
            break
        }
        self.counts[purpose, default: 0] += 1
    }

    mutating func subtract(_ other: MessageTally, times factor: Double) {
        for purpose in Purpose.allCases {
            self.counts[purpose] = max(0, self.counts[purpose, default: 0] - other.counts[purpose, default: 0] * factor)
        }
    }

    /// Returns a tally with only the counts of `purposes`, each divided by `divisor`.
    func share(of purposes: [Purpose], per divisor: Int) -> MessageTally {
        var share = MessageTally()
        for purpose in purposes { share.counts[purpose] = self.counts[purpose, default: 0] / Double(divisor) }
        return share
    }

    var total: Double { Purpose.allCases.reduce(0) { $0 + self.counts[$1, default: 0] } }

    /// The nonzero counts, formatted for a report.
    var details: String {
        Purpose.allCases.compactMap { purpose -> String? in
            guard let count = self.counts[purpose], count > 0 else { return nil }
            return "\(purpose.rawValue) \(TrialReport.text(count))"
        }.joined(separator: ", ")
    }
}
