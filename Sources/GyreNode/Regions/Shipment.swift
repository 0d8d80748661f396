public import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// A key whose current record must be sent to another region. Each attempt reads the record again.
public final class Shipment {
    public let name: ObjectName
    /// The owner that has the write once this node's hint is delivered; nil if the local disk has it.
    public let holder: NodeID?
    let ticket: Ticket
    /// Only the journal entries after this mark are read; nil for the whole record.
    var after: JournalMark?
    /// Whether the other region has reported the mark in `after`.
    var isMarkReported = false
    /// The other region's causal context, if it has just reported a gap. It determines which entries are sent.
    var remoteContext: VersionVector?
    /// Whether the other region has to merge the record as it is, so that both end up with the same bytes.
    var isExact = false
    /// Whether the shipment has already waited for the first owner to send the whole journal.
    var hasYielded = false
    /// The number of failed attempts, which selects the remote owner and the delay of the next one.
    var failures = 0

    init(_ name: ObjectName, _ ticket: Ticket, holder: NodeID? = nil) {
        self.name = name
        self.ticket = ticket
        self.holder = holder
    }
}

/// The records of one message to another region.
public struct Batch {
    private static let countMax = 256
    private static let bytesMax = 256 << 10

    public private(set) var shipments: [Shipment] = []
    public private(set) var bytes = 0
    /// Empty once the batch has been sent.
    private var records: [NamedRecord] = []

    public init() {}

    var isFull: Bool { self.shipments.count >= Self.countMax || self.bytes >= Self.bytesMax }

    /// The indexes of the records that the receiver must not replay.
    var exactPlaces: [UInt64] { self.shipments.indices.filter { self.shipments[$0].isExact }.map(UInt64.init) }

    mutating func append(_ record: NamedRecord, for shipment: Shipment) {
        self.shipments.append(shipment)
        self.records.append(record)
        self.bytes += record.bytes
    }

    /// Returns the records for sending. They are not kept, because a retry reads them again.
    mutating func takeRecords() -> [NamedRecord] {
        defer { self.records = [] }
        return self.records
    }
}
