import GyreBase
import GyreCausality
import GyreExecutor
import GyreRedis
import NIOCore

/// The history of the clients' writes to one string that is large enough to be a journal. Each write sets the lowest
/// bit of one byte, and no command clears it.
struct BitmapHistory {
    static let key = "bitmap"
    /// The minimum time between two commands in the strict workload.
    static let strictInterval = TimeSpan.milliseconds(100)

    /// A separate random stream, so that this workload does not affect the choices of other clients.
    var random: SeededRandom
    /// The offsets of all writes that were sent. Used only for lookups, never iterated.
    var sent: Set<Int> = []
    var acknowledged: [Int] = []
    /// The number of commands that may have rewritten the string without being acknowledged.
    var unsettledCount = 0
    /// Whether the key was strict whenever a command was sent.
    var isStrict = true
    /// When the strict workload sends its next command.
    var nextAt = Instant.start

    /// Throws if `value` has a byte that no client wrote, or if the bit at one of the `required` offsets is not set.
    func check(_ value: ByteBuffer, required: ArraySlice<Int>) throws(Violation) {
        let bytes = Array(buffer: value)
        for (offset, byte) in bytes.enumerated() where byte != 0 {
            guard byte & ~0x41 == 0, byte & 1 == 0 || self.sent.contains(offset) else {
                throw Violation("INV 38", "byte \(offset) of \(Self.key) is \(byte), which no client has written")
            }
        }
        for offset in required where offset >= bytes.count || bytes[offset] & 1 == 0 {
            throw Violation("INV 38", "the acknowledged write to byte \(offset) of \(Self.key) is lost")
        }
    }
}

extension SimWorld {
    /// Now and then, lets a client read or change the bitmap.
    func useBitmap() {
        guard self.options.plantedBug == nil, self.redis.bitmap.random.chance(1, in: 4),
            let host = self.nodes[Int(self.redis.bitmap.random.below(UInt64(self.plan.machineCount)))].incarnation?
                .redis
        else { return }
        self.useBitmap(at: host)
    }

    /// Lets a client of the strict workload read or change the bitmap, unless the previous command was sent recently.
    func useBitmapIfDue() {
        guard self.queue.now >= self.redis.bitmap.nextAt else { return }
        self.redis.bitmap.nextAt = self.queue.now.advanced(by: BitmapHistory.strictInterval)
        let hosts = self.members.compactMap { $0.incarnation?.redis }.filter(\.servesClients)
        guard let host = hosts.randomElement(using: &self.redis.bitmap.random) else { return }
        self.useBitmap(at: host)
    }

    private func useBitmap(at host: SimRedisHost) {
        if !host.usesBallots(in: ByteBuffer(string: "redis")) { self.redis.bitmap.isStrict = false }
        let key = BitmapHistory.key
        let offset = StringJournal.thresholdBytes + Int(self.redis.bitmap.random.below(8_000))
        let bit = 8 * offset + 7
        switch self.redis.bitmap.random.below(12) {
        case 0: self.readBitmap("GET \(key)", at: host)
        case 1: self.readBitmap("GETRANGE \(key) 0 -1", at: host)
        case 2: self.changeBitmap(["EXPIRE \(key) 1000000000"], setting: nil, at: host)
        // A few such appends grow the journal enough that the string is rewritten as a new journal.
        case 3: self.changeBitmap(["APPEND \(key) \(String(repeating: "@", count: 3_000))"], setting: nil, at: host)
        case 4: self.changeBitmap(["SETRANGE \(key) \(offset) A"], setting: offset, at: host)
        case 5: self.changeBitmap(["BITFIELD \(key) SET u1 \(bit) 1"], setting: offset, at: host)
        case 6, 7:
            self.changeBitmap(
                ["MULTI", "SETBIT \(key) \(bit) 1", "INCR \(key):count", "EXEC"], setting: offset, at: host)
        default: self.changeBitmap(["SETBIT \(key) \(bit) 1"], setting: offset, at: host)
        }
    }

    private func changeBitmap(_ commands: [String], setting offset: Int?, at host: SimRedisHost) {
        if let offset { self.redis.bitmap.sent.insert(offset) }
        self.redis.bitmap.unsettledCount += 1
        host.connect().send(commands) { replies in
            // The first item is the reply of `SETBIT` within `EXEC`.
            let reply = replies[commands.count - 1].items?.first ?? replies[commands.count - 1]
            if reply.code == nil || reply.isRefusal { self.redis.bitmap.unsettledCount -= 1 }
            if case .integer = reply, let offset { self.redis.bitmap.acknowledged.append(offset) }
        }
    }

    private func readBitmap(_ command: String, at host: SimRedisHost) {
        let earlierCount = self.redis.bitmap.acknowledged.count
        host.connect().send([command]) { replies throws(Violation) in
            guard replies[0].code == nil else { return }
            let bitmap = self.redis.bitmap
            let value = if case .bulk(let bytes) = replies[0] { bytes } else { ByteBuffer() }
            try bitmap.check(value, required: bitmap.acknowledged.prefix(bitmap.isStrict ? earlierCount : 0))
        }
    }

    /// Checks the final bitmap. In available mode, an unacknowledged write can become a sibling that wins against later
    /// writes, so acknowledged bits are not always required.
    func checkBitmap() throws(Violation) {
        let bitmap = self.redis.bitmap
        let version = self.latest(BitmapHistory.key)
        guard let value = version.map({ $0.withoutStringJournal?.value }) ?? ByteBuffer() else {
            throw Violation("INV 38", "the journal of \(BitmapHistory.key) cannot be read")
        }
        let isComplete = bitmap.isStrict || bitmap.unsettledCount == 0 && self.isDecidedOnce(since: 0)
        try bitmap.check(value, required: isComplete ? bitmap.acknowledged[...] : [])
        if isComplete, version?.isStringJournal ?? false { self.mark(.patched) }
    }
}
