import GyreBase
import GyreHistory

/// A request of a roaming client: what it sends, and what that means to the checker.
struct StrictRequest {
    /// How the commands are sent.
    enum Form: CaseIterable {
        /// One Redis command, which is `MGET` or `MSET` if there are several keys.
        case command
        case multi
        case script
        /// A script that receives its keys as ordinary arguments.
        case undeclaredScript
    }

    private enum Family: String, CaseIterable {
        case register
        case stock
        case version
        case queue
        case pair

        /// A pair has two keys, and the others have one.
        func keys(_ group: Int) -> [String] {
            let name = "strict:\(self.rawValue):\(group)"
            return self == .pair ? [name + ":a", name + ":b"] : [name]
        }
    }

    /// With few groups, a write that a fault interrupts is soon followed by other writes to the same key.
    private static let groupsPerFamily = 6

    static let keys = Family.allCases.flatMap { family in (0..<groupsPerFamily).flatMap(family.keys) }

    /// One read for each group of keys.
    static let finalReads = Family.allCases.flatMap { family in
        (0..<groupsPerFamily).map { group in
            StrictRequest(family.keys(group).map { HistoryCommand($0, family == .queue ? .range : .get) }, as: .command)
        }
    }

    let commands: [HistoryCommand]
    let form: Form
    /// The client watches and reads this key first, and the transaction requires the value that it read.
    let watchedKey: String?

    init(_ commands: [HistoryCommand], as form: Form, watching watchedKey: String? = nil) {
        self.commands = commands
        self.form = form
        self.watchedKey = watchedKey
    }

    /// Chooses a request. `value` must not occur in any other request.
    ///
    /// Before a fault, only queues and versions are used. If an interrupted write reappears in one of them, it can rarely be
    /// explained as a write that took effect late.
    static func random(writing value: String, isBeforeFault: Bool, using random: inout SeededRandom) -> StrictRequest {
        let family = Self.choose(from: isBeforeFault ? [.queue, .queue, .queue, .version] : Family.allCases, &random)
        let keys = family.keys(Int(random.below(UInt64(self.groupsPerFamily)))).shuffled(using: &random)
        let form = random.chance(2, in: 3) ? .command : Self.choose(from: Form.allCases, &random)
        func single(_ action: HistoryCommand.Action) -> StrictRequest {
            StrictRequest([HistoryCommand(keys[0], action)], as: form)
        }
        func watched(_ key: String, _ action: HistoryCommand.Action) -> StrictRequest {
            StrictRequest([HistoryCommand(key, action)], as: .multi, watching: keys[0])
        }

        let choices: [StrictRequest]
        switch family {
        case .register:
            let swap = [HistoryCommand(keys[0], .get), HistoryCommand(keys[0], .set(value))]
            choices = [
                single(.get), single(.get), single(.get), single(.set(value)), single(.set(value)),
                single(.setIfAbsent(value)), single(.setIfPresent(value)), single(.delete), single(.getDelete),
                StrictRequest(swap, as: .script), watched(keys[0], .set(value)),
            ]
        case .stock:
            // Sales outnumber deliveries, so the stock is often 0 or 1.
            let sale = StrictRequest([HistoryCommand(keys[0], .decrementIfPositive)], as: .script)
            choices = [single(.get), single(.increment(by: 1)), watched(keys[0], .increment(by: 1)), sale, sale, sale]
        case .version:
            // Each increment requires the value that was read, so none can take effect after a later one.
            let increment = watched(keys[0], .increment(by: 1))
            choices = [single(.get), increment, increment, increment]
        case .queue:
            let push = single(.push(value))
            let pop = single(.pop)
            choices = [push, push, push, pop, pop, pop, pop, single(.range)]
        case .pair:
            let exchange = [HistoryCommand(keys[0], .get), HistoryCommand(keys[1], .set(value))]
            choices = [
                single(.get), single(.set(value)), StrictRequest(keys.map { HistoryCommand($0, .get) }, as: form),
                StrictRequest(keys.map { HistoryCommand($0, .set(value)) }, as: form),
                StrictRequest(exchange, as: form == .command ? .multi : form), watched(keys[1], .set(value)),
            ]
        }
        return Self.choose(from: choices, &random)
    }

    /// Chooses the commands of a pipeline on the keys of one pair. Each value begins with `value`.
    static func randomPipeline(writing value: String, using random: inout SeededRandom) -> [StrictRequest] {
        let keys = Family.pair.keys(Int(random.below(UInt64(self.groupsPerFamily)))).shuffled(using: &random)
        // The pipeline has only reads, only writes, or both.
        let writeOdds = random.below(3)
        return (0..<Int(random.within(2...6))).map { index in
            let action: HistoryCommand.Action = random.below(2) < writeOdds ? .set("\(value).\(index)") : .get
            return StrictRequest([HistoryCommand(keys[index % 2], action)], as: .command)
        }
    }

    /// A plain `SET` is the only write that takes no lock.
    var isLocked: Bool {
        guard self.form == .command, self.commands.count == 1, case .set = self.commands[0].action else { return true }
        return false
    }

    /// The Redis commands to send. The last one is answered with the results.
    var words: [[String]] {
        let all = self.commands.map(Self.words)
        switch self.form {
        case .command:
            guard all.count > 1 else { return all }
            return [["M" + all[0][0]] + all.flatMap { $0.dropFirst() }]
        case .multi:
            return RedisUser.multi(all)
        case .script, .undeclaredScript:
            let keys = self.commands.map(\.key)
            let keyCount = self.form == .script ? keys.count : 0
            let arguments = all.map { $0.count > 2 ? $0[2] : "" }
            return [["EVAL", self.script, "\(keyCount)"] + keys + arguments]
        }
    }

    /// One result for each command, or nil if the reply has a form that Redis would not give it.
    func results(of reply: Reply) -> [HistoryResult]? {
        var replies = reply.list
        if self.form == .command, self.commands.count == 1 || reply == .text("OK") {
            replies = self.commands.map { _ in reply }
        }
        let results = replies.compactMap(Self.result)
        return replies.count == self.commands.count && results.count == replies.count ? results : nil
    }

    /// The keys and values are arguments, so that the nodes cache only a few scripts.
    private var script: String {
        let isDeclared = self.form == .script
        let calls = self.commands.enumerated().map { index, command in
            let key = "\(isDeclared ? "KEYS" : "ARGV")[\(index + 1)]"
            let words = Self.words(command)
            let value = "ARGV[\(index + 1 + (isDeclared ? 0 : self.commands.count))]"
            let arguments =
                ["'\(words[0])'", key] + (words.count > 2 ? [value] : []) + words.dropFirst(3).map { "'\($0)'" }
            let call = "redis.call(\(arguments.joined(separator: ", ")))"
            guard command.action == .decrementIfPositive else { return call }
            return "tonumber(redis.call('GET', \(key)) or 0) > 0 and \(call)"
        }
        return "return {\(calls.joined(separator: ", "))}"
    }

    private static func words(_ command: HistoryCommand) -> [String] {
        switch command.action {
        case .get: ["GET", command.key]
        case .set(let value): ["SET", command.key, value]
        case .setIfAbsent(let value): ["SET", command.key, value, "NX"]
        case .setIfPresent(let value): ["SET", command.key, value, "XX"]
        case .delete: ["DEL", command.key]
        case .getDelete: ["GETDEL", command.key]
        case .increment(let amount): ["INCRBY", command.key, "\(amount)"]
        // The script adds the condition.
        case .decrementIfPositive: ["DECR", command.key]
        case .push(let element): ["RPUSH", command.key, element]
        case .pop: ["LPOP", command.key]
        case .range: ["LRANGE", command.key, "0", "-1"]
        case .exists, .expire: preconditionFailure("only leases use \(command)")
        case .discard: preconditionFailure("only the native protocol has a delete without a count")
        case .require: preconditionFailure("a requirement is sent as WATCH and GET before the transaction")
        }
    }

    static func result(_ reply: Reply) -> HistoryResult? {
        switch reply {
        case .null: return .null
        case .number(let number): return .integer(number)
        case .text(let text): return text == "OK" ? .ok : .string(text)
        case .list(let replies):
            let elements = replies.compactMap(\.text)
            return elements.count == replies.count ? .list(elements) : nil
        case .error, .lost: return nil
        }
    }

    private static func choose<Choice>(from choices: [Choice], _ random: inout SeededRandom) -> Choice {
        choices[Int(random.below(UInt64(choices.count)))]
    }
}
