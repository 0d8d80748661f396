import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// `SORT` and `SORT_RO`. The keys that `BY` and `GET` refer to are added to the transaction, like the undeclared keys
/// of a script.
struct Sort {
    static let commands: [Command] = [
        Self.command("sort", [.write, .denyOOM]), Self.command("sort_ro", .readOnly),
    ]

    /// The limit on the total size of the names and weights that one command looks up.
    private static let lookupBytesMax = 64 << 20

    /// The pattern after `BY` or `GET`.
    private enum Pattern {
        case element
        case nothing
        /// Refers to a string or a hash field. Its key is the pattern's prefix, the element and the pattern's suffix.
        case key(ByteBufferView, ByteBufferView, field: ByteBuffer?)

        init(_ text: ByteBuffer, isGet: Bool) {
            let bytes = text.readableBytesView
            guard let star = bytes.firstIndex(of: UInt8(ascii: "*")) else {
                self = isGet && Keyword(text) == "#" ? .element : .nothing
                return
            }
            let rest = bytes[(star + 1)...]
            let arrow = rest.indices.dropLast(2).first {
                rest[$0] == UInt8(ascii: "-") && rest[$0 + 1] == UInt8(ascii: ">")
            }
            self = .key(
                bytes[..<star], rest[..<(arrow ?? rest.endIndex)], field: arrow.map { ByteBuffer(rest[($0 + 2)...]) })
        }

        var isKey: Bool { if case .key = self { true } else { false } }
    }

    private var by = Pattern.element
    private var gets: [Pattern] = []
    private var (offset, count) = (0, Int.max)
    private var (isDescending, isByBytes) = (false, false)
    /// The position of the key after `STORE`.
    private var destination: Int?
    private var lookupBytes = 0

    private static func command(_ name: String, _ flags: Command.Flags) -> Command {
        let parse = { @Sendable (arguments: Arguments) in try Sort(arguments, mayStore: flags.contains(.write)) }
        return Command(
            name, arity: -2, flags, keys: .first(and: { try parse($0).destination }),
            refine: { arguments, flags in
                guard let sort = try? parse(arguments) else { return }
                if sort.destination == nil { flags.remove(.write) }
                if sort.by.isKey || sort.gets.contains(where: \.isKey) { flags.insert(.readsAnyKey) }
            },
            handler: .data { arguments, transaction in
                var sort = try parse(arguments)
                return try sort.run(in: &transaction)
            })
    }

    private init(_ arguments: Arguments, mayStore: Bool) throws {
        var options = OptionReader(arguments, from: 2)
        while let option = options.next() {
            switch option {
            case "ASC", "DESC": self.isDescending = option == "DESC"
            case "ALPHA": self.isByBytes = true
            case "BY": self.by = Pattern(arguments[try options.take()], isGet: false)
            case "GET": self.gets.append(Pattern(arguments[try options.take()], isGet: true))
            case "STORE" where mayStore: self.destination = try options.take()
            case "LIMIT":
                let index = try options.take(2)
                let (offset, count) = (try arguments.integer(index), try arguments.integer(index + 1))
                (self.offset, self.count) = (Int(max(0, offset)), count < 0 ? .max : Int(count))
            default: throw ReplyError.syntax
            }
        }
    }

    private mutating func run(in transaction: inout Transaction) throws -> Reply {
        guard let page = try self.page(in: &transaction),
            let values = try self.gets.isEmpty
                ? page.map(Optional.some) : self.lookUp(self.gets, page, in: &transaction)
        else { return .null }
        guard self.destination != nil else { return .array(values.map(Reply.value)) }
        let rights = transaction.sealingTable?.rights(in: transaction[1].name.bucket)
        var marks = ListMarks(
            for: Collection(.list), rights: rights, rule: transaction.sealingRule, seed: transaction.random.next())
        try Members.store(.list, "sortstore", key: 1, in: &transaction) { list in
            list.push(values.map { $0 ?? ByteBuffer() }, isFront: false) { marks.next() }
        }
        return .count(values.count)
    }

    /// Returns the sorted elements within `LIMIT`, or nil if more keys have to be read first.
    private mutating func page(in transaction: inout Transaction) throws -> [ByteBuffer]? {
        let kind = transaction.key.kind ?? .list
        guard [.list, .set, .sorted].contains(kind) else { throw KeyError.wrongType }
        let all = try transaction.key.collection(kind)
        func elements(_ places: Range<Int>) -> [ByteBuffer] {
            kind == .sorted
                ? all.ranking[places].map(\.member) : places.map { kind == .list ? all[$0].value : all[$0].key }
        }
        let size = all.count(at: 0)
        let shown = (0..<size).dropFirst(self.offset).prefix(self.count)
        // Redis sorts a set by its bytes in spite of `BY nosort` if a script or a key receives the result.
        if case .nothing = self.by, kind == .set, self.destination == nil, !transaction.isInScript,
            size <= MemberOrder.integerSetMax, let numbers = MemberOrder.integerSet(elements(0..<size))
        {
            return Array(numbers[shown])
        }
        let places = self.isDescending ? size - shown.upperBound..<size - shown.lowerBound : shown
        let page: [ByteBuffer]
        if case .nothing = self.by {
            page = elements(places)
        } else {
            let unsorted = elements(0..<size)
            guard
                let weights = try self.by.isKey
                    ? self.lookUp([self.by], unsorted, in: &transaction) : unsorted.map(Optional.some)
            else { return nil }
            page = try self.order(unsorted, by: weights)[places].map { unsorted[$0] }
        }
        return self.isDescending ? page.reversed() : page
    }

    /// Returns the indices of the elements, sorted by ascending weight.
    private mutating func order(_ elements: [ByteBuffer], by weights: [ByteBuffer?]) throws -> [Int] {
        guard !self.isByBytes else {
            try self.charge(weights.reduce(0) { $0 + ($1?.readableBytes ?? 0) })
            return elements.indices.sorted { a, b in
                weights[b].map { b in weights[a].map { Collection.order($0, b) < 0 } ?? true } ?? false
            }
        }
        let scores = try weights.map { weight -> Double in
            guard let weight, weight.readableBytes > 0 else { return 0 }
            guard let score = Double(text: weight) else {
                throw ReplyError("ERR One or more scores can't be converted into double")
            }
            return score
        }
        return elements.indices.sorted {
            scores[$0] == scores[$1] ? Collection.order(elements[$0], elements[$1]) < 0 : scores[$0] < scores[$1]
        }
    }

    /// Returns the value of each pattern for each element, or nil if more keys have to be read first.
    private mutating func lookUp(_ patterns: [Pattern], _ elements: [ByteBuffer], in transaction: inout Transaction)
        throws
        -> [ByteBuffer?]?
    {
        try self.charge(patterns.count * elements.count * 64)
        var (values, missing) = ([ByteBuffer?](), Set<ObjectName>())
        var strings = StringReader()
        for element in elements {
            for pattern in patterns {
                guard case .key(let prefix, let suffix, let field) = pattern else {
                    if case .element = pattern { values.append(element) } else { values.append(nil) }
                    continue
                }
                var key = ByteBuffer(bytes: prefix)
                key.writeImmutableBuffer(element)
                key.writeBytes(suffix)
                try self.charge(key.readableBytes + (field?.readableBytes ?? 0))
                let name = try? ObjectName(bucket: transaction.key.name.bucket, key: key)
                var found = name.flatMap { transaction.key(named: $0) }
                if let name, found == nil { missing.insert(name) }
                guard missing.count < TransactionLimits.keysMax else {
                    throw ReplyError(limit: "TOOLARGE SORT can read at most \(TransactionLimits.keysMax) keys")
                }
                do {
                    if let field {
                        values.append(try found?.member(field, .hash))
                    } else {
                        values.append(try found.flatMap { try strings.read($0) })
                    }
                } catch KeyError.wrongType { values.append(nil) }
            }
        }
        transaction.missing = missing.sorted()
        return missing.isEmpty ? values : nil
    }

    private mutating func charge(_ bytes: Int) throws {
        self.lookupBytes += bytes
        guard self.lookupBytes <= Self.lookupBytesMax else {
            throw ReplyError(
                limit: "TOOLARGE the BY and GET lookups of one SORT are limited to \(Self.lookupBytesMax >> 20) MiB")
        }
    }
}
