import GyreBase
import GyreMessages
import GyreNode
import GyreWire
import NIOCore
import NIOPosix

/// Running scripts.
extension RespConnection {
    /// Keeps a script under its hash, which is the answer.
    func loadScript(_ body: ByteBuffer) {
        guard self.shell.hasRoom(forRequest: body.readableBytes) else { return self.answer(.overloaded) }
        if let reason = ScriptHost.objection(to: body) {
            return self.answer(.error("ERR Error compiling script (new function): \(reason)"))
        }
        let number = self.reserve(version: self.session.version, bytes: body.readableBytes)
        self.shell.redis.scripts.add(body) { [weak self] result in
            switch result {
            case .success(let hash): self?.complete(number, .done(.text(hash)))
            case .failure(let failure): self?.complete(number, .done(.error(RespFailure.text(failure))))
            }
        }
    }

    /// Says for each hash whether there is a script.
    func findScripts(_ hashes: [String]) {
        let number = self.reserve(version: self.session.version)
        var answers = Array(repeating: RespAnswer.null, count: hashes.count)
        var missing = hashes.count
        for (place, hash) in hashes.enumerated() {
            self.shell.redis.scripts.find(hash) { [weak self] result in
                switch result {
                case .success(let body): answers[place] = .integer(body == nil ? 0 : 1)
                case .failure(let failure): answers[place] = .error(RespFailure.text(failure))
                }
                missing -= 1
                if missing == 0 { self?.complete(number, .done(RespJob.firstError(of: answers) ?? .array(answers))) }
            }
        }
    }

    /// Begins a script whose place in the pipeline is `number`.
    func begin(_ script: RespScript, _ number: UInt32) {
        let shell = self.shell
        let done = { [weak self] (answer: RespAnswer) -> Void in self?.complete(number, .done(answer)) }
        switch script.text {
        case .body(let body):
            // Known from now on, as `EVALSHA` takes for granted.
            shell.redis.scripts.add(body) { _ in }
            shell.run(script, body, then: done)
        case .hash(let hash):
            shell.redis.scripts.find(hash) { result in
                switch result {
                case .success(let body?): shell.run(script, body, then: done)
                case .success(nil): done(.error("NOSCRIPT No matching script. Please use EVAL."))
                case .failure(let failure): done(.error(RespFailure.text(failure)))
                }
            }
        }
    }
}

extension NodeShell {
    /// The most scripts that run or wait for a thread.
    private static let scriptsMax = 4_096

    /// Holds the keys of a script, runs it on another thread, and writes what it leaves.
    func run(_ script: RespScript, _ body: ByteBuffer, then: @escaping (RespAnswer) -> Void) {
        guard self.redis.scriptsRunning < Self.scriptsMax else { return then(.overloaded) }
        var names: [ObjectName] = []
        // Libraries pass prefixes in KEYS, the empty one too. What names nothing is refused when a command uses it.
        for key in script.keys {
            if let name = try? RespSession.name(script.bucket, key), !names.contains(name) { names.append(name) }
        }
        self.redis.scriptsRunning += 1
        let keys = zip(names, script.ids).map { (name: $0, id: $1) }.sorted { $0.name < $1.name }
        let plan = RespPlan.hold(keys[...], RespCells(), isHeld: !script.isReadOnly) { cells in
            .wait { _, resume in self.compute(script, body, cells, resume) }
        }
        RespJob(plan).begin(on: self) { answer in
            self.redis.scriptsRunning -= 1
            then(answer)
        }
    }

    private func compute(
        _ script: RespScript, _ body: ByteBuffer, _ cells: RespCells, _ resume: @escaping (RespPlan) -> Void
    ) {
        let bound = NIOLoopBound((shell: self, resume: resume), eventLoop: self.loop)
        let loop = self.loop
        let host = ScriptHost(script, cells, at: self.clusterTime) { name in
            // On the script's thread, which may wait.
            try? loop.flatSubmit { bound.value.shell.look(at: name) }.wait()
        }
        NIOThreadPool.singleton.submit { _ in
            let answer = host.run(body)
            loop.execute {
                bound.value.shell.readClock()
                guard let answer else {
                    return bound.value.resume(
                        .answer(
                            .error(
                                "ERR the script took too long or too much memory and was stopped; it has changed nothing"
                            )))
                }
                bound.value.resume(
                    .keeping(answer.bytesExpected) { .writes(host.cells, news: host.published, answer: answer) })
            }
        }
    }

    /// Reads a key for a script that has not named it.
    private func look(at name: ObjectName) -> EventLoopFuture<RespCell> {
        let promise = self.loop.makePromise(of: RespCell.self)
        self.readClock()
        var found: RespCell?
        let job = RespJob(
            .cell(GetRequest(name: name)) { cell in
                found = cell
                return .answer(.null)
            })
        job.begin(on: self) { _ in
            if let found { promise.succeed(found) } else { promise.fail(ChannelError.ioOnClosedChannel) }
        }
        return promise.futureResult
    }
}
