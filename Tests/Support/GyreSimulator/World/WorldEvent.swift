import GyreBase
import GyreMessages
import GyreStorage
import NIOCore

/// The events that can be scheduled in a world. An event with an `incarnation` is dropped if its node has restarted
/// since.
enum WorldEvent {
    /// A node's periodic tick.
    case tick(node: Int, incarnation: UInt64)
    /// A node has handled all inputs that were ready.
    case turnEnds(node: Int, incarnation: UInt64)
    /// A frame arrives over connection number `connection` of the pair.
    case frame(from: Int, to: Int, connection: UInt64, ByteBuffer)
    /// A handshake completes.
    case connect(from: Int, to: Int, fromIncarnation: UInt64)
    /// One end notices that a connection is gone.
    case disconnect(at: Int, from: Int, connection: UInt64)
    /// A node has closed its connection to another one.
    case closed(at: Int, to: Int, incarnation: UInt64)
    /// A disk performs a read. Its reply arrives after `rest`.
    case diskRead(node: Int, incarnation: UInt64, StorageRequest, rest: TimeSpan)
    /// The answer to a read arrives.
    case diskAnswer(node: Int, incarnation: UInt64, StorageReply)
    /// A disk writes its queued requests.
    case diskWrite(node: Int, incarnation: UInt64)
    /// A disk finishes syncing its writes.
    case diskSync(node: Int, incarnation: UInt64)
    /// A request arrives at a node.
    case request(operation: Int, attempt: Int, node: Int)
    /// An answer arrives at a client.
    case response(operation: Int, ClientResponse)
    /// A client starts its next operation.
    case clientWakes(Int)
    /// A client's request times out.
    case clientTimeout(operation: Int, attempt: Int)
    /// A fault of this family strikes.
    case fault(FaultClass)
    /// A fault of this family strikes one node.
    case strike(FaultClass, node: Int)
    /// A paused node continues.
    case resume(node: Int, incarnation: UInt64)
    /// A machine's `Sickness` ends.
    case cure(node: Int, episode: UInt64)
    /// The next of a node's repeated pauses begins.
    case pauseAgain(node: Int, episode: UInt64)
    /// The network partition with this number ends.
    case mend(number: UInt64)
    /// A node starts.
    case start(node: Int)
    /// A node that is shutting down writes its last state.
    case rest(node: Int, incarnation: UInt64)
    /// The process of a node that is shutting down ends.
    case exit(node: Int, incarnation: UInt64)
    /// A client in a `Race` takes its next step.
    case race(Int, runner: Int)
    /// The Redis clients send their next commands.
    case redisClient
    /// Wakes a client of the strict workload. The event is ignored unless `turn` is still the client's current turn.
    case strictClient(Int, turn: Int)
    /// A backup, or a client of the backup workload, takes its next step.
    case backup(() throws(Violation) -> Void)
    /// An operator switches the mode of the Redis database.
    case modeSwitch
    /// The Redis layer of a node runs a deferred task.
    case redis(node: Int, incarnation: UInt64, () throws(Violation) -> Void)
    /// An operator sends or repeats a request.
    case operatorSpeaks(OperatorRequest)
    /// The phase in which clients run under faults ends.
    case heal
}
