import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore

/// Values: reading and writing them.
extension RespSession {
    func get(_ words: RespParser) throws(RespRefusal) -> RespStep {
        let name = try self.name(words, 1)
        return .ask(.get(GetRequest(name: name)), .value, RespAccess(.read, name))
    }

    /// Puts in one step where nothing must be known before; nil where it must.
    mutating func set(_ words: RespParser, at now: WallTime) throws(RespRefusal) -> RespStep? {
        let options = words.count > 3 ? try RespSetOptions(words, from: 3, at: now) : RespSetOptions()
        guard !options.mustRead else { return nil }
        let name = try self.name(words, 1)
        let put = PutRequest(
            id: self.nextID(), name: name, seen: .overwrite, value: words.argument(2),
            timeToLiveMilliseconds: options.timeToLive, ifAbsent: options.onlyIfNew)
        return .ask(
            .put(put), options.onlyIfNew ? .storedUnlessThere : .stored,
            RespAccess(options.onlyIfNew ? .update : .write, name))
    }

    mutating func setWithExpiry(
        _ words: RespParser, unit: Int64, _ command: RespCommand, at now: WallTime
    ) throws(RespRefusal) -> RespStep {
        let name = try self.name(words, 1)
        let put = PutRequest(
            id: self.nextID(), name: name, seen: .overwrite, value: words.argument(3),
            timeToLiveMilliseconds: try words.life(2, unit: unit, command, at: now))
        return .ask(.put(put), .stored, RespAccess(.write, name))
    }

    mutating func setNew(_ words: RespParser) throws(RespRefusal) -> RespStep {
        let name = try self.name(words, 1)
        let put = PutRequest(
            id: self.nextID(), name: name, seen: .overwrite, value: words.argument(2), ifAbsent: true)
        return .ask(.put(put), .storedAsNumber, RespAccess(.update, name))
    }

    func getMany(_ words: RespParser) throws(RespRefusal) -> RespStep {
        let names = try self.names(words, from: 1)
        let job = RespJob(
            count: names.count, bytesMax: RespJob.answerBytesMax, combine: { RespJob.firstError(of: $0) ?? .array($0) },
            plan: { part in .read(names[part]) { .answer($0?.text.map { .bulk($0) } ?? .null) } })
        return .run(job, RespAccess(.read, names), .get, values: names.count)
    }

    mutating func setMany(_ words: RespParser) throws(RespRefusal) -> RespStep {
        let puts = try Self.pairs(words, .mset, in: self.bucket).map { pair in
            ClientRequest.put(PutRequest(id: self.nextID(), name: pair.name, seen: .overwrite, value: pair.value))
        }
        let job = RespJob(
            count: puts.count, combine: { RespJob.failure(ofWrites: $0) ?? .simple("OK") },
            plan: { [puts] in .write(puts[$0], answer: .integer(1)) })
        return .run(job, RespAccess(.write, puts.compactMap(\.name)), .put, values: 0)
    }

    /// `MSETNX`: all keys are held, so that either all values are stored or none.
    func setManyNew(_ words: RespParser) throws(RespRefusal) -> RespStep {
        try self.isolate(.storing(Self.pairs(words, .msetnx, in: self.bucket), .msetnx))
    }

    /// Keys with their values. Of two values for one key the last counts, so all before it are left out.
    static func pairs(
        _ words: RespParser, _ command: RespCommand, in bucket: ByteBuffer
    ) throws(RespRefusal) -> [(name: ObjectName, value: ByteBuffer)] {
        guard words.count % 2 == 1 else { throw .arity(command.rawValue) }
        let names = try Self.names(bucket, stride(from: 1, to: words.count, by: 2).map(words.argument))
        var last: [ObjectName: Int] = [:]
        for (index, name) in names.enumerated() { last[name] = index }
        return names.indices.filter { last[names[$0]] == $0 }.map { (names[$0], words.argument(2 + 2 * $0)) }
    }
}

/// What may follow key and value of a `SET`.
struct RespSetOptions {
    /// How long the value lives, in milliseconds.
    var timeToLive: UInt64?
    /// The moment of its end is over already.
    var isInThePast = false
    var keepsExpiry = false
    var onlyIfNew = false
    var onlyIfThere = false
    var returnsOld = false

    /// Whether what is there decides what is done.
    var mustRead: Bool { self.keepsExpiry || self.onlyIfThere || self.returnsOld || self.isInThePast }

    /// None.
    init() {}

    /// Reads the options from argument `first` on.
    init(
        _ words: RespParser, from first: Int, at now: WallTime, of command: RespCommand = .set
    ) throws(RespRefusal) {
        var index = first
        var hasExpiry = false
        while index < words.count {
            let word = words.word(index)
            index += 1
            switch word {
            case RespParser.packed("NX"): self.onlyIfNew = true
            case RespParser.packed("XX"): self.onlyIfThere = true
            case RespParser.packed("GET"): self.returnsOld = true
            case RespParser.packed("KEEPTTL"): self.keepsExpiry = true
            case RespParser.packed("EX"), RespParser.packed("PX"), RespParser.packed("EXAT"), RespParser.packed("PXAT"):
                guard !hasExpiry, index < words.count else { throw .syntax }
                hasExpiry = true
                try self.readExpiry(words, word, index, at: now, of: command)
                index += 1
            default: throw .syntax
            }
        }
        if self.onlyIfNew && self.onlyIfThere || hasExpiry && self.keepsExpiry { throw .syntax }
    }

    private mutating func readExpiry(
        _ words: RespParser, _ word: UInt64, _ index: Int, at now: WallTime, of command: RespCommand
    ) throws(RespRefusal) {
        let count = try words.integer(index)
        let isInSeconds = word == RespParser.packed("EX") || word == RespParser.packed("EXAT")
        let isMoment = word == RespParser.packed("EXAT") || word == RespParser.packed("PXAT")
        let expiry = RespLife.milliseconds(count, unit: isInSeconds ? 1_000 : 1, isMoment: isMoment, at: now)
        guard count > 0, let milliseconds = expiry else { throw .expiry(command) }
        guard isMoment else {
            self.timeToLive = UInt64(milliseconds)
            return
        }
        self.isInThePast = UInt64(milliseconds) <= now.milliseconds
        self.timeToLive = self.isInThePast ? nil : UInt64(milliseconds) - now.milliseconds
    }
}
