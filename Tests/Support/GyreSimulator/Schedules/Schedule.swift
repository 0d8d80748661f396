import GyreBase

/// A directed run on one strict key: which commands start when, and which messages and faults they meet.
///
/// A schedule has no expected results; the checkers judge its history.
///
/// The owners of `k` are named `a`, `b` and `c`, in the order in which they are locked. Without faults, `a` therefore
/// locks the key at itself and `b`, and the others at themselves and `a`. Two lines may precede the steps: `nodes 4`
/// adds the node `d`, which is not an owner, and `collect` enables the garbage collection of tombstones.
///
/// - `send NODE REQUEST`: Send a request.
/// - `ask NODE REQUEST`: Send a request, and wait up to 10 s for its reply.
/// - `hold KINDS LINK…`, `drop KINDS LINK…`, `pass KINDS LINK…`: Hold, drop or pass such messages from now on. The last
///   step that matches a message decides.
/// - `release KINDS LINK…`: Like `pass`, and deliver the held messages, unless their receiver has restarted.
/// - `run 2s`: Let time pass. Every other step except `hold`, `drop` and `pass` is followed by 10 ms.
/// - `kill NODE`, `start NODE`: Kill or start the process.
/// - `wipe NODE`: Kill the process and destroy its disk.
/// - `pause NODE 2s`, `stall NODE 2s`: Stop the process, or only the writes of its disk, for this long.
/// - `skip NODE 6s`: Advance the monotonic clock. This ends the node's locks and requests, and advances its ballot
///   counter if that is in use.
///
/// - A request is `GET`, `DEL`, `INCRBY` or `SET` with a number and optionally `NX` or `XX`, on the key `k` or `j`.
///   Commands that are joined by `&` form a transaction. `weak-put` writes `k` with W = 1, and `touch` rewrites it with
///   `EXPIRE`.
/// - `KINDS` is `all`, or a comma-separated list of `lock`, `unlock`, `fetch`, `answer`, `proposal`, `confirmation`,
///   `copy`, `ack`, `forward`, `counter`, `exchange`, `prepare`, `decision` and `collect`, which `MessageKind` defines.
///   Gossip always passes, so the nodes consider each other alive.
/// - A link is `a>b` for one direction or `a-b` for both, and `*` stands for any node.
package struct Schedule: Sendable {
    /// What a client sends.
    enum Request: Sendable {
        /// One command, or several in a transaction.
        case commands([StrictCommand])
        /// A put with W = 1, which has no ballot.
        case weakPut
        /// An `EXPIRE`, which rewrites the key without changing its value.
        case touch
    }

    /// One line of a schedule. A node is given as its index in `nodeNames`.
    enum Step: Sendable {
        case send(Request, node: Int, awaitsReply: Bool)
        case rule(MessageRule)
        /// Lets messages pass from now on, and delivers those that are held.
        case release(MessageRule)
        case run(TimeSpan)
        case kill(Int)
        case start(Int)
        case wipe(Int)
        case pause(Int, TimeSpan)
        /// The monotonic clock jumps, which ends the node's locks and puts its ballots ahead.
        case skip(Int, TimeSpan)
        /// The disk writes nothing for this long.
        case stall(Int, TimeSpan)
    }

    /// The node names: the key's three owners in lock order, followed by a node that is not an owner.
    static let nodeNames = ["a", "b", "c", "d"]
    /// The key that the schedule is about.
    static let key = "k"
    /// A second key, for transactions.
    static let otherKey = "j"

    var nodeCount = 3
    var collectsTombstones = false
    var steps: [Step] = []

    /// Whether the key is also written without ballots, and is therefore not linearizable.
    var hasWeakPuts: Bool {
        self.steps.contains { if case .send(.weakPut, _, _) = $0 { true } else { false } }
    }

    /// Whether all ballot counters stay close to the true time, which holds if no step stops a node or advances its
    /// clock.
    var hasTimelyBallots: Bool {
        self.steps.allSatisfy { step in
            switch step {
            case .kill, .wipe, .skip: false
            case .send, .rule, .release, .run, .start, .pause, .stall: true
            }
        }
    }
}
