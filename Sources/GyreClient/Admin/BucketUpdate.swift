import GyreAdmin
import GyreBase
package import GyreMessages
import NIOCore

/// A user's change of bucket properties. The Swift client, the command line and HTTP share its rules.
package struct BucketUpdate: Sendable {
    /// Sends a request that changes nothing.
    package typealias Ask = (ClientRequest) async throws(GyreError) -> ClientResponse

    /// The properties that the user has named.
    package var changes: [BucketChange]
    /// Whether to also set the properties that strict mode requires.
    package var makesStrict = false
    /// Whether the conflict mode may change although the bucket has keys.
    package var force = false

    package init(_ changes: [BucketChange]) { self.changes = changes }

    /// Returns the changes to send to the node.
    /// - Throws: `badRequest` if the changes contradict strict mode, or would hide or revive siblings.
    package func checkedChanges(of name: BucketName, ask: Ask) async throws(GyreError) -> [BucketChange] {
        let namesConflictMode = self.changes.contains { if case .siblings = $0 { true } else { false } }
        guard self.makesStrict || namesConflictMode && !self.force else { return self.changes }
        let report = try BucketQuestion.answer(toClient: await ask(BucketQuestion.show(name).requestOfClient()))
        guard let before = report.buckets.first?.properties else { throw GyreClient.unexpectedResponse }
        let changes = self.makesStrict ? try self.strictChanges(after: before, Int(report.replicas)) : self.changes
        var after = before
        for change in changes { after.apply(change) }
        let standard = SiblingRule.standard(of: name.bytes)
        let mode = after.siblings ?? standard
        guard !self.force, mode != (before.siblings ?? standard), try await Self.hasKeys(name, ask) else {
            return changes
        }
        let danger =
            mode == .lastWriteWins
            ? "conflicts=lww would hide their siblings" : "conflicts=siblings could bring overwritten values back"
        throw GyreError(
            .badRequest, "bucket '\(String(buffer: name.bytes))' has keys, and \(danger); nothing was changed",
            try: "set the conflict mode before the first write, or pass force: true",
            command: "set the conflict mode before the first write, or run 'gyre bucket set' with --force")
    }

    private func strictChanges(after before: BucketProperties, _ replicas: Int) throws(GyreError) -> [BucketChange] {
        let majority = replicas / 2 + 1
        func count(_ size: QuorumSize) -> Int { size.resolved(replicas: replicas) ?? 0 }
        for change in self.changes {
            let isWeaker =
                switch change {
                case .reads(let size), .writes(let size): count(size) < majority
                case .siblings(let rule): rule != .lastWriteWins
                case .sloppy(let isSloppy): isSloppy != false
                case .replicas, .primaryReads, .primaryWrites, .timeToLive, .home: false
                }
            guard !isWeaker else {
                throw GyreError(
                    .badRequest, "another property in the request contradicts strict mode; nothing was changed",
                    try: "omit it; a strict bucket has conflicts=lww, sloppy=off, and r and w of at least \(majority)")
            }
        }
        let required: [BucketChange] = [
            .siblings(.lastWriteWins), .sloppy(false),
            .reads(count(before.reads) > majority ? before.reads : .quorum),
            .writes(count(before.writes) > majority ? before.writes : .quorum),
        ]
        return required + self.changes
    }

    private static func hasKeys(_ name: BucketName, _ ask: Ask) async throws(GyreError) -> Bool {
        var request = ListRequest(bucket: name.bytes, limit: 1)
        do throws(GyreError) {
            while case .listed(let page) = try await ask(.list(request)) {
                guard page.names.isEmpty else { return true }
                guard let next = page.next else { return false }
                request.from = next
            }
        } catch {
            var error = error
            error.message = "cannot check whether the bucket has keys: \(error.causeText); nothing was changed"
            if error.isDenied { error.commandHint = "use a user who may list the bucket, or add --force" }
            throw error
        }
        throw GyreClient.unexpectedResponse
    }
}

extension GyreClient {
    /// Like the public `setBucket`, but can also set the properties that strict mode requires.
    package func setBucket(
        _ name: String, _ properties: [BucketProperty], makesStrict: Bool, force: Bool, timeout: Duration? = nil
    ) async throws(GyreError) -> Bucket {
        guard properties.count <= BucketChange.countMax else {
            throw GyreError(.badRequest, "at most \(BucketChange.countMax) properties can be set in one request")
        }
        let bucket = try Self.bucketName(name)
        var update = BucketUpdate(properties.map(\.change))
        update.makesStrict = makesStrict
        update.force = force
        let checkTimeout = timeout ?? self.options.timeout * Self.timeoutFactor
        let changes = try await update.checkedChanges(of: bucket) { request throws(GyreError) in
            try await self.call(request, timeout: checkTimeout)
        }
        return try Self.bucket(in: await self.ask(BucketQuestion.set(bucket, changes), timeout: timeout))
    }
}
