import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreWire
import NIOCore

/// What a command does next: it is done, or it asks the node something and goes on with the answer.
enum RespPlan {
    case answer(RespAnswer)
    case ask(ClientRequest, then: (ClientResponse, _ now: WallTime) -> RespPlan)
    /// Something is done elsewhere, which hands over on the loop how it goes on.
    case wait((CellStore, @escaping (RespPlan) -> Void) -> Void)
    /// So many more bytes are kept until the answer is there; `then` is told whether there is room for them.
    case keep(Int, then: (Bool) -> RespPlan)
    /// Others may want to hear what was done.
    indirect case tell([RespNews], then: RespPlan)
    /// The last step of an `update`: lets go of its object, and answers.
    case release(RequestID, RespAnswer)

    /// Reads an object and goes on with what is there, nil for nothing; a failure is the answer.
    static func read(_ name: ObjectName, headOnly: Bool = false, then: @escaping (RespObject?) -> RespPlan) -> RespPlan
    {
        .read(GetRequest(name: name, headOnly: headOnly)) { object, _ in then(object) }
    }

    /// The same, and nobody else changes the object in this way until the plan has come to its answer: reading and writing are one
    /// step. The write has the same `id`, and the context that `then` is given where nothing was there.
    static func update(
        _ name: ObjectName, _ id: RequestID, headOnly: Bool = false,
        then: @escaping (RespObject?, VersionVector) -> RespPlan
    ) -> RespPlan {
        .read(GetRequest(name: name, headOnly: headOnly, hold: id), then: then).releasing(id)
    }

    private func releasing(_ id: RequestID) -> RespPlan {
        switch self {
        case .answer(let answer): .release(id, answer)
        case .ask(let request, let then): .ask(request) { then($0, $1).releasing(id) }
        case .wait(let start): .wait { cells, resume in start(cells) { resume($0.releasing(id)) } }
        case .keep(let bytes, let then): .keep(bytes) { then($0).releasing(id) }
        case .tell(let news, let then): .tell(news, then: then.releasing(id))
        case .release: self
        }
    }

    private static func read(
        _ get: GetRequest, then: @escaping (RespObject?, VersionVector) -> RespPlan
    ) -> RespPlan {
        .ask(.get(get)) { response, now in
            switch response {
            case .found(let record):
                guard let siblings = try? Siblings(encoded: record), let object = RespObject(siblings, at: now) else {
                    return .answer(.error(RespFailure.text(.corrupt)))
                }
                return then(object, object.context)
            case .notFound(let context): return then(nil, context)
            default: return .failure(response)
            }
        }
    }

    /// Puts or deletes, and answers `answer` when that is done.
    static func write(_ request: ClientRequest, news: [RespNews] = [], answer: RespAnswer) -> RespPlan {
        .ask(request) { response, _ in
            guard case .stored = response else { return .failure(response) }
            return news.isEmpty ? .answer(answer) : .tell(news, then: .answer(answer))
        }
    }

    /// Goes on if there is memory for so many more bytes, and refuses otherwise. Nothing may have been changed yet.
    static func keeping(_ bytes: Int, then: @escaping () -> RespPlan) -> RespPlan {
        .keep(bytes) { $0 ? then() : .answer(.overloaded) }
    }

    /// Asks for a page of names.
    static func list(_ request: ListRequest, then: @escaping (ListedNames) -> RespPlan) -> RespPlan {
        .ask(.list(request)) { response, _ in
            if case .listed(let page) = response { then(page) } else { .failure(response) }
        }
    }

    /// Answers with what went wrong.
    static func failure(_ response: ClientResponse) -> RespPlan { .answer(RespFailure.answer(response)) }
}

extension ClientRequest {
    /// Removes exactly what was seen: a write that came meanwhile stays, and so does what was added to a counter elsewhere.
    static func delete(_ name: ObjectName, _ object: RespObject, _ id: RequestID) -> ClientRequest {
        let seen = Seen.given(object.context)
        if let kind = object.latest.collectionKind {
            // Its members are gone, and what was seen of them is known for a while.
            var members = Collection(object.latest) ?? Collection(kind)
            members.removeAll()
            members.see(object.context)
            return .put(
                PutRequest(id: id, name: name, seen: seen, value: members.encoded, metadata: Tally.ending(kind)))
        }
        guard object.latest.isCounter else { return .delete(DeleteRequest(id: id, name: name, seen: seen)) }
        return .put(PutRequest(id: id, name: name, seen: seen, value: ByteBuffer(), metadata: Tally.ending))
    }
}

/// What is there under a key, as a database shows it: the latest of the siblings, under the context of all.
final class RespObject: Sendable {
    let latest: Version
    let context: VersionVector
    /// How long it still lived when it was read; nil for ever.
    let timeToLive: UInt64?

    /// The value, if it is no collection.
    var text: ByteBuffer? { self.latest.collectionKind == nil ? self.latest.value : nil }

    /// Nil when there is nothing.
    init?(_ siblings: Siblings, at now: WallTime) {
        guard let latest = siblings.showingLatest().versions.first else { return nil }
        self.latest = latest
        self.context = siblings.context
        self.timeToLive = latest.expiry.map { $0.milliseconds - min($0.milliseconds, now.milliseconds) }
    }
}

/// A command of several steps or several keys under way. Confined to its connection's loop.
final class RespJob {
    /// The most bytes of keys that `KEYS` answers with, and of values that `MGET` does.
    static let answerBytesMax = 32 << 20
    /// Parts that run at the same time, so that one command with many keys does not fill the node.
    private static let partsRunningMax = 128
    /// Bytes of values that may be on their way at the same time, as far as can be told.
    private static let bytesRunningMax = 4 << 20

    private let count: Int
    /// The most bytes of all answers; nil when every part answers with a number or the like.
    private let bytesMax: Int?
    private let plan: (Int) -> RespPlan
    private let combine: ([RespAnswer]) -> RespAnswer
    private var next = 0
    private var running = 0
    private var bytes = 0
    private var pace = AnswerPace()
    private var isAdvancing = false
    private var waiting: [Int: (ClientResponse, WallTime) -> RespPlan] = [:]
    private var answers: [RespAnswer]
    private var ask: ((ClientRequest, Int) -> Void)?
    private var shell: NodeShell?
    /// Where long answers are counted until all are there, and what was taken.
    private var memory: MemoryBudget?
    private var taken = 0
    private var isExceeding = false
    private var hasRoomForAll = true
    private var done: ((RespAnswer) -> Void)?

    /// One thing after another.
    convenience init(_ plan: RespPlan) { self.init(count: 1, combine: { $0[0] }, plan: { _ in plan }) }

    /// `count` parts at the same time; `combine` makes one answer of theirs, in their order. Once they have more than `bytesMax`
    /// bytes no further part is begun, and that is the answer.
    init(
        count: Int, bytesMax: Int? = nil, combine: @escaping ([RespAnswer]) -> RespAnswer,
        plan: @escaping (Int) -> RespPlan
    ) {
        self.count = count
        self.bytesMax = bytesMax
        self.plan = plan
        self.combine = combine
        self.answers = [RespAnswer](repeating: .null, count: count)
    }

    /// Whether it sees to it by itself that there is room for its answer.
    var countsAnswers: Bool { self.bytesMax != nil }

    deinit { self.giveBack() }

    private func giveBack() {
        self.memory?.give(self.taken)
        self.taken = 0
        if self.isExceeding { self.memory?.endExceeding() }
        self.isExceeding = false
    }

    /// Counts an answer until all are there; false when there is no room for it.
    private func take(_ bytes: Int) -> Bool {
        guard let memory = self.memory else { return true }
        if !self.isExceeding, !memory.take(bytes) {
            guard memory.beginExceeding() else { return false }
            self.isExceeding = true
        }
        if self.isExceeding { memory.count(bytes) }
        self.taken += bytes
        return true
    }

    /// Starts; `ask` hands a request of a part to the node, `done` is called once. A job that does nothing but ask needs no shell.
    func begin(on shell: NodeShell?, ask: @escaping (ClientRequest, Int) -> Void, done: @escaping (RespAnswer) -> Void)
    {
        self.shell = shell
        self.memory = shell?.memory
        self.ask = ask
        self.done = done
        self.advance()
    }

    /// The node has answered the last request of a part; `now` is the cluster's time.
    func take(_ response: ClientResponse, part: Int, at now: WallTime) {
        guard let then = self.waiting.removeValue(forKey: part) else { return }
        self.follow(then(response, now), part)
        self.advance()
    }

    private func follow(_ plan: RespPlan, _ part: Int) {
        switch plan {
        case .release(let id, let answer):
            self.shell?.deliver(.release(id))
            self.follow(.answer(answer), part)
        case .tell(let news, let then):
            self.shell?.tell(news)
            self.follow(then, part)
        case .keep(let bytes, let then):
            let hasRoom = self.taken + bytes <= MemoryBudget.shortAnswerBytes || bytes <= self.memory?.left ?? .max
            if hasRoom {
                self.memory?.count(bytes)
                self.taken += bytes
            }
            self.follow(then(hasRoom), part)
        case .answer(let answer):
            self.running -= 1
            self.keep(answer, of: part)
        case .wait(let start):
            guard let cells = self.shell?.redis.cells else { return }
            start(cells) { plan in
                self.follow(plan, part)
                self.advance()
            }
        case .ask(let request, let then):
            self.waiting[part] = then
            self.ask?(request, part)
        }
    }

    private func keep(_ answer: RespAnswer, of part: Int) {
        // This is the answer of the whole, and a node that is full has better things to do than to refuse each other part.
        if case .error = answer, answer == .overloaded { self.next = self.count }
        if let bytesMax = self.bytesMax {
            let bytes = answer.bytesExpected
            self.bytes += bytes
            self.pace.note(bytes)
            self.hasRoomForAll = self.hasRoomForAll && self.take(bytes)
            guard self.bytes <= bytesMax, self.hasRoomForAll else {
                // What is there already is let go at once; what is on its way is waited for, and let go as well.
                self.answers = []
                self.next = self.count
                self.giveBack()
                return
            }
        }
        self.answers[part] = answer
    }

    /// Whether one more part may run: in number, and in what its answer is likely to add.
    private var hasRoom: Bool {
        guard self.bytesMax != nil, self.running > 0 else { return self.running < Self.partsRunningMax }
        return self.running < Self.partsRunningMax
            && self.running * self.pace.bytesExpected < Self.bytesRunningMax
    }

    /// Starts as many parts as may run. A node that refuses at once answers from within, which must not nest.
    private func advance() {
        guard !self.isAdvancing else { return }
        self.isAdvancing = true
        while self.next < self.count, self.hasRoom {
            let part = self.next
            self.next += 1
            self.running += 1
            self.follow(self.plan(part), part)
        }
        self.isAdvancing = false
        guard self.next == self.count, self.running == 0, let done = self.done else { return }
        self.done = nil
        self.ask = nil
        self.shell = nil
        if !self.countsAnswers { self.giveBack() }
        if !self.hasRoomForAll {
            done(.overloaded)
        } else if let bytesMax = self.bytesMax, self.bytes > bytesMax {
            done(.error("TOOLARGE the values have more than \(bytesMax) bytes; use GET"))
        } else {
            done(self.combine(self.answers))
        }
    }
}

extension RespJob {
    /// Starts what reads and then writes: it comes to its end, whoever asked for it.
    func begin(on shell: NodeShell, done: @escaping (RespAnswer) -> Void) {
        let timeout = shell.limits.respUpdateTimeout
        self.begin(
            on: shell,
            ask: { request, part in
                shell.calls.ask(request, timeout: timeout) { self.take($0, part: part, at: shell.clusterTime) }
            }, done: done)
    }

    /// The first of `answers` that is an error.
    static func firstError(of answers: [RespAnswer]) -> RespAnswer? {
        answers.first { if case .error = $0 { true } else { false } }
    }

    /// The error of several writes that belong together, of which those that were done have answered 1; nil when none has failed. An error
    /// that says that nothing happened is passed on only where that is true of all.
    static func failure(ofWrites answers: [RespAnswer], hasWritten: Bool = false) -> RespAnswer? {
        guard let first = self.firstError(of: answers), case .error(let text) = first else { return nil }
        let done = hasWritten || answers.contains(.integer(1))
        if !done, let uncertain = answers.first(where: \.isUncertain) { return uncertain }
        return done ? .partial(text) : first
    }

    /// The sum of numbers, or the first error.
    static func sum(_ answers: [RespAnswer]) -> RespAnswer {
        if let error = self.firstError(of: answers) { return error }
        return .integer(answers.reduce(0) { if case .integer(let count) = $1 { $0 + count } else { $0 } })
    }
}

extension RespAnswer {
    /// Nothing was done, since the node has no room for it.
    static var overloaded: RespAnswer { .error(RespFailure.text(.overloaded)) }

    /// A failure with that cause has come after a write.
    static func partial(_ cause: String) -> RespAnswer {
        .error("UNKNOWN a part may have been written; cause: \(cause.lowercased())")
    }

    /// The first word of an error; nil for any other answer.
    var code: Substring? { if case .error(let text) = self { text.prefix { $0 != " " } } else { nil } }

    /// Whether the store has failed or refused. An error in a command's arguments, or a key of another type, is no failure.
    var isFailure: Bool { self.code.map { !["ERR", "WRONGTYPE", "NOSCRIPT"].contains($0) } ?? false }

    /// Whether it is an error after which a write may yet take effect.
    var isUncertain: Bool { self.code == "UNKNOWN" || self.code == "TIMEOUT" }

    /// About how many bytes it has when it is written.
    var bytesExpected: Int {
        switch self {
        case .simple(let text): text.utf8CodeUnitCount + 3
        case .error(let text): text.utf8.count + 3
        case .integer, .null, .header, .double: 16
        case .raw(let bytes): bytes.readableBytes
        case .bulk(let bytes): bytes.readableBytes + 16
        case .array(let answers), .set(let answers), .push(let answers): answers.reduce(16) { $0 + $1.bytesExpected }
        case .map(let pairs), .pairs(let pairs): pairs.reduce(16) { $0 + $1.0.bytesExpected + $1.1.bytesExpected }
        }
    }
}
