/// Keys that are written once: several by a script or `MSET`, or one of which a message tells.
///
/// Several keys are not written as one step across a crash, so an unknown outcome allows any part of them.
enum Writes {
    private static let declared = "for _, key in ipairs(KEYS) do redis.call('set', key, 1) end return 1"
    private static let undeclared =
        "for i = 1, tonumber(ARGV[2]) do redis.call('set', ARGV[1] .. ':' .. i, 1) end return 1"
    private static let telling = "redis.call('set', KEYS[1], 1) redis.call('publish', ARGV[1], KEYS[1]) return 1"

    /// The keys of a write.
    static func keys(_ name: String, count: Int) -> [String] {
        count == 1 ? [name] : (1...count).map { "\(name):\($0)" }
    }

    /// Counts the keys of a write.
    static func look(_ name: String, count: Int, _ user: RedisUser) -> Event {
        user.ask(.look, name, count, ["EXISTS"] + self.keys(name, count: count), RedisUser.number)
    }

    static func batch(_ user: RedisUser) -> Bool {
        let number = user.recorder.next("batches")
        let (name, count) = ("batch:\(number)", number % 32 == 0 ? 100 : 6)
        let keys = self.keys(name, count: count)
        let words =
            switch number % 4 {
            case 0: ["EVAL", self.undeclared, "0", name, "\(count)"]
            case 1: ["MSET"] + keys.flatMap { [$0, "1"] }
            default: ["EVAL", self.declared, "\(count)"] + keys
            }
        var write = user.ask(.write, name, count, words) { _ in [] }
        write.isScript = words[0] == "EVAL"
        // An error of MSET says only that one of its puts has failed.
        if !write.isScript, write.outcome == .refused { write.outcome = .unknown }
        return user.record(write)
    }

    /// Writes a key and publishes its name. `listener`, on any node, looks for the key as soon as it hears that.
    static func tell(_ user: RedisUser, _ listener: RedisUser, _ ear: RedisLink, channel: String) -> Bool {
        if !ear.isOpen, ear.open() { _ = ear.call([["SUBSCRIBE", channel]]) }
        let number = user.recorder.next("told")
        let key = "told:\(number)"
        let plain = [["SET", key, "1"], ["PUBLISH", channel, key]]
        let commands = [plain, [["MULTI"]] + plain + [["EXEC"]], [["EVAL", self.telling, "1", key, channel]]][
            number % 3]
        let isListening = listener.link.open()
        let began = user.begin(.write, key, 1)
        user.link.send(commands)
        // Messages are not promised to arrive, and an earlier one may come late.
        var message = ear.receive()
        while message != .lost, message.list.last != .text(key) { message = ear.receive() }
        if message != .lost, isListening { listener.record(self.look(key, count: 1, listener)) }
        let replies = commands.map { _ in user.link.receive() }
        let reply = number % 3 == 1 ? RedisUser.part(0, of: replies) : replies[0]
        var write = user.end(began, "\(commands[0][0]) and PUBLISH", reply)
        write.isScript = number % 3 == 2
        return user.record(write) && message != .lost
    }

    static func judge(_ history: History, _ verdict: inout Verdict) {
        for events in history.byKey(.write, .look) {
            guard let write = events.first(where: { $0.verb == .write }) else { continue }
            for look in events where look.verb == .look && look.outcome == .done {
                if write.outcome == .refused, look.seen != [0] {
                    verdict.add(.refusedIsNothing, "keys of a refused write are there", write, look)
                }
                guard look.seen[0] != write.item, history.isCurrent(look) else { continue }
                if look.isFinal {
                    if write.outcome == .done { verdict.add(.acknowledgedIsKept, "keys are missing", write, look) }
                    if look.seen != [0], history.mustSeeWhole(look) {
                        verdict.add(.allOrNothing, "only some of the keys are there", write, look)
                    }
                } else if write.outcome == .done || write.isScript {
                    // Before the end, only those look who were handed a job or a message.
                    verdict.add(.writesComeFirst, "a job or a message came before its key", write, look)
                }
            }
        }
    }
}
