import GyreBase
import GyreMembership
import GyreMessages

/// On the wire:
///
/// 1. node, text cluster, u32 partitions, u8 replicas, u64 ring epoch, u64 ring hash, u64 keys, u64 disk bytes
/// 2. the members: list (≤ 1,024) of (member, varint owned slots)
/// 3. the stored hints: list (≤ 1,024) of (target node, varint count, varint bytes, varint age in ms)
/// 4. the counters: list (≤ 1,024) of (text name (≤ 128), varint value)
extension NodeStatus {
    private static let countersMax = 1_024
    private static let counterNameBytesMax = 128

    /// Appends the fields in the order listed above.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeNode(self.me)
        try buffer.writeText(self.cluster, bytesMax: WireLimits.clusterBytesMax)
        buffer.writeInteger(self.partitionCount)
        buffer.writeInteger(self.replicas)
        buffer.writeInteger(self.ringEpoch)
        buffer.writeInteger(self.ringHash)
        buffer.writeInteger(self.keys)
        buffer.writeInteger(self.diskBytes)
        try buffer.writeCount(self.members.count, countMax: WireLimits.membersMax)
        for member in self.members {
            try member.record.encode(into: &buffer)
            buffer.writeVarint(member.ownedSlots)
        }
        try buffer.writeCount(self.hints.count, countMax: WireLimits.membersMax)
        for backlog in self.hints {
            try buffer.writeNode(backlog.target)
            buffer.writeVarint(backlog.count)
            buffer.writeVarint(backlog.bytes)
            buffer.writeVarint(backlog.ageMilliseconds)
        }
        let list = self.counterList
        try buffer.writeCount(list.count, countMax: Self.countersMax)
        for (name, value) in list.sorted(by: { $0.key < $1.key }) {
            try buffer.writeText(name, bytesMax: Self.counterNameBytesMax)
            buffer.writeVarint(value)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let me = try buffer.readNode()
        let cluster = try buffer.readCountedString(bytesMax: WireLimits.clusterBytesMax)
        let partitionCount = try buffer.readFixed(as: UInt32.self)
        let replicas = try buffer.readFixed(as: UInt8.self)
        let ringEpoch = try buffer.readFixed(as: UInt64.self)
        let ringHash = try buffer.readFixed(as: UInt64.self)
        let keys = try buffer.readFixed(as: UInt64.self)
        let diskBytes = try buffer.readFixed(as: UInt64.self)
        let memberCount = try buffer.readCount(
            countMax: WireLimits.membersMax, elementBytesMin: MemberRecord.encodedBytesMin + 1
        )
        var members: [MemberView] = []
        members.reserveCapacity(memberCount)
        for _ in 0..<memberCount {
            let record = try MemberRecord(decoding: &buffer)
            members.append(MemberView(record: record, ownedSlots: try buffer.readVarint()))
        }
        let hintCount = try buffer.readCount(countMax: WireLimits.membersMax, elementBytesMin: 11)
        var hints: [Backlog] = []
        hints.reserveCapacity(hintCount)
        for _ in 0..<hintCount {
            let target = try buffer.readNode()
            let count = try buffer.readVarint()
            let bytes = try buffer.readVarint()
            hints.append(
                Backlog(target: target, count: count, bytes: bytes, ageMilliseconds: try buffer.readVarint()))
        }
        let counterCount = try buffer.readCount(countMax: Self.countersMax, elementBytesMin: 2)
        var list: [String: UInt64] = [:]
        for _ in 0..<counterCount {
            let name = try buffer.readCountedString(bytesMax: Self.counterNameBytesMax)
            list[name] = try buffer.readVarint()
        }
        self.init(
            me: me, cluster: cluster, members: members, partitionCount: partitionCount, replicas: replicas,
            ringEpoch: ringEpoch, ringHash: ringHash, keys: keys, diskBytes: diskBytes, hints: hints)
        self.read(counterList: list)
    }
}
