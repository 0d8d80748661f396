import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// Reads and changes the `FunctionCatalog`. Each use reads the catalog from its owners, so that no node runs a function
/// that was replaced.
final class FunctionStore {
    private unowned let service: RedisService
    /// The readers that arrived during the current read, and will share the next one. Nil while no read is in flight.
    private var waiting: [(Result<KeyState, Failure>) -> Void]?

    init(_ service: RedisService) { self.service = service }

    /// Reads the catalog, applies `look` to it, and passes the result to `then`.
    func read<Found>(
        _ look: @escaping (FunctionCatalog) throws -> Found, then: @escaping (Result<Found, any Error>) -> Void
    ) {
        let isReading = self.waiting != nil
        if !isReading { self.waiting = [] }
        self.waiting?.append { result in
            switch result {
            case .success(var key): then(Result { try look(FunctionCatalog(&key)) })
            case .failure(let failure): then(.failure(failure))
            }
        }
        if !isReading { self.readNext() }
    }

    private func readNext() {
        guard let readers = self.waiting.take(), !readers.isEmpty else { return }
        self.waiting = []
        self.service.executor.read(FunctionCatalog.name, headOnly: false) { result in
            for reader in readers { reader(result) }
            self.readNext()
        }
    }

    /// Changes the catalog under its lock, if the user still has permission.
    func change(
        for call: Call, _ done: @escaping (Reply) -> Void, _ body: @escaping @Sendable (inout KeyState) throws -> Reply
    ) {
        if let refusal = call.refusal { return done(refusal) }
        let flags = call.command.flags(for: call.arguments).intersection([.write, .denyOOM])
        let row = Command(call.command.name, arity: -1, flags) { try body(&$1.key) }
        CommandWork.run(row, call.arguments, [FunctionCatalog.name], self.service) { done($0.reply) }
    }

    /// Runs each library in a script process to find its functions. Calls `then` with the libraries, or `fail` with an
    /// error.
    func register(
        _ libraries: [FunctionLibrary], for user: UserName?, fail: @escaping (Reply) -> Void,
        then: @escaping ([FunctionLibrary]) -> Void
    ) {
        guard self.service.host.runsScripts else { return fail(Reply(ScriptStore.turnedOff)) }
        var libraries = libraries
        var reservation = Reservation(in: self.service.memory)
        func next(_ place: Int) {
            guard place < libraries.count else { return then(libraries) }
            self.service.host.compile(ScriptSource(libraries[place]), for: user) { reply in
                guard case .raw(var entries)? = reply, entries.readInteger() == UInt8(ascii: "+") else {
                    return fail(reply ?? Reply(Failure.unexpectedResponse))
                }
                do { try libraries[place].register(entries) } catch { return fail(Reply(thrown: error)) }
                guard
                    reservation.grow(
                        by: entries.readableBytes + libraries[place].functions.count * Reservation.itemBytes)
                else { return fail(.overloaded) }
                next(place + 1)
            }
        }
        next(0)
    }
}
