import GyreBase
public import GyreCausality
public import GyreMessages
import NIOCore

extension Executor {
    /// Runs a client's commit. The reply is `stored`, `exists` for a conflict, or another failure.
    public func commit(_ commit: ClientCommit, then: @escaping (ClientResponse) -> Void) {
        if let failure = ClientCommitWork.objection(to: commit) {
            return then(.failed(failure))
        }
        self.run(ClientCommitWork(commit, then: then), on: commit.names, [.exclusive, .atomic, .headOnly])
    }
}

/// Validates the reads of an optimistic transaction under locks, and does its writes.
private final class ClientCommitWork: Work {
    private let commit: ClientCommit
    private let reply: (ClientResponse) -> Void
    private var hasConflict = false

    init(_ commit: ClientCommit, then reply: @escaping (ClientResponse) -> Void) {
        self.commit = commit
        self.reply = reply
    }

    /// Returns the reason to reject the commit before any key is locked, or nil if there is none.
    static func objection(to commit: ClientCommit) -> Failure? {
        let count = Set(commit.names).count
        guard count > 0 else { return .badRequest("a transaction must include at least one key") }
        guard count <= TransactionLimits.keysMax else { return .tooLarge(.transactionKeys, TransactionLimits.keysMax) }
        let valueBytesMax = KeyState.valueBytesMax
        for write in commit.writes {
            guard let value = write.value else { continue }
            guard value.readableBytes <= valueBytesMax else { return .tooLarge(.valueBytes, valueBytesMax) }
            if let objection = write.metadata.objectionToUserValue { return objection }
        }
        return nil
    }

    func apply(to transaction: inout Transaction) -> Progress {
        for read in self.commit.reads {
            transaction.bind([read.name])
            self.hasConflict = transaction.key.isChanged(since: read.version)
            if self.hasConflict { return .done }
        }
        for write in self.commit.writes {
            transaction.bind([write.name])
            guard let value = write.value else {
                transaction.key.remove()
                transaction.notify(.generic, "del")
                continue
            }
            transaction.noteAddition()
            let now = transaction.key.now
            let exact = write.exactExpiry.map { max($0.milliseconds, now + 1) }
            let ttl = write.timeToLiveMilliseconds ?? transaction.key.defaultTTL ?? PutRequest.forever
            let expiry: UInt64? = exact ?? (ttl == PutRequest.forever ? nil : now + min(ttl, UInt64.max - now))
            do { try transaction.key.store(value, expiry: expiry, metadata: write.metadata) } catch {
                return .abandoned
            }
            transaction.notify(.string, "set")
            if expiry != nil, write.timeToLiveMilliseconds != nil { transaction.notify(.generic, "expire") }
        }
        return .done
    }

    func restart() { self.hasConflict = false }

    func finish(_ error: ExecutionError?) {
        if self.hasConflict { return self.reply(.failed(.conflict)) }
        if let error { return self.reply(.failed(Self.failure(for: error))) }
        self.reply(.stored(context: VersionVector(), acks: 0, needed: 0))
    }

    /// A client retries the commit after `overloaded`, so only errors that had no effect are mapped to it.
    private static func failure(for error: ExecutionError) -> Failure {
        switch error {
        case .failed(let failure): failure
        case .partial: .timeout
        case .notRun, .lockLost, .busy: .overloaded
        case .tooLarge: .tooLarge(.transactionBytes, TransactionLimits.bytesMax)
        case .key(.corrupt): .corrupt
        case .key, .abandoned: .badRequest("a key of the transaction cannot be written; nothing was changed")
        case .notAtomic: .notAtomic
        }
    }
}

extension VersionMetadata {
    /// The reason why a user's value cannot be stored with this metadata, or nil if it can. Nodes would otherwise
    /// interpret the value as an internal encoding.
    public var objectionToUserValue: Failure? {
        if Collection.Kind(self) != nil {
            return .badRequest("the content type '\(String(buffer: self.contentType))' is reserved for collections")
        }
        guard self.fields.contains(where: { $0.name.readableBytesView.first == 0 }) else { return nil }
        return .badRequest("metadata field names that begin with a zero byte are reserved for internal use")
    }
}
