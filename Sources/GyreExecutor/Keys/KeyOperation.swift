public import GyreBase
public import GyreCausality
public import GyreMessages
import NIOCore

/// Validates and applies a `KeyOperation`. HTTP, the command line and the Swift client share these rules.
extension KeyOperation {
    /// The reason why the operation is invalid regardless of the key's value, or nil if it is valid.
    public var objection: Failure? {
        guard case .change(let change) = self else { return nil }
        guard change.edits.count <= CollectionChange.editsMax else {
            return .tooLarge(.collectionBytes, Collection.bytesMax)
        }
        for case .score(_, let score) in change.edits where score.isNaN {
            return .badRequest("a score must be a number")
        }
        for case .put(_, _, let expiry?) in change.edits where expiry == 0 || expiry > Int64.max {
            return .badRequest("the expiry of a field must be between 1 and \(Int64.max)")
        }
        return nil
    }

    /// Changes `key`, judging expiries by the time at which it was read. After a failure the key is unchanged.
    /// - Returns: the outcome, with the context that was read. See `KeyOutcome.written`.
    public func apply(
        to key: inout KeyState, random: inout SeededRandom, rights: SealingRights? = nil,
        rule: SealingRule = SealingRule()
    ) throws(Failure) -> KeyOutcome {
        if let objection = self.objection { throw objection }
        guard key.stored?.siblings.count ?? 0 <= 1 else { throw .unresolvedSiblings }
        switch self {
        case .increment(let amount):
            guard key.stored?.version.metadata.hasTerms != true else {
                throw .badRequest(
                    "the value has index terms, which a counter cannot keep; write the new value with a put")
            }
            return .incremented(sum: try Failure.on { () throws(KeyError) in try key.increment(by: amount) })
        case .change(let change):
            var members = try change.target(in: &key)
            if members.kind == .list {
                var marks = ListMarks(for: members, rights: rights, rule: rule, seed: random.next())
                change.apply(toList: &members, marks: &marks)
            } else {
                try change.checkTypedFields(of: members, at: key.now)
                try change.apply(to: &members, at: key.now)
            }
            try Failure.on { () throws(KeyError) in try key.change(members.kind) { $0 = members } }
            let listing = change.returnsMembers ? MemberListing(members, at: key.now) : nil
            return .changed(context: key.context, members: listing)
        }
    }
}

extension CollectionChange {
    /// The collection that is changed, which is empty if the key does not exist.
    fileprivate func target(in key: inout KeyState) throws(Failure) -> Collection {
        let members: Collection
        if let kind = self.kind {
            members = try Failure.on { () throws(KeyError) in try key.collection(kind) }
        } else {
            members = try key.anyCollection(else: self.edits.lazy.compactMap(\.kind).first ?? .set)
        }
        guard members.kind != .stream, self.edits.allSatisfy({ $0.kind == nil || $0.kind == members.kind }) else {
            throw .badRequest(
                "the operation does not match the type of the collection: you can add members to a set, "
                    + "put fields in a hash, set scores in a sorted set, and append elements to a list")
        }
        return members
    }

    /// Refuses to overwrite or remove a register through the name of a counter, or the reverse.
    fileprivate func checkTypedFields(of hash: Collection, at now: UInt64) throws(Failure) {
        for field in self.typedFields {
            guard let value = hash.value(of: field.name, at: now) else { continue }
            let isCounter = hash.isNumber(field.name) && Counter.number(value) != nil
            guard isCounter != field.isCounter else { continue }
            let name = String(buffer: field.name).prefix(100)
            let stored = "'\(name)_\(isCounter ? "counter" : "register")'"
            throw .badRequest(
                "'\(name)_\(field.isCounter ? "counter" : "register")' would be stored in the same hash field as "
                    + "\(stored); use another name, or remove \(stored) first")
        }
    }

    /// Applies the edits to a set, a hash or a sorted set.
    fileprivate func apply(to members: inout Collection, at now: UInt64) throws(Failure) {
        let before = members
        var removedPrefixes: Set<ByteBuffer> = []
        func remove(_ name: ByteBuffer) {
            if let seen = self.seen { members.remove(name, seenBy: seen) } else { members.remove(name, at: now) }
        }
        for edit in self.edits {
            switch edit {
            case .add(let member): members.put(member)
            case .put(let field, let value, let expiry): members.put(field, value, until: expiry)
            case .increment(let field, let amount):
                do throws(KeyError) { try members.increment(field, by: amount, at: now) } catch {
                    let cause = error == .overflow ? "the sum would overflow 64 bits" : "it is not a 64-bit integer"
                    throw .badRequest("cannot increment '\(String(buffer: field).prefix(100))': \(cause)")
                }
            case .score(let member, let score): members.put(member, ByteBuffer(string: score.text))
            case .remove(let name): remove(name)
            case .removeFields(let prefix):
                // Process each prefix once, so that repeating it cannot make the node scan the hash again and again.
                guard removedPrefixes.insert(prefix).inserted else { continue }
                for place in before.place(of: prefix)..<before.count(at: 0) {
                    guard before[place].key.readableBytesView.starts(with: prefix.readableBytesView) else { break }
                    remove(before[place].key)
                }
            case .push: preconditionFailure("an element was pushed onto a collection that is not a list")
            }
        }
    }

    /// Applies the edits to a list in one pass over it, however many of them are removals.
    fileprivate func apply(toList list: inout Collection, marks: inout ListMarks) {
        var lastRemoval: [ByteBuffer: Int] = [:]
        for case (let index, .remove(let element)) in self.edits.enumerated() { lastRemoval[element] = index }
        if !lastRemoval.isEmpty {
            let before = list
            before.forEach(at: 0) { place, element in
                if lastRemoval[element] != nil { list.remove(place, at: 0) }
                return true
            }
        }
        // An element that a later edit removes is not pushed at all.
        for case (let index, .push(let element, let isFront)) in self.edits.enumerated()
        where index > lastRemoval[element] ?? -1 {
            list.settle()
            list.push([element], isFront: isFront) { marks.next() }
        }
    }
}

extension KeyOutcome {
    /// Returns this outcome with its context replaced by `context`, the key's context after the write.
    public func written(_ context: VersionVector) -> KeyOutcome {
        guard case .changed(_, let members) = self else { return self }
        return .changed(context: context, members: members)
    }
}

extension KeyState {
    /// Returns the collection of any type, or an empty collection of `kind` if the key does not exist.
    public mutating func anyCollection(else kind: Collection.Kind) throws(Failure) -> Collection {
        guard self.kind != nil || !self.exists else {
            throw .badRequest("the value is not a set, hash, sorted set or list")
        }
        do { return try self.collection(self.kind ?? kind) } catch { throw Failure(error) }
    }
}

extension MemberListing {
    /// Lists the members that are visible at `now`, in milliseconds since 1970.
    public init(_ collection: Collection, at now: UInt64) {
        var members: [Member] = []
        let count = collection.shownCount(at: now)
        let isList = collection.kind == .list
        let isHash = collection.kind == .hash
        collection.forEach(at: now) { key, value in
            guard members.count < count else { return false }
            members.append(
                Member(name: isList ? ByteBuffer() : key, value: value, isNumber: isHash && collection.isNumber(key)))
            return true
        }
        self.init(kind: collection.kind, members: members)
    }
}

extension Failure {
    /// Converts a `KeyError` to the failure that clients of every protocol except Redis receive.
    public init(_ error: KeyError) {
        self =
            switch error {
            case .wrongType: .badRequest("the key holds a value of a different type")
            case .notInteger: .badRequest("cannot increment: the value is not a 64-bit integer")
            case .overflow: .badRequest("the sum would overflow 64 bits; nothing was added")
            case .valueTooLarge(let limit): .tooLarge(.valueBytes, limit)
            case .collectionTooLarge: .tooLarge(.collectionBytes, Collection.bytesMax)
            case .largeCollection(.full): .tooLarge(.collectionBytes, CollectionLimits.large.bytesMax)
            case .largeCollection(let error): .badRequest(error.description)
            case .listTooLarge, .longList, .needsOwners: .longList
            case .corrupt, .deferred: .corrupt
            }
    }

    fileprivate static func on<Value>(_ body: () throws(KeyError) -> Value) throws(Failure) -> Value {
        do { return try body() } catch { throw Failure(error) }
    }
}
