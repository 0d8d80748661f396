import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore

/// What a command leads to. Made by `RespSession.step` from its words alone, and carried out by the connection.
enum RespStep {
    /// The answer is there already.
    case answer(RespAnswer)
    /// The node is asked one thing, and its answer shown in that form; the hot commands.
    case ask(ClientRequest, RespShape, RespAccess)
    /// Several things are asked, one after another or for several keys. `values` are likely to come from the replicas here.
    case run(RespJob, RespAccess, OperationLabel, values: Int)
    /// A key is read, changed, and written back.
    case act(ObjectName, RequestID, RespAction.Run, OperationLabel)
    /// Something is taken out of these keys as soon as there is any; a client waits for so many seconds, 0 for ever.
    case block(RespGroup, [ObjectName], Double)
    /// Commands that run in isolation. Those of an `EXEC` are answered in an array.
    indirect case work(KeyWork, isExec: Bool)
    /// `PUBLISH`.
    case publish(ByteBuffer, channel: ByteBuffer)
    /// `SCRIPT LOAD`.
    case loadScript(ByteBuffer)
    /// `SCRIPT EXISTS` with these hashes.
    case findScripts([String])
    /// What these buckets hold is deleted; with `isAsync` the client does not wait for the end.
    case flush([ByteBuffer], isAsync: Bool)
    /// `INFO` with these sections.
    case information([ByteBuffer])
    /// `CONFIG GET` with these patterns.
    case settings([ByteBuffer])
    /// A secret has to be checked.
    indirect case login(RespLogin)
    /// `ACL` with these words.
    case acl([ByteBuffer])
    /// A command about messages between clients, with its words.
    case topics(RespCommand, [ByteBuffer])
    /// A question about the node or its clients, with its words.
    case inspect(RespCommand, [ByteBuffer])
    /// `TIME`.
    case time
    /// What stood between `MULTI` and `EXEC`, each command by itself.
    case transaction([RespParser])
    /// The client is nobody again.
    case reset
    /// The answer is the last one: the connection ends.
    case end(RespAnswer)
    /// A web page made its visitor's browser speak to this port.
    case browser

    /// The step of a plan about one key.
    static func run(_ plan: RespPlan, _ access: RespAccess, _ operation: OperationLabel, values: Int = 1) -> RespStep {
        .run(RespJob(plan), access, operation, values: values)
    }
}

/// A command that cannot be carried out as it stands, and what its client is told.
struct RespRefusal: Error {
    let answer: RespAnswer
    /// Whether it is for a limit that Redis does not have.
    private(set) var isLimit = false

    init(limit text: String) { (self.answer, self.isLimit) = (.error(text), true) }
    init(_ answer: RespAnswer) { self.answer = answer }
    /// `text` begins with a code, which is `ERR` for most.
    init(_ text: String) { self.answer = .error(text) }

    /// Options that make no sense.
    static var syntax: RespRefusal { RespRefusal("ERR syntax error") }
    /// The key holds another kind of value.
    static var wrongType: RespRefusal {
        RespRefusal("WRONGTYPE Operation against a key holding the wrong kind of value")
    }
    /// A collection would grow beyond its limit.
    static var tooLarge: RespRefusal {
        RespRefusal(
            "TOOLARGE a collection has at most \(Collection.bytesMax >> 20) MiB; remove members, or use another key")
    }
    /// A number that is none.
    static var notInteger: RespRefusal { RespRefusal("ERR value is not an integer or out of range") }
    /// A time that is out of range.
    static func expiry(_ command: RespCommand) -> RespRefusal {
        RespRefusal("ERR invalid expire time in '\(command.rawValue)' command")
    }
    /// Too few or too many arguments.
    static func arity(_ name: String) -> RespRefusal {
        RespRefusal("ERR wrong number of arguments for '\(name)' command")
    }
    /// A word that follows a command without meaning anything there.
    static func subcommand(_ command: String, _ words: RespParser) -> RespRefusal {
        RespRefusal(
            "ERR unknown subcommand or wrong number of arguments for '\(words.shown(1, 64))'."
                + " Try \(command) in docs/redis.md.")
    }
}

/// The words of the command that a parser holds.
extension RespParser {
    /// About how much memory it takes while it waits or is under way.
    var keptBytes: Int { self.commandBytes + (self.count + 1) * MemoryBudget.wordBytes }

    /// An argument as a whole number.
    func integer(_ index: Int) throws(RespRefusal) -> Int64 {
        let bytes = self.argument(index)
        guard bytes.readableBytes <= 20, let number = Int64(String(buffer: bytes)) else { throw .notInteger }
        return number
    }

    /// An argument as a fraction.
    func fraction(_ index: Int) throws(RespRefusal) -> Double {
        guard let value = Double(text: self.argument(index)) else {
            throw RespRefusal("ERR value is not a valid float")
        }
        return value
    }

    /// The beginning of an argument, for an error.
    func shown(_ index: Int, _ bytesMax: Int) -> String {
        String(decoding: self.argument(index).readableBytesView.prefix(bytesMax), as: UTF8.self)
    }
}

extension RespAccess {
    /// What a command of that kind does to one object.
    init(_ mode: Mode, _ name: ObjectName) { self.init(mode: mode, token: name.token.rawValue) }

    /// What a command of that kind does to several objects.
    init(_ mode: Mode, _ names: [ObjectName]) {
        self.init(mode: mode, token: names.count == 1 ? names[0].token.rawValue : nil)
    }

    /// Reads the whole database.
    static let everything = RespAccess(mode: .read, token: nil)
    /// Changes whole databases.
    static let databases = RespAccess(mode: .update, token: nil)
}
