import GyreBase
import GyreCausality
import GyreData
import GyreMessages

/// A waiting command, expressed as parts of a `Batch`.
struct Joinable {
    let parts: [Batch.Part]
    let calls: [Call]
    /// The keys that the command declares.
    let names: [ObjectName]
    /// Whether the reply is an array of the replies of the parts.
    let isExec: Bool
    /// Whether the command may use keys that it has not declared.
    let hasScript: Bool
    /// Whether the keys were counted in the hot-key statistics when the command arrived.
    let isCounted: Bool
}

/// Waiting commands of one connection that run as one transaction. This keeps their order and needs only one commit.
///
/// A group that begins with a read has only reads. They take no locks, and are confirmed as one snapshot. Plain `GET`s
/// first try a read round, which needs only one request.
struct PipelineGroup {
    struct Member {
        let command: PendingCommand
        let joinable: Joinable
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
    private var tokens: Set<UInt64> = []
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
        if let first = self.members.first, first.joinable.calls[0].user !== joinable.calls[0].user { return false }
        guard !self.isReadOnly || access.mode == .read, !outside.contains(where: access.follows) else { return false }
        let tokens = joinable.names.map(\.token.rawValue)
        let new = tokens.count { !self.tokens.contains($0) }
        let isExtraRead = access.mode == .read && (new > 0 || joinable.hasScript || self.extraReads > 0)
        // In available mode, such a read need not keep its order.
        if isExtraRead, !access.isStrict { return false }
        guard self.tokens.count + new <= Self.keysMax, self.partCount + joinable.parts.count <= Self.partsMax,
            self.bytes + command.request.bytes <= Self.bytesMax
        else { return false }
        self.members.append(Member(command: command, joinable: joinable, start: start))
        self.tokens.formUnion(tokens)
        self.partCount += joinable.parts.count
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
        for member in self.members {
            guard case .plain(.get(let get), _, _) = member.start, !member.command.hasMissedRound else { return nil }
            guard member.command.call?.refusal == nil else { return nil }
            names.append(get.name)
        }
        return names
    }

    /// All commands as one batch.
    func batch(_ service: RedisService) -> Batch {
        let calls = self.members.flatMap(\.joinable.calls)
        let parts = self.members.flatMap(\.joinable.parts)
        let batch = Batch(parts, calls, of: calls[0].user, isReadOnly: self.isReadOnly, service)
        var end = 0
        for member in self.members {
            if member.joinable.isCounted { batch.countedParts.insert(end) }
            end += member.joinable.parts.count
            batch.commandEnds.insert(end)
        }
        return batch
    }

    /// Decides which commands must run on their own after the transaction has failed without effect. If `failedPart` is
    /// known, the other commands may form new groups.
    func dissolve(failedPart: Int?) {
        var start = 0
        for member in self.members {
            let places = start..<start + member.joinable.parts.count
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
        batch.run { result in
            batch.noteWrites(in: &self.written)
            let replies = self.replies(of: group, result, took: self.service.host.instant.since(beganAt))
            self.end(group, replies: replies)
        }
        return true
    }

    /// Runs a group of `GET`s as a read round. From the first one that it does not serve, they form a new group.
    private func beginRound(of group: PipelineGroup, _ names: [ObjectName]) {
        let host = self.service.host
        var replies = [Reply?](repeating: nil, count: names.count)
        var waiting = names.count
        host.readRound(names) { place, response in
            switch host.bounded(response) {
            case .found, .notFound: replies[place] = Reply(plain: response)
            default: break
            }
            waiting -= 1
            guard waiting == 0 else { return }
            let served = replies.prefix { $0 != nil }.compactMap { $0 }
            for member in group.members.dropFirst(served.count) { member.command.hasMissedRound = true }
            self.end(group, replies: served)
        }
    }

    /// Returns the replies of the finished commands, which are a prefix of the group.
    private func replies(of group: PipelineGroup, _ result: Result<[Reply], Batch.Refusal>, took: TimeSpan) -> [Reply] {
        switch result {
        case .success(let all):
            var rest = all[...]
            var replies: [Reply] = []
            for member in group.members where !rest.isEmpty {
                let joinable = member.joinable
                let partReplies = Array(rest.prefix(joinable.parts.count))
                precondition(partReplies.count == joinable.parts.count, "a batch has ended within a command")
                rest = rest.dropFirst(partReplies.count)
                replies.append(joinable.isExec ? .array(partReplies) : partReplies[0])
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
        for (member, reply) in zip(group.members, replies) {
            if member.command.values > 0 { self.pace.note(reply.bytesExpected) }
            // The metrics count a `GET` of a missing key as a miss.
            let isMiss = if case (.plain, .null) = (member.start, reply) { true } else { false }
            self.complete(member.command, reply, isMiss ? .notFound(context: VersionVector()) : nil)
        }
        for member in left { self.resume(member.command) }
    }
}
