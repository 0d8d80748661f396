import GyreBase

/// A syntax error in a scenario, with its line number and a human-readable reason.
package struct ScenarioError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The line, counted from 1.
    package let line: Int
    /// A description of the error and of the expected syntax.
    package let reason: String

    init(_ line: Int, _ reason: String) {
        self.line = line
        self.reason = reason
    }

    /// The error in the style of a compiler message.
    package var description: String { "line \(self.line): \(self.reason)" }
}

/// A scripted simulation of one cluster. Each line is one step, followed by `->` and the expected output.
///
/// The first line names the nodes and configures the cluster:
///
/// - `n=3`, `r=2`, `w=2`: N, R and W
/// - `seed=7`: The random seed
/// - `bucket=redis`: Use the bucket `redis`, which is last-write-wins.
/// - `sloppy=off`: Disable sloppy quorums.
/// - `hint-bytes=0`: The size limit of the hint store
/// - `catch-up=off`: Do not compare replicas after a hint was rejected.
/// - `exchange=10s`: The interval between comparisons of a partition
/// - `collect=1s`: The interval between rounds of tombstone garbage collection, which is otherwise off
///
/// The remaining lines are steps:
///
/// - `put KEY VALUE via NODE`: Write with the causal context of the writer's last response.
/// - `get KEY via NODE`, `delete KEY via NODE`: Read or delete a key.
/// - `kill NODE…`: Kill the processes.
/// - `cut-power NODE…`: Power off the machines without notice to their peers.
/// - `start NODE…`: Start the nodes.
/// - `cut NODE…`: Disconnect these nodes from all others, but not from each other.
/// - `mend`: Restore all links.
/// - `wipe NODE`: Destroy the node's disk. The node is then down.
/// - `blank NODE`: Like `wipe`, and the new disk has no record of the node's identity.
/// - `copy NODE`: Copy the node's disk.
/// - `put-back NODE`: Replace the disk with its copy. The node is then down.
/// - `rot KEY at NODE`: Flip one bit of a record.
/// - `lose KEY at NODE`: Silently remove a record.
/// - `clock NODE behind 30s`, `clock NODE ahead 30s`: Move the node's wall clock.
/// - `run 30s`: Let time pass, from 1 ms to 1 h.
/// - `repair via NODE`, `progress via NODE`: Start a repair, or show its progress.
/// - `hints`, `held KEY`, `equal KEY`, `equal all`, `trees at NODE`, `counter NAME at NODE`, `events`: Inspect the
///   state without changing it.
/// - `moment via NODE`: Record which writes have been made so far.
/// - `clear via NODE`: Delete the writes up to the recorded moment, or all writes if there is none.
/// - `converge`: End all faults and check every invariant, as at the end of a run.
/// - `join NODE`, `join NODE held`: Start a new node, which joins or waits for a place.
/// - `leave NODE via NODE`, `remove NODE via NODE`, `replace NODE with NODE`: Change the members.
/// - `ring at NODE`: Show the owners that the node knows.
///
/// A scenario may destroy, replace or damage the disk of only one node.
///
/// Reads and writes accept these options:
///
/// - `r=3` (`get`): R
/// - `w=3` (`put`, `delete`): W
/// - `strict` (`get`, `put`, `delete`): Do not count fallback nodes.
/// - `by=ann` (`get`, `put`, `delete`): The name of the client. Each client remembers its own causal contexts.
/// - `blind`, `overwrite` (`put`): Replace nothing, or replace whatever the coordinator has stored.
/// - `times=60` (`put`): Repeat the put. A `#` in the key, as in `item-#`, stands for the repetition number.
/// - `by=ann,bob` (`put` with `times=`): The writers take turns.
/// - `reading` (`put` with `times=`): All writers read the key before each round.
package struct Scenario: Sendable {
    /// The maximum size of the text, in bytes.
    package static let bytesMax = 64 << 10
    /// The maximum number of lines, including empty lines and comments.
    package static let linesMax = 200
    /// The maximum number of distinct keys in a scenario.
    package static let keysMax = 1_000
    /// The maximum number of repetitions of a put.
    package static let timesMax = 1_000
    /// The maximum virtual time that one line may advance, in seconds.
    package static let secondsMax: Int64 = 3_600

    /// One line of the text.
    struct Line: Sendable {
        /// The text before `->`, including trailing spaces.
        let text: String
        /// The expected output, which follows `->`.
        let expected: String?
        /// The step to perform. Nil for empty lines, comments and the first line.
        let step: ScenarioStep?
    }

    /// Determines everything that the text does not specify, such as identities, latencies and the order of replies.
    let seed: UInt64
    /// The names of the nodes.
    let nodes: [String]
    /// The cluster's configuration, which has no random faults or clients.
    let plan: SimulationPlan
    /// All keys, sorted.
    let keys: [String]
    /// All lines in their order.
    let lines: [Line]
}

/// A put or a delete of a scenario.
struct ScenarioWrite: Sendable {
    /// The causal context that a writer sends.
    enum Stance: Sendable {
        /// The context from the writer's last response for the key.
        case remembered
        /// No context. The write replaces whatever the coordinator has stored.
        case overwrite
        /// No context. The write replaces nothing.
        case blind
    }

    /// The key; `#` in it stands for the number of the repetition.
    var key: String
    /// The value; nil for a delete.
    var value: String?
    /// The index of the node that receives the request.
    var node: Int
    /// W, or nil for the default.
    var writes: UInt8?
    /// Whether only owners, and no fallback nodes, count toward W.
    var isStrict = false
    /// The causal context to send.
    var stance = Stance.remembered
    /// Whether all writers read the key before each round of writes.
    var isReading = false
    /// The names of the writers, who take turns.
    var writers = [ScenarioStep.someone]
    /// The number of repetitions.
    var times = 1

    /// The key of a repetition, counted from 1.
    func key(_ time: Int) -> String { ScenarioWrite.key(self.key, time) }

    /// Replaces each `#` in `pattern` with the repetition number.
    static func key(_ pattern: String, _ time: Int) -> String {
        pattern.split(separator: "#", omittingEmptySubsequences: false).joined(separator: String(time))
    }
}

/// The action of one scenario line. Nodes are given by index, and keys by name.
enum ScenarioStep: Sendable {
    /// The default name of a reader or writer.
    static let someone = "someone"

    case write(ScenarioWrite)
    case get(key: String, node: Int, reads: UInt8?, isStrict: Bool, reader: String)
    case kill([Int], losingPower: Bool)
    case start([Int])
    /// Disconnects these nodes from all others, but not from each other.
    case cut([Int])
    case mend
    /// Moves a node's wall clock. A negative span moves it backward.
    case clock(Int, by: TimeSpan)
    /// Destroys a node's disk, which leaves the node down.
    case wipe(Int)
    /// Like `wipe`, and the new disk has no record of the node's identity.
    case blank(Int)
    /// `copy` saves a copy of the disk. `putBack` stops the node and replaces the disk with that copy.
    case copy(Int)
    case putBack(Int)
    /// Flips one bit of a record.
    case rot(key: String, node: Int)
    /// Silently removes a record.
    case lose(key: String, node: Int)
    case run(TimeSpan)
    case hints
    case held(key: String)
    /// Compares the replicas of a key, or of all keys if it is nil.
    case equal(key: String?)
    case repair(node: Int)
    case progress(node: Int)
    case trees(node: Int)
    case counter(name: String, node: Int)
    case events
    /// Ends all faults and checks every invariant.
    case converge
    /// Starts a spare machine. It joins the cluster or, if `isHeld`, waits to replace another node.
    case join(Int, isHeld: Bool)
    /// An operator tells a node to leave, through the node `via`.
    case leave(Int, via: Int)
    /// An operator removes a dead node, through the node `via`.
    case remove(Int, via: Int)
    /// An operator replaces one node with another.
    case replace(Int, with: Int)
    /// Records which writes have been made so far, for the next `clear`.
    case moment(via: Int)
    /// Deletes the writes up to the recorded moment, or all writes if there is none.
    case clear(via: Int)
    /// Shows the ring's owners as one node sees them.
    case ring(at: Int)

    /// The keys that the step uses.
    var keys: [String] {
        switch self {
        case .write(let write): write.key.contains("#") ? (1...write.times).map { write.key($0) } : [write.key]
        case .get(let key, _, _, _, _), .rot(let key, _), .lose(let key, _), .held(let key): [key]
        case .equal(let key): key.map { [$0] } ?? []
        case .kill, .start, .cut, .mend, .clock, .wipe, .blank, .copy, .putBack, .run, .hints, .repair, .progress,
            .trees,
            .counter,
            .events, .converge,
            .join, .leave, .remove, .replace, .ring, .moment, .clear:
            []
        }
    }
}
