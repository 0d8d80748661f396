import GyreWire
import NIOCore

/// The conversation itself.
extension RespSession {
    static func ping(_ words: RespParser) throws(RespRefusal) -> RespAnswer {
        guard words.count <= 2 else { throw .arity("ping") }
        return words.count == 2 ? .bulk(words.argument(1)) : .simple("PONG")
    }

    func authenticate(_ words: RespParser) throws(RespRefusal) -> RespStep {
        guard words.count <= 3 else { throw .syntax }
        return .login(
            RespLogin(
                user: words.count == 3 ? words.argument(1) : RespLogin.standardUser,
                secret: words.argument(words.count - 1)))
    }

    /// `HELLO [2|3 [AUTH user password] [SETNAME name]]`. Earlier commands are answered in the version that they were asked in.
    mutating func hello(_ words: RespParser) throws(RespRefusal) -> RespStep {
        var version = self.version
        if words.count > 1 {
            guard let number = try? words.integer(1) else {
                throw RespRefusal("ERR Protocol version is not an integer or out of range")
            }
            guard let known = RespVersion(rawValue: Int(clamping: number)) else {
                throw RespRefusal("NOPROTO unsupported protocol version")
            }
            version = known
        }
        var name: ByteBuffer?
        var login: RespLogin?
        var index = 2
        while index < words.count {
            switch words.word(index) {
            case RespParser.packed("AUTH") where index + 2 < words.count:
                login = RespLogin(user: words.argument(index + 1), secret: words.argument(index + 2))
                index += 3
            case RespParser.packed("SETNAME") where index + 1 < words.count:
                name = try Self.clientName(words.argument(index + 1))
                index += 2
            default: throw RespRefusal("ERR Syntax error in HELLO option '\(words.shown(index, 64))'")
            }
        }
        guard var login else { return .answer(self.welcome(version, name)) }
        (login.version, login.name) = (version, name)
        return .login(login)
    }

    /// Takes up what `HELLO` chose, and answers it.
    mutating func welcome(_ version: RespVersion, _ name: ByteBuffer?) -> RespAnswer {
        let role = RespInformation.role.split(separator: ":").map { RespAnswer.text(String($0)) }
        self.version = version
        if let name { self.name = name }
        return .map([
            (.text("server"), .text("redis")), (.text("version"), .text(RespInformation.redisVersion)),
            (.text("proto"), .integer(Int64(version.rawValue))), (.text("id"), .integer(Int64(clamping: self.number))),
            (.text("mode"), .text("standalone")), (role[0], role[1]), (.text("modules"), .array([])),
        ])
    }

    mutating func select(_ words: RespParser) throws(RespRefusal) -> RespStep {
        let number = try words.integer(1)
        guard number >= 0, number < Int64(Self.databases) else { throw RespRefusal("ERR DB index is out of range") }
        self.select(Int(number))
        return .answer(.simple("OK"))
    }

    mutating func resetAll() -> RespStep {
        self.reset()
        return .reset
    }

    mutating func client(_ words: RespParser) throws(RespRefusal) -> RespStep {
        switch (words.word(1), words.count) {
        case (RespParser.packed("ID"), 2): return .answer(.integer(Int64(clamping: self.number)))
        case (RespParser.packed("GETNAME"), 2): return .answer(self.name.readableBytes == 0 ? .null : .bulk(self.name))
        case (RespParser.packed("SETNAME"), 3): self.name = try Self.clientName(words.argument(2))
        case (RespParser.packed("SETINFO"), 4), (RespParser.packed("NO-EVICT"), 3), (RespParser.packed("NO-TOUCH"), 3):
            break
        case (RespParser.packed("REPLY"), 3): try self.chooseReplies(words)
        case (RespParser.packed("INFO"), 2), (RespParser.packed("LIST"), 2...), (RespParser.packed("KILL"), 3...):
            return .inspect(.client, (0..<words.count).map { words.argument($0) })
        default: throw .subcommand("CLIENT", words)
        }
        return .answer(.simple("OK"))
    }

    /// A copy of the name, so that it does not keep alive what it came with.
    private static func clientName(_ name: ByteBuffer) throws(RespRefusal) -> ByteBuffer {
        guard name.readableBytes <= 255, name.readableBytesView.allSatisfy({ (33...126).contains($0) }) else {
            throw RespRefusal("ERR Client names cannot contain spaces, newlines or special characters.")
        }
        return ByteBuffer(bytes: name.readableBytesView)
    }
}
