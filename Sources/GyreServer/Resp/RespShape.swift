import GyreCausality
import GyreMessages
import GyreWire
import NIOCore

/// How the answer to a command that asks the node one thing is shown; these are the hot ones.
enum RespShape {
    /// The latest value, or nothing there.
    case value
    /// `OK`.
    case stored
    /// `OK`, or nothing when something was there already.
    case storedUnlessThere
    /// 1, or 0 when something was there already.
    case storedAsNumber

    /// Writes what the node said.
    func write(_ response: ClientResponse, _ version: RespVersion, into out: inout ByteBuffer) {
        switch (response, self) {
        case (.found(let record), .value):
            guard let (value, isCollection) = Siblings.latest(of: record) else {
                return RespEncoder.error(RespFailure.text(.corrupt), into: &out)
            }
            if isCollection { return RespEncoder.write(RespRefusal.wrongType.answer, version, into: &out) }
            RespEncoder.bulk(value, into: &out)
        case (.notFound, .value): RespEncoder.null(version, into: &out)
        case (.stored, .stored), (.stored, .storedUnlessThere): RespEncoder.simple("OK", into: &out)
        case (.stored, .storedAsNumber): RespEncoder.integer(1, into: &out)
        case (.failed(.exists), .storedUnlessThere): RespEncoder.null(version, into: &out)
        case (.failed(.exists), .storedAsNumber): RespEncoder.integer(0, into: &out)
        case (.failed(let failure), _): RespEncoder.error(RespFailure.text(failure), into: &out)
        default: RespEncoder.error(RespFailure.nonsense, into: &out)
        }
    }
}

/// What went wrong, in the words that Redis clients get; the first word is a code.
enum RespFailure {
    /// The node answered something else than what was asked; a bug.
    static let nonsense = "ERR the node answered something else"

    /// What a client is told of an answer that is none.
    static func answer(_ response: ClientResponse) -> RespAnswer {
        switch response {
        case .failed(let failure): .error(Self.text(failure))
        // It cannot be read.
        case .found: .error(Self.text(.corrupt))
        default: .error(Self.nonsense)
        }
    }

    /// One line.
    static func text(_ failure: Failure) -> String {
        switch failure {
        // The code that clients know for a store without room.
        case .diskFull: "OOM the disk is full: make room or add a node; deletes still work"
        case .unavailable(let needed, let got): "UNAVAILABLE needed \(needed) got \(got)"
        case .unknown(let needed, let got): "UNKNOWN needed \(needed) got \(got); the write may yet take effect"
        case .overloaded: "OVERLOADED a limit of the node was reached; try again later"
        case .tooLarge(let limit) where limit == UInt64(Siblings.siblingsMax):
            "TOOLARGE the key has \(limit) siblings; read it with GYRE.GET, and GYRE.PUT one value with the context"
        case .tooLarge(let limit): "TOOLARGE above the limit of \(limit)"
        case .timeout: "TIMEOUT the time is up; a write may yet take effect"
        case .badRequest(let reason): "ERR \(reason)"
        case .notMember: "NOTMEMBER this node is not serving, or not yet; try another"
        case .corrupt: "CORRUPT every replica that answered holds a damaged record"
        case .exists: "ERR there is a value already"
        case .denied(let reason): "NOPERM \(reason)"
        }
    }
}

/// What a command touches, to tell which commands of one connection may run at the same time.
struct RespAccess {
    /// What it does to a key.
    enum Mode {
        case none, read, write
        /// Reads and then writes, or more.
        case update
        /// The same, through `KeySteps`.
        case step
        /// Sends a message, once all earlier writes are over. No later command waits for it but another message.
        case publish
    }

    let mode: Mode
    /// The token of its key; nil for several keys or all.
    let token: UInt64?

    /// Touches no key.
    static let none = RespAccess(mode: .none, token: nil)

    var isWrite: Bool { self.mode == .write || self.mode == .update || self.mode == .step }

    /// Whether it has to follow `other`, since their order can be told from the outside. Plain writes of one key stay in order by themselves, as they
    /// go the same way to the same disk, and so do steps, which stand in one line.
    func concerns(_ other: RespAccess) -> Bool {
        switch (self.mode, other.mode) {
        case (.publish, _): return other.isWrite || other.mode == .publish
        case (.none, _), (_, .none), (_, .publish), (.read, .read), (.write, .write), (.step, .step): return false
        case (.read, _), (.write, _), (.update, _), (.step, _): break
        }
        if let token = self.token, let otherToken = other.token { return token == otherToken }
        return true
    }
}
