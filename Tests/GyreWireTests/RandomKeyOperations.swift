import GyreCausality
import GyreMessages

/// Key operations and their replies.
extension RandomFrames {
    mutating func keyOperationRequest() -> KeyOperationRequest {
        var request = KeyOperationRequest(self.keyOperation(), on: self.name())
        request.reads = self.quorum()
        request.primaryReads = self.quorum()
        request.writes = self.quorum()
        request.primaryWrites = self.quorum()
        request.takesLock = self.coin()
        request.readTimeoutMilliseconds = self.coin() ? self.word32() : nil
        return request
    }

    mutating func keyOutcome() -> KeyOutcome {
        let members = (0..<self.below(5)).map { _ in
            MemberListing.Member(name: self.bytes(max: 20), value: self.bytes(max: 20), isNumber: self.coin())
        }
        let listing = MemberListing(kind: self.pick(Collection.Kind.allCases), members: members)
        let outcomes: [KeyOutcome] = [
            .incremented(sum: self.signed()), .changed(context: self.context(), members: nil),
            .changed(context: self.context(), members: listing), .readTimedOut,
        ]
        return self.pick(outcomes)
    }

    private mutating func keyOperation() -> KeyOperation {
        guard self.below(4) > 0 else { return .increment(by: self.signed()) }
        let kind = self.coin() ? self.pick(Collection.Kind.allCases) : nil
        let edits = (0..<self.below(6)).map { _ in self.memberEdit() }
        let seen = self.coin() ? self.context() : nil
        return .change(CollectionChange(kind: kind, edits: edits, seen: seen, returnsMembers: self.coin()))
    }

    private mutating func memberEdit() -> MemberEdit {
        let name = self.bytes(max: 20)
        let scores: [Double] = [0, -1.5, .infinity, -.infinity, Double(self.signed())]
        let edits: [MemberEdit] = [
            .add(name), .put(field: name, value: self.bytes(max: 20), expiry: self.coin() ? self.number() : nil),
            .increment(field: name, by: self.signed()), .score(member: name, self.pick(scores)),
            .push(name, isFront: self.coin()), .remove(name), .removeFields(prefix: name),
        ]
        return self.pick(edits)
    }

    private mutating func signed() -> Int64 { Int64(bitPattern: self.coin() ? self.number() : ~self.number()) }
}
