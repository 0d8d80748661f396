import GyreBase

/// A directed run on one strict key: which commands start when, and which messages and faults they meet.
///
/// `docs/internals/simulator.md` describes the text. A schedule has no expected results; the checkers judge its history.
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

    /// One line of the text. Nodes are positions in `nodeNames`.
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

    /// The owners of the key in the order in which they are locked, and a node that is not an owner.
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

    /// Whether the ballots of all nodes follow the true time.
    var hasTimelyBallots: Bool {
        self.steps.allSatisfy { step in
            switch step {
            case .kill, .wipe, .skip: false
            case .send, .rule, .release, .run, .start, .pause, .stall: true
            }
        }
    }
}
