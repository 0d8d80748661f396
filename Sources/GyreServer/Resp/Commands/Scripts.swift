import GyreWire
import NIOCore

/// Scripts: running them, and sending them before.
extension RespSession {
    /// What an `EVAL` or one of its family is about.
    func script(_ words: RespParser, _ command: RespCommand) throws(RespRefusal) -> RespScript {
        guard let count = try? words.integer(2) else { throw .notInteger }
        guard count >= 0 else { throw RespRefusal("ERR Number of keys can't be negative") }
        guard count <= words.count - 3 else {
            throw RespRefusal("ERR Number of keys can't be greater than number of args")
        }
        guard count <= KeyWork.keysMax else {
            throw RespRefusal("ERR a script has at most \(KeyWork.keysMax) keys in KEYS")
        }
        let isHash = command == .evalsha || command == .evalshaRo
        let keys = (3..<3 + Int(count)).map { words.argument($0) }
        return RespScript(
            text: isHash ? .hash(String(buffer: words.argument(1))) : .body(words.argument(1)), keys: keys,
            arguments: (3 + Int(count)..<words.count).map { words.argument($0) }, bucket: self.bucket,
            isReadOnly: command == .evalRo || command == .evalshaRo, version: self.version)
    }

    func scripts(_ words: RespParser) throws(RespRefusal) -> RespStep {
        switch words.word(1) {
        case RespParser.packed("LOAD") where words.count == 3: return .loadScript(words.argument(2))
        case RespParser.packed("EXISTS") where words.count > 2:
            return .findScripts((2..<words.count).map { String(buffer: words.argument($0)) })
        case RespParser.packed("FLUSH") where words.count <= 3: return .flush([ScriptStore.bucket], isAsync: false)
        case RespParser.packed("KILL") where words.count == 2:
            throw RespRefusal("NOTBUSY No scripts in execution right now.")
        default: throw .subcommand("SCRIPT", words)
        }
    }
}
