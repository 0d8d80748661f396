import GyreBase
import GyreMessages
import GyreStorage
import NIOCore

/// Everything that can be due in a world. `incarnation` says which life of a node is meant; a later one does not get it.
enum WorldEvent {
    /// Time passes for a node.
    case tick(node: Int, incarnation: UInt64)
    /// A frame arrives over connection number `connection` of the pair.
    case frame(from: Int, to: Int, connection: UInt64, ByteBuffer)
    /// A handshake is over.
    case connect(from: Int, to: Int, fromIncarnation: UInt64)
    /// One end notices that a connection is gone.
    case disconnect(at: Int, from: Int, connection: UInt64)
    /// A node has closed its connection to another one.
    case closed(at: Int, to: Int, incarnation: UInt64)
    /// A disk looks at what is asked, and its answer arrives after `rest`.
    case diskRead(node: Int, incarnation: UInt64, StorageRequest, rest: TimeSpan)
    /// The answer to a read arrives.
    case diskAnswer(node: Int, incarnation: UInt64, StorageReply)
    /// The queue of a disk is written.
    case diskWrite(node: Int, incarnation: UInt64)
    /// What a disk has written is synced.
    case diskSync(node: Int, incarnation: UInt64)
    /// A request arrives at a node.
    case request(operation: Int, attempt: Int, node: Int)
    /// An answer arrives at a client.
    case response(operation: Int, ClientResponse)
    /// A client starts its next operation.
    case clientWakes(Int)
    /// A client has waited long enough.
    case clientTimeout(operation: Int, attempt: Int)
    /// A fault of this family strikes.
    case fault(FaultClass)
    /// A fault of this family strikes one node.
    case strike(FaultClass, node: Int)
    /// A paused node continues.
    case resume(node: Int, incarnation: UInt64)
    /// The sickness of a machine ends.
    case cure(node: Int, episode: UInt64)
    /// The next of a node's repeated pauses begins.
    case pauseAgain(node: Int, episode: UInt64)
    /// The partition with this number ends.
    case mend(number: UInt64)
    /// A node starts.
    case start(node: Int)
    /// A runner of a race goes on.
    case race(Int, runner: Int)
    /// Redis clients do something.
    case redisClient
    /// A client of the strict workload sends its next request, unless it has done so since `turn`.
    case strictClient(Int, turn: Int)
    /// A backup, or a client of the backup workload, goes on.
    case backup(() throws(Violation) -> Void)
    /// An operator switches the mode of the Redis database.
    case modeSwitch
    /// The Redis layer of a node goes on.
    case redis(node: Int, incarnation: UInt64, () throws(Violation) -> Void)
    /// An operator asks for something, again if need be.
    case operatorSpeaks(OperatorRequest)
    /// The clients' phase ends.
    case heal
}
