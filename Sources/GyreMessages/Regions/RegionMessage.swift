public import GyreBase

/// A message about regions or the change feed (docs/internals/regions.md).
///
/// It is sent in a frame of kind 0x3F, as a varint that identifies the case, followed by the fields as `Field` encodes
/// them. A connection between regions begins with a `Hello` whose role is `region` (3). It also carries the frames for
/// exchanges, tombstones, buckets, access control and published messages.
public enum RegionMessage: Field, Hashable, Sendable {
    /// The first message of each end.
    case hello(LinkHello)
    /// The last message on a refused connection. If `by` is set, that region has removed the receiver's region.
    case refused(reason: String, by: UInt64?)
    /// The records of all regions, and the name of the sender's region.
    case table(region: String, [RegionRecord])
    /// The sender's view of its region. It is sent at the start and after each change.
    case view(RegionView)
    /// Sent every second with the sender's monotonic time, its latest timestamp, the upper limit of its reserved dots,
    /// and the hash of its table of regions.
    case ping(sent: UInt64, date: UInt64, ceiling: UInt64, table: UInt64)
    /// The answer to `ping`, with the sender's cluster time.
    case pong(sent: UInt64, wall: UInt64)
    /// The answer to `changes`. `but` lists the records that were not merged.
    case merged(tag: UInt64, but: [Unmerged])
    /// Asks the receiver to merge the bucket records `homes`, finish its writes in flight, and answer when all other
    /// regions have those writes. `table` is the hash that the receiver's table of regions must have.
    case flush(tag: UInt64, table: UInt64, homes: [BucketRecord])
    /// The answer to `flush`.
    case flushed(tag: UInt64)
    /// The heartbeat between members of one region.
    case beat(RegionBeat)
    /// Reads the change log of a member of the same region. The cursor contains only the receiver's position, if any.
    case readLog(tag: UInt64, FeedRequest)
    /// The answer to `readLog`. `names` is nil if some changes were lost.
    case logRead(tag: UInt64, FeedPlace, names: [ObjectName]?)
    /// The last message to a cluster that runs on copied disks, which must then unlink itself.
    case copyRefused(reason: String, by: UInt64, RemovalCause)
    /// A part of the conflict check before two regions are first linked.
    case check(LinkCheckMessage)
    /// Asks what the receiver has not yet sent to the sender's region.
    case askBacklog(tag: UInt64)
    /// The answer to `askBacklog`.
    case backlog(tag: UInt64, LinkBacklog)
    /// Merge these records, and replicate them to their other owners. The receiver may merge a journal by replaying its
    /// entries into the local journal (`ReplayRequest`), except for the records at the indices in `exact`.
    case changes(tag: UInt64, [NamedRecord], exact: [UInt64])
    /// Like `merged`, but also lists the journal tails that were not merged because the receiver lacks earlier writes.
    case mergedWithGaps(tag: UInt64, but: [Unmerged], [JournalGap])
    /// Tells a member of the same region about every `FirstFill` that the sender knows of.
    case fills([FirstFill])
    /// Tells a new member of the same region what the nodes of another region have reported to the sender.
    case remoteNodes(region: UInt64, [RemoteNode])

    public func encode(into writer: inout ByteWriter) {
        // On the wire; never renumber.
        switch self {
        case .hello(let hello): writer.write(UInt64(1), hello)
        case .refused(let reason, let region): writer.write(UInt64(2), reason, region)
        case .table(let region, let records): writer.write(UInt64(3), region, records)
        case .view(let view): writer.write(UInt64(4), view)
        case .ping(let sent, let date, let ceiling, let table): writer.write(UInt64(5), sent, date, ceiling, table)
        case .pong(let sent, let wall): writer.write(UInt64(6), sent, wall)
        case .merged(let tag, let but): writer.write(UInt64(8), tag, but)
        case .flush(let tag, let table, let homes): writer.write(UInt64(9), tag, table, homes)
        case .flushed(let tag): writer.write(UInt64(10), tag)
        case .beat(let beat): writer.write(UInt64(11), beat)
        case .readLog(let tag, let request): writer.write(UInt64(12), tag, request)
        case .logRead(let tag, let place, let names): writer.write(UInt64(13), tag, place, names)
        case .copyRefused(let reason, let region, let cause): writer.write(UInt64(14), reason, region, cause)
        case .check(let message): writer.write(UInt64(15), message)
        case .askBacklog(let tag): writer.write(UInt64(16), tag)
        case .backlog(let tag, let backlog): writer.write(UInt64(17), tag, backlog)
        case .changes(let tag, let records, let exact): writer.write(UInt64(18), tag, records, exact)
        case .mergedWithGaps(let tag, let but, let gaps): writer.write(UInt64(19), tag, but, gaps)
        case .fills(let fills): writer.write(UInt64(20), fills)
        case .remoteNodes(let region, let nodes): writer.write(UInt64(21), region, nodes)
        }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        switch try reader.readVarint() {
        case 1: self = try .hello(reader.read())
        case 2: self = try .refused(reason: reader.read(), by: reader.read())
        case 3: self = try .table(region: reader.read(), reader.read())
        case 4: self = try .view(reader.read())
        case 5: self = try .ping(sent: reader.read(), date: reader.read(), ceiling: reader.read(), table: reader.read())
        case 6: self = try .pong(sent: reader.read(), wall: reader.read())
        case 8: self = try .merged(tag: reader.read(), but: reader.read())
        case 9: self = try .flush(tag: reader.read(), table: reader.read(), homes: reader.read())
        case 10: self = try .flushed(tag: reader.read())
        case 11: self = try .beat(reader.read())
        case 12: self = try .readLog(tag: reader.read(), reader.read())
        case 13: self = try .logRead(tag: reader.read(), reader.read(), names: reader.read())
        case 14: self = try .copyRefused(reason: reader.read(), by: reader.read(), reader.read())
        case 15: self = try .check(reader.read())
        case 16: self = try .askBacklog(tag: reader.read())
        case 17: self = try .backlog(tag: reader.read(), reader.read())
        case 18: self = try .changes(tag: reader.read(), reader.read(), exact: reader.read())
        case 19: self = try .mergedWithGaps(tag: reader.read(), but: reader.read(), reader.read())
        case 20: self = try .fills(reader.read())
        case 21: self = try .remoteNodes(region: reader.read(), reader.read())
        default: throw .invalid(field: "region message")
        }
    }
}
