import GyreBase
import GyreMessages
import GyreNode
import GyreWire
import NIOCore

/// Carries a `KeyWork` out: locks and reads its keys, runs its parts, and writes what they leave.
///
/// Nothing is written before all parts have run, so a failure until then has no effect. It comes to its end though its client is gone.
/// Confined to the shell's loop.
final class KeyTransaction {
    enum Outcome {
        /// An answer for each part.
        case done([RespAnswer])
        /// A watched key has changed.
        case aborted
        case failed(RespAnswer)

        /// The answer of a command that stands by itself.
        var answer: RespAnswer {
            switch self {
            case .done(let answers): answers.first ?? .null
            case .aborted: .null
            case .failed(let error): error
            }
        }
    }

    /// How often locks are renewed, and what must be left of each lease when the first write begins.
    private static let renewInterval = TimeSpan.milliseconds(500)
    /// Locks are not renewed while nothing has gone forward for so long: a script may be stuck in the interpreter.
    private static let stuckAfter = TimeSpan.seconds(10)
    /// How often it begins when a lease has run out before the first write, as when an owner has stopped.
    private static let attemptsMax = 3
    /// The most scripts that run or wait for a thread.
    private static let scriptsMax = 4_096

    private let shell: NodeShell
    private let work: KeyWork
    private let done: (Outcome) -> Void
    private var cells = RespCells()
    private var locks: [ObjectName: RequestID] = [:]
    /// By part, the text of a script.
    private var bodies: [Int: ByteBuffer] = [:]
    private var answers: [RespAnswer] = []
    /// What is published, with the part that answers how many have heard it.
    private var messages: [(part: Int?, message: ByteBuffer, channel: ByteBuffer)] = []
    /// What counts in the node's memory.
    private var keptBytes = 0
    private var attempts = 0
    /// Whether its first write has begun.
    private(set) var isWriting = false
    private var forwardAt = Instant.start
    private var renewAt = Instant.start

    private init(_ work: KeyWork, _ shell: NodeShell, _ done: @escaping (Outcome) -> Void) {
        (self.work, self.shell, self.done) = (work, shell, done)
    }

    /// `done` is called once.
    static func run(_ work: KeyWork, on shell: NodeShell, done: @escaping (Outcome) -> Void) {
        guard work.hasScript else { return KeyTransaction(work, shell, done).begin() }
        guard shell.redis.scriptsRunning < Self.scriptsMax else { return done(.failed(.overloaded)) }
        shell.redis.scriptsRunning += 1
        KeyTransaction(work, shell) { outcome in
            shell.redis.scriptsRunning -= 1
            done(outcome)
        }.findScripts()
    }

    // MARK: - Reading

    private func findScripts() {
        let job = RespJob(
            count: self.work.parts.count, combine: { RespJob.firstError(of: $0) ?? .null },
            plan: { part in
                guard case .script(let script) = self.work.parts[part] else { return .answer(.null) }
                return .wait { _, resume in
                    self.shell.redis.scripts.body(of: script.text) { result in
                        switch result {
                        case .success(let body):
                            self.bodies[part] = body
                            resume(.answer(.null))
                        case .failure(let failure): resume(.failure(.failed(failure)))
                        }
                    }
                }
            })
        job.begin(on: self.shell) { answer in
            guard answer == .null else { return self.done(.failed(answer)) }
            // No key is locked for a script that nobody has sent.
            if self.work.parts.count == 1, self.work.watch == nil, self.bodies.isEmpty {
                return self.done(.done([Self.noScript]))
            }
            self.begin()
        }
    }

    private static let noScript = RespAnswer.error("NOSCRIPT No matching script. Please use EVAL.")

    private func begin() {
        self.attempts += 1
        self.renewAt = self.shell.now.instant.advanced(by: Self.renewInterval)
        self.shell.redis.transactions[ObjectIdentifier(self)] = self
        self.read(self.work.names[...], isLocking: !self.work.isRead) { name, cell in
            self.cells.take(cell, name)
        } then: { failure in
            if let failure { return self.end(.failed(failure)) }
            if let watch = self.work.watch, watch.isChanged(in: self.cells) { return self.end(.aborted) }
            self.runParts()
        }
    }

    /// Reads keys one after the other; `then` gets what went wrong, or nil.
    private func read(
        _ names: ArraySlice<ObjectName>, isLocking: Bool, each: @escaping (ObjectName, RespCell) -> Void,
        then: @escaping (RespAnswer?) -> Void
    ) {
        self.forwardAt = self.shell.now.instant
        guard let name = names.first else { return then(nil) }
        let id = isLocking ? self.shell.redis.nextID() : nil
        self.shell.redis.cells.read(name, hold: id) { result in
            if let id { self.locks[name] = id }
            switch result {
            case .failure(let refusal): then(refusal.answer)
            case .success(let cell):
                // Journals are shared, and `CellStore` counts them.
                let bytes = name.key.readableBytes + 2 * MemoryBudget.wordBytes + (cell.isJournal ? 0 : cell.bytes)
                guard self.keep(bytes) else { return then(.overloaded) }
                each(name, cell)
                self.read(names.dropFirst(), isLocking: isLocking, each: each, then: then)
            }
        }
    }

    /// Counts bytes in the node's memory; false when there is no room for them.
    private func keep(_ bytes: Int) -> Bool {
        guard self.keptBytes + bytes <= MemoryBudget.shortAnswerBytes || bytes <= self.shell.memory.left else {
            return false
        }
        self.shell.memory.count(bytes)
        self.keptBytes += bytes
        return true
    }

    /// Asks for new leases when it is time; wanted with every tick.
    func renewLocks(at now: Instant) {
        guard now >= self.renewAt, now.since(self.forwardAt) < Self.stuckAfter else { return }
        self.renewAt = now.advanced(by: Self.renewInterval)
        for id in self.locks.values { self.shell.deliver(.renew(id)) }
    }

    // MARK: - Running

    private func runParts() {
        while self.answers.count < self.work.parts.count {
            let place = self.answers.count
            switch self.work.parts[place] {
            case .command(let command):
                let answer = command.run(&self.cells)
                if self.work.isRead, !self.keep(answer.bytesExpected) { return self.end(.failed(.overloaded)) }
                self.answers.append(answer)
            case .script(let script):
                if let body = self.bodies[place] { return self.run(script, body) }
                self.answers.append(Self.noScript)
            case .publish(let message, let channel):
                self.messages.append((place, message, channel))
                self.answers.append(.null)
            case .later: self.answers.append(.null)
            }
        }
        self.commit()
    }

    /// Runs a script on another thread, and goes on with the parts behind it.
    private func run(_ script: RespScript, _ body: ByteBuffer) {
        self.shell.run(script, body, on: &self.cells) { names, done in
            var found: [RespCell] = []
            self.read(names[...], isLocking: false) { _, cell in
                found.append(cell)
            } then: { failure in
                done(failure.map { .failure(RespRefusal($0)) } ?? .success(found))
            }
        } then: { result, cells in
            self.forwardAt = self.shell.now.instant
            switch result {
            case .failure(let refusal): self.end(.failed(refusal.answer))
            case .success(let end):
                let bytes = end.published.reduce(end.answer.bytesExpected) { $0 + $1.message.readableBytes }
                guard self.keep(bytes) else { return self.end(.failed(.overloaded)) }
                swap(&self.cells, &cells)
                self.messages += end.published.map { (nil, $0.message, $0.channel) }
                self.answers.append(end.answer)
                self.runParts()
            }
        }
    }

    // MARK: - Writing

    private func commit() {
        let stages = self.cells.stages
        let most = self.shell.valueBytesMax
        for (_, cell) in stages.joined() {
            if cell.isTooLarge() { return self.end(.failed(RespRefusal.tooLarge.answer)) }
            if cell.kind == nil, cell.bytes > most {
                return self.end(.failed(RespFailure.answer(.failed(.tooLarge(limit: UInt64(most))))))
            }
        }
        // Also those of keys that were only read: all must have been locked at one moment.
        let least = stages.isEmpty ? .zero : Self.renewInterval
        guard self.locks.values.contains(where: { self.shell.leaseLeft(of: $0) <= least }) else {
            return self.write(stages[...], hasWritten: false)
        }
        guard self.attempts < Self.attemptsMax else {
            return self.end(.failed(.error("UNAVAILABLE a lock could not be renewed; nothing was changed")))
        }
        self.release()
        self.begin()
    }

    private func write(_ stages: ArraySlice<[RespCells.Write]>, hasWritten: Bool) {
        guard let stage = stages.first else { return self.announce() }
        self.isWriting = true
        var hasFailed = false
        let job = RespJob(
            count: stage.count, combine: { RespJob.failure(ofWrites: $0, hasWritten: hasWritten) ?? .null },
            plan: {
                part in
                guard !hasFailed else { return .answer(.null) }
                let (name, cell) = stage[part]
                return .wait { store, resume in
                    store.write(cell, name, self.locks[name] ?? self.shell.redis.nextID()) { failure in
                        self.forwardAt = self.shell.now.instant
                        if failure != nil { hasFailed = true }
                        resume(.answer(failure ?? .integer(1)))
                    }
                }
            })
        job.begin(on: self.shell) { answer in
            guard answer == .null else { return self.end(.failed(answer)) }
            self.write(stages.dropFirst(), hasWritten: true)
        }
    }

    private func announce() {
        for (part, message, channel) in self.messages {
            let count = self.shell.publish(message, on: channel)
            if let part { self.answers[part] = .integer(Int64(count)) }
        }
        self.shell.tell(self.cells.news)
        self.end(.done(self.answers))
    }

    private func end(_ outcome: Outcome) {
        self.release()
        self.shell.redis.transactions[ObjectIdentifier(self)] = nil
        self.done(outcome)
    }

    /// Gives back locks and memory, and forgets what was read and done.
    private func release() {
        let ids = self.locks.values
        self.shell.memory.give(self.keptBytes)
        (self.locks, self.cells, self.answers, self.messages, self.keptBytes) = ([:], RespCells(), [], [], 0)
        for id in ids { self.shell.deliver(.release(id)) }
    }
}
