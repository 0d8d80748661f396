import GyreBase
import GyreMessages
import GyreWire
import NIOCore

/// A command that is not answered, or whose answer waits for an earlier one. A class, since each look at a value in a buffer would copy it.
final class RespSlot {
    let shape: RespShape
    let access: RespAccess
    let operation: OperationLabel
    /// What the client spoke when it asked; it may have changed that since.
    let version: RespVersion
    /// Bytes of its request that are charged to the connection and the shell.
    var bytes: Int
    /// Values that are likely to be in the answer, or on their way because of it.
    var values: Int
    /// Bytes of the answer, as far as it is known.
    var answerBytes = 0
    var started: Instant
    /// What is to be done, as long as an earlier command keeps it from beginning.
    var step: RespStep?
    /// Whether it reads what an earlier `SET` writes, and is answered by that one's value.
    var isAnsweredByWrite = false
    /// Commands that wait until this one is over.
    var followers: [UInt32] = []
    /// Whether its client wants no answer.
    var isSilent = false
    /// Commands behind this one that were refused at once.
    var refusedBehind = 0
    /// What a plain `SET` writes, for reads that come behind it.
    var written: ByteBuffer?
    var job: RespJob?
    /// The `EXEC` that it is a command of, where each runs by itself.
    var stages: ExecStages?
    var state = State.waiting

    /// Whether it is done though its client is gone by its turn: the rest of an `EXEC`, and a message.
    var outlivesClient: Bool { self.stages != nil || self.access.mode == .publish }

    init(
        shape: RespShape, access: RespAccess, operation: OperationLabel, version: RespVersion, bytes: Int, values: Int,
        started: Instant
    ) {
        (self.shape, self.access, self.operation, self.version) = (shape, access, operation, version)
        (self.bytes, self.values, self.started) = (bytes, values, started)
    }

    /// Has its answer, which waits for an earlier one.
    func end(_ state: State) {
        self.state = state
        self.answerBytes = state.bytes
        (self.bytes, self.job, self.written, self.followers) = (0, nil, nil, [])
    }

    enum State {
        case waiting
        case answered(ClientResponse)
        case done(RespAnswer)

        /// Whether the store has failed or refused.
        var isFailure: Bool {
            switch self {
            case .answered(.failed(let failure)): failure != .exists
            case .done(let answer): answer.isFailure
            case .waiting, .answered: false
            }
        }

        /// About how many bytes the answer has.
        var bytes: Int {
            switch self {
            case .answered(.found(let record)): record.readableBytes
            case .waiting, .answered: 16
            case .done(let answer): answer.bytesExpected
            }
        }
    }
}
