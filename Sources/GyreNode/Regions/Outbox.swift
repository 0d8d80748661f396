import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// Counts the shipments of one page of the log, or of one comparison, that are not acknowledged.
final class Ticket {
    /// Where the page begins, and the time of its first change; nil for a comparison.
    let page: (position: UInt64, time: WallTime)?
    var open = 0

    init(page: (position: UInt64, time: WallTime)? = nil) { self.page = page }
}

/// A name whose present record has to reach another region. Each attempt reads it anew.
final class Shipment {
    let (name, far, ticket): (ObjectName, FarRegion, Ticket)
    /// The owner that has the write once this node's hint is delivered; nil where the own disk has it.
    let holder: NodeID?
    /// Of a journal, only what lies behind this is read; nil for all.
    var after: JournalMark?
    /// Whether the other region has said that mark.
    var isMarkSaid = false
    var (failures, due, isPaced) = (0, Instant.start, false)

    init(_ name: ObjectName, to far: FarRegion, _ ticket: Ticket, holder: NodeID? = nil) {
        (self.name, self.far, self.ticket, self.holder) = (name, far, ticket, holder)
        ticket.open += 1
    }
}

/// The records of one message.
struct Batch {
    static let (countMax, bytesMax) = (256, 256 << 10)

    var shipments: [Shipment] = []
    var records: [NamedRecord] = []
    var bytes = 0
}

/// What one node has to send to one region.
struct Outbox {
    /// So much is sent and not answered: at 100 ms, 160,000 records or 80 MiB a second.
    static let (flyingMax, flyingBytesMax) = (16_384, 8 << 20)
    /// With so many shipments that wait, the log is not read further.
    static let (readyMax, postponedMax) = (1_024, 16_384)
    static let (coveredMax, marksMax) = (750_000, 65_536)

    /// Where the next page begins, and `LogState.updates` when the last one was asked for.
    var (read, updates): (UInt64, UInt64) = (0, 0)
    var (isPaging, pageAt) = (false, Instant.start)
    /// The time of the last entry that was read, while there are more.
    var readUpTo: WallTime?
    /// Pages with open shipments, in their order.
    var pages: [Ticket] = []
    /// By token: a shipment covers all entries before this position. So a key that changed many times travels once.
    var covered: [Token: UInt64] = [:]
    var ready = CircularBuffer<Shipment>()
    /// The names of the log among those. Their reads will see later changes too.
    var unbegun: Set<ObjectName> = []
    /// How many may still begin in this tick: reads from the cache would else keep the node's thread until all are done.
    var allowance = 0
    var postponed: [Shipment] = []
    /// For names among those: the earliest page that waits for one.
    var postponedFrom: [ObjectName: UInt64] = [:]
    var lookAt = Instant.start
    /// Reads under way, and about the longest of the last records.
    var (reading, longest) = (0, 1 << 20)
    var (flying, flyingBytes) = (0, 0)
    /// By token: how far a journal was sent, and when a large collection may travel whole again.
    var marks: [Token: JournalMark] = [:]
    var pacedUntil: [Token: Instant] = [:]

    var hasRoom: Bool { self.ready.count < Self.readyMax && self.postponed.count < Self.postponedMax }

    var mayRead: Bool {
        self.allowance > 0 && self.reading < 16 && self.flying < Self.flyingMax
            && self.flyingBytes + self.reading * self.longest < Self.flyingBytesMax
    }

    var firstOpen: (position: UInt64, time: WallTime)? { self.pages.first { $0.open > 0 }?.page }

    /// The other region has all before this position.
    var acknowledged: UInt64 { self.firstOpen?.position ?? self.read }

    /// Whether a postponed shipment will do the work of this one, and holds the place in the log until then.
    func makesNeedless(_ shipment: Shipment) -> Bool {
        guard !self.postponedFrom.isEmpty, shipment.holder == nil, let own = shipment.ticket.page else { return false }
        return self.postponedFrom[shipment.name].map { $0 <= own.position } ?? false
    }
}
