import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// Commands that load and run scripts.
enum Scripting {
    private static let runs: Command.Flags = [.noScript, .stale]

    static let commands: [Command] = [
        Command(
            "eval", arity: -3, Self.runs, keys: .counted(at: 2), handler: .script(.body)),
        Command(
            "evalsha", arity: -3, Self.runs, keys: .counted(at: 2), handler: .script(.hash)),
        Command("eval_ro", arity: -3, [Self.runs, .readOnly], keys: .counted(at: 2), handler: .script(.body)),
        Command(
            "evalsha_ro", arity: -3, [Self.runs, .readOnly], keys: .counted(at: 2), handler: .script(.hash)),
        Command("fcall", arity: -3, Self.runs, keys: .counted(at: 2), handler: .script(.function)),
        Command("fcall_ro", arity: -3, [Self.runs, .readOnly], keys: .counted(at: 2), handler: .script(.function)),
        Functions.command,
        Command(
            "script", arity: -2, .container,
            refine: { $1.formUnion($0.keyword(1) == "FLUSH" ? [.notIsolated, .admin] : .needsGrant) },
            handler: .client(Self.script)),
    ]

    @Sendable private static func script(_ arguments: Arguments, _ client: Client) throws -> Reply? {
        let scripts = client.service.scripts
        switch (arguments.keyword(1), arguments.count) {
        case ("LOAD", 3):
            guard client.service.requests.admits(arguments.bytes) else { return .overloaded }
            // The load counts as a write of all keys, which orders it between a `SCRIPT FLUSH` and a later `EVALSHA`.
            client.enter(KeyAccess(.write, []), .other, bytes: arguments.bytes) { [user = client.user] done in
                scripts.load(arguments[2], for: user.name, done)
            }
        case ("EXISTS", 3...):
            client.enter(KeyAccess(.read, []), .other, bytes: arguments.keptBytes) { done in
                scripts.findAll(arguments.from(2).map { String(buffer: $0) }, find: scripts.find) { result in
                    switch result {
                    case .success(let bodies): done(.array(bodies.map { .flag($0 != nil) }))
                    case .failure(let failure): done(Reply(failure))
                    }
                }
            }
        case ("FLUSH", 2...3):
            client.enter(KeyAccess(.update, []), .delete, bytes: 0, client.flush([ScriptStore.bucket]))
        case ("KILL", 2): return Self.kill(for: client)
        default: throw ReplyError.subcommand(arguments)
        }
        return nil
    }

    static func kill(for client: Client) -> Reply {
        let isAdmin = client.user.rights()?.isAdmin ?? true
        let hasKilled = client.service.host.killScripts { isAdmin || $0 == client.user.name }
        return hasKilled ? .ok : .error("NOTBUSY No scripts in execution right now.")
    }
}
