import GyreBase
import GyreMessages
import GyreWire
import NIOCore

/// `SCRIPT LOAD` and `SCRIPT EXISTS`.
extension RespConnection {
    /// Keeps a script under its hash, which is the answer.
    func loadScript(_ body: ByteBuffer) {
        guard self.shell.hasRoom(forRequest: body.readableBytes) else { return self.answer(.overloaded) }
        if let reason = ScriptHost.objection(to: body) {
            return self.answer(.error("ERR Error compiling script (new function): \(reason)"))
        }
        // As a write of all keys, it is behind a `SCRIPT FLUSH` that came before it, and before an `EVALSHA` that follows.
        self.enter(.loadScript(body), RespAccess(mode: .write, token: nil), body.readableBytes)
    }

    func beginLoad(_ body: ByteBuffer, _ number: UInt32) {
        self.shell.redis.scripts.add(body) { [weak self] result in
            switch result {
            case .success(let hash): self?.complete(number, .done(.text(hash)))
            case .failure(let failure): self?.complete(number, .done(.error(RespFailure.text(failure))))
            }
        }
    }

    /// Says for each hash whether there is a script.
    func findScripts(_ hashes: [String], _ number: UInt32) {
        let scripts = self.shell.redis.scripts
        let job = RespJob(
            count: hashes.count, combine: { RespJob.firstError(of: $0) ?? .array($0) },
            plan: { part in
                .wait { _, resume in
                    scripts.find(hashes[part]) { result in
                        switch result {
                        case .success(let body): resume(.answer(.integer(body == nil ? 0 : 1)))
                        case .failure(let failure): resume(.failure(.failed(failure)))
                        }
                    }
                }
            })
        job.begin(on: self.shell) { [weak self] in self?.complete(number, .done($0)) }
    }
}
