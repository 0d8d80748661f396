import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// What is said about listings.
extension RandomFrames {
    mutating func listing() -> PeerMessage {
        let tag = self.number()
        guard self.coin() else {
            let groups = Set((0..<self.below(5)).map { _ in self.position() }).sorted()
            let scopes: [ListScope] = [
                .held, .living(), .living(count: 11), .groups(groups), .authors(ring: self.number()),
            ]
            return .list(
                tag: tag,
                ListQuestion(
                    from: self.position(), last: Token(rawValue: self.number()),
                    bucket: self.coin() ? self.bytes(max: 40) : nil, prefix: self.bytes(max: 40),
                    scope: scopes[Int(self.below(4))]))
        }
        guard self.coin() else { return .listed(tag: tag, .refused) }
        guard self.coin() else {
            return .listed(tag: tag, .authors(self.context(), next: self.coin() ? self.position() : nil))
        }
        let entries = (0..<self.below(5)).map { _ in NamedRecord(name: self.name(), record: self.bytes(max: 60)) }
        return .listed(tag: tag, .page(entries, next: self.coin() ? self.position() : nil))
    }

    mutating func listRequest() -> ListRequest {
        ListRequest(
            bucket: self.coin() ? self.bytes(max: 40) : nil, prefix: self.bytes(max: 40), from: self.position(),
            limit: self.word32())
    }

    mutating func listedNames() -> ListedNames {
        ListedNames(
            names: (0..<self.below(6)).map { _ in self.bytes(max: 60) }, next: self.coin() ? self.position() : nil)
    }

    mutating func clearRequest() -> ClearRequest {
        var request = ClearRequest(
            bucket: self.bytes(max: 40), prefix: self.bytes(max: 40), moment: self.moment(), from: self.position(),
            end: self.coin() ? self.position() : nil)
        request.isSurvey = request.moment.isExact && self.coin()
        return request
    }

    mutating func clearedKeys() -> ClearedKeys {
        ClearedKeys(
            deleted: self.number(), next: self.coin() ? self.position() : nil,
            authors: self.coin() ? self.context() : VersionVector())
    }

    mutating func moment() -> Moment {
        var moment = Moment(unissued: self.context(), date: HybridTime(rawValue: self.number()), isExact: self.coin())
        if moment.isExact { moment.absent = self.context().entries.map(\.node) }
        return moment
    }

    private mutating func position() -> ListPosition { ListPosition(of: Token(rawValue: self.number())) }
}
