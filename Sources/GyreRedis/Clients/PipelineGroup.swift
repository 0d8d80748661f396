import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages

/// How a waiting command can become part of a `Batch`.
enum Joinable {
    /// A `GET` or `SET` that bypasses the executor. Its part is built only if a batch needs it.
    case plain(ObjectName)
    indirect case part(Batch.Part)
    /// A transaction or a script. If `isExec`, the reply is an array of the replies of the parts.
    case batch(Batch, isExec: Bool)

    var partCount: Int { if case .batch(let batch, _) = self { batch.parts.count } else { 1 } }
    var isExec: Bool { if case .batch(_, let isExec) = self { isExec } else { false } }
    /// Whether the command may use keys that it has not declared.
    var hasScript: Bool { if case .batch(let batch, _) = self { batch.hasScript } else { false } }

    /// The tokens of the keys that the command declares.
    var tokens: SmallArray<Token> {
        switch self {
        case .plain(let name):
            var tokens = SmallArray<Token>()
            tokens.append(name.token)
            return tokens
        case .part(.command(_, _, let names)): return SmallArray(names.lazy.map(\.token))
        case .part: return SmallArray()
        case .batch(let batch, _): return SmallArray(batch.names.lazy.map(\.token))
        }
    }
}

extension PendingCommand {
    /// The user whose rights apply to a waiting command.
    fileprivate var user: User? { if case .batch(let batch, _) = self.joinable { batch.user } else { self.call?.user } }
}

/// Waiting commands of one connection that run as one transaction. This keeps their order and needs only one commit.
///
/// A group that begins with a read has only reads. They take no locks, and are confirmed as one snapshot. Plain `GET`s
/// first try a read round, which needs only one request.
struct PipelineGroup {
    struct Member {
        let command: PendingCommand
        let partCount: Int
        let isExec: Bool
        /// How to start the command on its own if the group ends without having run it.
        let start: PendingCommand.Start
    }

    /// The maximum number of keys that the commands may declare together.
    private static let keysMax = 1_024
    private static let partsMax = 2_048
    /// The maximum total size of the commands' arguments.
    private static let bytesMax = 4 << 20
    /// The maximum number of consecutive plain `SET`s in available mode. A longer series is cheaper to run individually.
    private static let plainSetsMax = 16
    /// A command runs on its own after this many of its groups have failed. Otherwise each failing command of a
    /// pipeline would cost a transaction on the keys of all later ones.
    private static let failedGroupsMax: UInt8 = 3

    private(set) var members: [Member] = []
    private var user: User?
    private var tokens: Set<Token> = []
    private var keyCount = 0
    private var partCount = 0
    private var bytes = 0
    /// How many plain `SET`s are at the end of `members`.
    private var plainSets = 0
    /// How many reads at the end of `members` would make the group lock further keys.
    private var extraReads = 0
    private let isReadOnly: Bool

    /// Collects `leader`, which may start now, and the following commands that can start with it.
    init(leader: PendingCommand, in pipeline: Pipeline) {
        self.isReadOnly = !leader.access.isWrite
        self.user = leader.user
        self.members.reserveCapacity(min(pipeline.count, Self.keysMax))
        if !self.isReadOnly { self.tokens.reserveCapacity(min(pipeline.count, Self.keysMax)) }
        // The accesses of the unfinished commands that are not in the group.
        var outside: [KeyAccess] = []
        for (command, access) in pipeline.unfinished {
            if command === leader || !self.members.isEmpty, self.admit(command, access, besides: outside) {
                guard self.plainSets > Self.plainSetsMax else { continue }
                self.members.removeLast(self.plainSets)
                return
            }
            guard !access.isWrite, !access.isStrict else { break }
            outside.append(access)
        }
        // No write depends on these reads, so they form the next group, which needs no locks.
        if !self.isReadOnly { self.members.removeLast(self.extraReads) }
    }

    /// Adds a command if it can begin now as a part of the group.
    private mutating func admit(_ command: PendingCommand, _ access: KeyAccess, besides outside: [KeyAccess]) -> Bool {
        guard let start = command.start, let joinable = command.joinable else { return false }
        guard command.user === self.user else { return false }
        guard !self.isReadOnly || access.mode == .read, !outside.contains(where: access.follows) else { return false }
        let tokens = joinable.tokens
        // Reads take no locks, so a group of them need not know which keys repeat.
        let new = self.isReadOnly ? tokens.count : tokens.count { !self.tokens.contains($0) }
        let isExtraRead = access.mode == .read && (new > 0 || joinable.hasScript || self.extraReads > 0)
        // In available mode, such a read need not keep its order.
        if isExtraRead, !access.isStrict { return false }
        guard self.keyCount + new <= Self.keysMax, self.partCount + joinable.partCount <= Self.partsMax,
            self.bytes + command.request.bytes <= Self.bytesMax
        else { return false }
        self.members.append(
            Member(command: command, partCount: joinable.partCount, isExec: joinable.isExec, start: start))
        if !self.isReadOnly { for token in tokens { self.tokens.insert(token) } }
        self.keyCount += new
        self.partCount += joinable.partCount
        self.bytes += command.request.bytes
        self.plainSets = access.isPlainSet ? self.plainSets + 1 : 0
        self.extraReads = isExtraRead ? self.extraReads + 1 : 0
        return true
    }

    /// Whether the commands gain from running together. Plain `SET`s overlap anyway, and single commands of one key
    /// share the queue of that key.
    var isWorthwhile: Bool {
        guard self.members.count > 1, let first = self.members.first?.command.access else { return false }
        return self.members.dropFirst().contains { member in
            let access = member.command.access
            return access.mode == .read || access.isWrite && access.follows(first)
        }
    }

    /// The keys for a read round. Nil unless all commands are plain `GET`s that may run and have not missed a round.
    var roundNames: [ObjectName]? {
        guard self.isReadOnly else { return nil }
        var names: [ObjectName] = []
        names.reserveCapacity(self.members.count)
        let rights = self.user?.rights()
        for member in self.members {
            guard case .plain(let name) = member.command.joinable, !member.command.hasMissedRound else { return nil }
            guard rights == nil || member.command.call?.refusal == nil else { return nil }
            names.append(name)
        }
        return names
    }

    /// All commands as one batch.
    func batch(_ service: RedisService) -> Batch {
        var parts: [Batch.Part] = []
        var calls: [Call] = []
        var ends: [Batch.CommandEnd] = []
        parts.reserveCapacity(self.partCount)
        calls.reserveCapacity(self.partCount)
        ends.reserveCapacity(self.partCount)
        for member in self.members {
            switch (member.command.joinable, member.command.call) {
            case (.batch(let batch, _)?, _):
                parts += batch.parts
                calls += batch.calls
                ends += repeatElement(.none, count: batch.parts.count - 1)
                ends.append(.ofBatch)
                continue
            case (.plain(let name)?, let call?):
                parts.append(.command(call.command, call.arguments, [name]))
                calls.append(call)
            case (.part(let part)?, let call?):
                parts.append(part)
                calls.append(call)
            default: preconditionFailure("a member of a group cannot join a batch")
            }
            ends.append(.ofCommand)
        }
        let batch = Batch(parts, calls, of: calls[0].user, isReadOnly: self.isReadOnly, service)
        batch.commandEnds = ends
        return batch
    }

    /// Decides which commands must run on their own after the transaction has failed without effect. If `failedPart` is
    /// known, the other commands may form new groups.
    func dissolve(failedPart: Int?) {
        var start = 0
        for member in self.members {
            let places = start..<start + member.partCount
            start = places.upperBound
            member.command.failedGroups += 1
            let isSuspect = failedPart.map { places.contains($0) } ?? true
            if isSuspect || member.command.failedGroups == Self.failedGroupsMax { member.command.joinable = nil }
        }
    }
}

extension Client {
    /// Starts `leader` together with the following commands. Returns false if it should start on its own.
    func beginGroup(with leader: PendingCommand) -> Bool {
        guard leader.joinable != nil, leader.access.isWrite || leader.access.isStrict else { return false }
        let group = PipelineGroup(leader: leader, in: self.pipeline)
        guard group.isWorthwhile else { return false }
        let beganAt = self.service.host.instant
        for member in group.members {
            let command = member.command
            command.start = nil
            command.startedAt = beganAt
            // A later write of the same key must not enter that key's queue while the transaction runs.
            var access = KeyAccess(.update, token: command.access.token)
            if command.access.isStrict { access.makeStrict() }
            if command.access.isWrite { self.pipeline.touch(command, access) }
        }
        if let names = group.roundNames {
            self.beginRound(of: group, names)
            return true
        }
        let batch = group.batch(self.service)
        self.runningGroups += 1
        batch.run { result in
            self.runningGroups -= 1
            batch.noteWrites(in: &self.written)
            let replies = self.replies(of: group, result, took: self.service.host.instant.since(beganAt))
            self.end(group, replies: replies)
        }
        return true
    }

    /// Runs a group of `GET`s as a read round. From the first one that it does not serve, they form a new group.
    private func beginRound(of group: PipelineGroup, _ names: [ObjectName]) {
        let host = self.service.host
        var replies = [Reply](repeating: .null, count: names.count)
        var progress = (waiting: names.count, served: names.count)
        host.readRound(names) { place, response in
            var reply: Reply?
            switch host.bounded(response) {
            case .found, .notFound: reply = Reply(plain: response)
            default: break
            }
            if let reply { replies[place] = reply } else { progress.served = min(progress.served, place) }
            progress.waiting -= 1
            guard progress.waiting == 0 else { return }
            replies.removeSubrange(progress.served...)
            for member in group.members.dropFirst(progress.served) { member.command.hasMissedRound = true }
            self.end(group, replies: replies)
        }
    }

    /// Returns the replies of the finished commands, which are a prefix of the group.
    private func replies(of group: PipelineGroup, _ result: Result<[Reply], Batch.Refusal>, took: TimeSpan) -> [Reply] {
        switch result {
        case .success(let all):
            var rest = all[...]
            var replies: [Reply] = []
            for member in group.members where !rest.isEmpty {
                let partReplies = rest.prefix(member.partCount)
                precondition(partReplies.count == member.partCount, "a batch has ended within a command")
                rest = rest.dropFirst(partReplies.count)
                replies.append(member.isExec ? .array(Array(partReplies)) : partReplies[partReplies.startIndex])
            }
            return replies
        case .failure(let refusal):
            // Without a cause, the batch was refused before it reached the executor.
            guard refusal.cause?.mayBeCausedByOneCommand(after: took) ?? true else {
                return group.members.map { _ in refusal.reply }
            }
            group.dissolve(failedPart: refusal.failedPart)
            return []
        }
    }

    /// Completes the commands that have replies. The others wait again.
    private func end(_ group: PipelineGroup, replies: [Reply]) {
        let left = group.members.dropFirst(replies.count).filter { self.pipeline.contains($0.command) }
        // The commands in `left` keep their `update` access, or a new command could overtake those that wait for them.
        for member in left { member.command.start = member.start }
        for place in replies.indices {
            let command = group.members[place].command
            if command.values > 0 { self.pace.note(replies[place].bytesExpected) }
            // The metrics count a `GET` of a missing key as a miss.
            var response: ClientResponse?
            if case .null = replies[place], case .plain = group.members[place].start {
                response = .notFound(context: VersionVector())
            }
            self.complete(command, replies[place], response)
        }
        for member in left { self.resume(member.command) }
    }
}
