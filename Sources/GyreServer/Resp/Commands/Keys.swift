import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore

/// Keys: whether they are there, how long they live, and their end.
extension RespSession {
    mutating func delete(_ words: RespParser) throws(RespRefusal) -> RespStep {
        let names = try self.names(words, from: 1)
        var seen: Set<ObjectName> = []
        let distinct = names.filter { seen.insert($0).inserted }
        let ids = distinct.map { _ in self.nextID() }
        let job = RespJob(
            count: distinct.count, combine: { RespJob.failure(ofWrites: $0) ?? RespJob.sum($0) },
            plan: { part in
                .update(distinct[part], ids[part], headOnly: true) { object, _ in
                    guard let object else { return .answer(.integer(0)) }
                    return .write(
                        .delete(distinct[part], object, ids[part]), news: [.gone(distinct[part])], answer: .integer(1))
                }
            })
        return .run(job, RespAccess(.update, distinct), .delete, values: distinct.count)
    }

    func exists(_ words: RespParser) throws(RespRefusal) -> RespStep {
        let names = try self.names(words, from: 1)
        let job = RespJob(
            count: names.count, combine: RespJob.sum,
            plan: { part in .read(names[part], headOnly: true) { .answer(.integer($0 == nil ? 0 : 1)) } })
        return .run(job, RespAccess(.read, names), .get, values: names.count)
    }

    /// `RENAME`, `RENAMENX` and `COPY`: both keys are held.
    func carry(_ words: RespParser, _ command: RespCommand) throws(RespRefusal) -> RespStep {
        try self.isolate(Self.carrying(words, command, in: self.bucket))
    }

    /// The two keys of such a command, and what it does with them.
    static func carrying(_ words: RespParser, _ command: RespCommand, in own: ByteBuffer) throws(RespRefusal)
        -> KeyCommand
    {
        var bucket = own
        var mayReplace = command == .rename
        var index = 3
        while index < words.count {
            switch words.word(index) {
            case RespParser.packed("REPLACE"): mayReplace = true
            case RespParser.packed("DB") where index + 1 < words.count:
                index += 1
                guard let number = try? words.integer(index), (0..<Int64(Self.databases)).contains(number) else {
                    throw RespRefusal("ERR DB index is out of range")
                }
                bucket = Self.bucket(of: Int(number))
            default: throw .syntax
            }
            index += 1
        }
        let from = try Self.name(own, words.argument(1))
        let to = try Self.name(bucket, words.argument(2))
        let missing = command == .copy ? RespAnswer.integer(0) : .error("ERR no such key")
        guard from != to || command != .copy else {
            throw RespRefusal("ERR source and destination objects are the same")
        }
        return KeyCommand([from, to]) { cells in
            guard let source = cells.change(from, { $0 }), source.value != nil else { return missing }
            if from == to { return command == .rename ? .simple("OK") : .integer(0) }
            let isStored = cells.change(to) { cell in
                guard mayReplace || cell.value == nil else { return false }
                cell.put(copyOf: source)
                return true
            }
            guard isStored ?? false else { return .integer(0) }
            guard command != .copy else { return .integer(1) }
            cells.change(from) { cell in
                cell.remove()
                cell.hasHandedOver = true
            }
            return command == .rename ? .simple("OK") : .integer(1)
        }
    }

    /// Runs a command of several keys in isolation.
    func isolate(_ command: KeyCommand) throws(RespRefusal) -> RespStep {
        let work = KeyWork([.command(command)])
        guard work.names.count <= KeyWork.locksMax else {
            throw RespRefusal("ERR a command locks at most \(KeyWork.locksMax) keys")
        }
        return .work(work, isExec: false)
    }
}

/// How long values live.
enum RespLife {
    /// A time of so many units in milliseconds, from now on or since 1970; nil when it is out of range. As in Redis the moment that it
    /// ends at, in milliseconds since 1970, has 63 bits.
    static func milliseconds(_ count: Int64, unit: Int64, isMoment: Bool = false, at now: WallTime) -> Int64? {
        let (milliseconds, overflow) = count.multipliedReportingOverflow(by: unit)
        let start = isMoment ? 0 : Int64(clamping: now.milliseconds)
        return overflow || milliseconds > Int64.max - start ? nil : milliseconds
    }
}

/// The conditions on the life that a value has, which may follow an `EXPIRE`.
struct RespExpireCondition {
    /// `NX`: only a value that lives for ever.
    private var isForLasting = false
    /// `XX`: only a value whose life ends.
    private var isForEnding = false
    /// `GT`: only if the new life is longer.
    private var isForLonger = false
    /// `LT`: only if the new life is shorter.
    private var isForShorter = false

    /// None.
    init() {}

    /// Reads the conditions from argument `first` on, up to `end` or the last.
    init(_ words: RespParser, from first: Int, to end: Int? = nil) throws(RespRefusal) {
        for index in first..<max(first, end ?? words.count) {
            switch words.word(index) {
            case RespParser.packed("NX"): self.isForLasting = true
            case RespParser.packed("XX"): self.isForEnding = true
            case RespParser.packed("GT"): self.isForLonger = true
            case RespParser.packed("LT"): self.isForShorter = true
            default: throw RespRefusal("ERR Unsupported option \(words.shown(index, 64))")
            }
        }
        if self.isForLasting, self.isForEnding || self.isForLonger || self.isForShorter {
            throw RespRefusal("ERR NX and XX, GT or LT options at the same time are not compatible")
        }
        if self.isForLonger, self.isForShorter {
            throw RespRefusal("ERR GT and LT options at the same time are not compatible")
        }
    }

    /// Whether a value that lives for `left` milliseconds, nil for ever, may live for `wanted` instead. One that lives for ever lives
    /// longer than any other.
    func allows(_ wanted: Int64, insteadOf left: UInt64?) -> Bool {
        guard let left = left.map({ Int64(clamping: $0) }) else { return !self.isForEnding && !self.isForLonger }
        if self.isForLasting { return false }
        if self.isForLonger { return wanted > left }
        return !self.isForShorter || wanted < left
    }
}
