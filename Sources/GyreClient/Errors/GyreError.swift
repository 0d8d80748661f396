import GyreMembership
package import GyreMessages

#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// The reason why an operation failed. It has a stable code for programs, a human-readable message, and a hint on what
/// to try.
public struct GyreError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of failure. The raw values are stable and no cases will be added, so you can switch over them
    /// exhaustively. `name` is more specific.
    public enum Code: String, Hashable, Sendable, CaseIterable {
        /// Too few replicas were reachable, or a required node was not. The operation had no known effect.
        case unavailable
        /// Fewer replicas than required acknowledged the write. It may still take effect.
        case unknown
        /// A limit of the node or of this client was reached.
        case overloaded
        /// The request or the key exceeds a limit.
        case tooLarge
        /// The deadline passed.
        case timeout
        /// The request is invalid, the stored value is not what it expected (see `found`), access was denied (see
        /// `isDenied`), or a transaction cannot be atomic at present (see `isNotAtomic`).
        case badRequest
        /// None of the reachable nodes is a member of the cluster yet.
        case notMember
        /// Every replica that answered holds a corrupt record, or a part of the value is missing.
        case corrupt
        /// A put with `ifAbsent` found a value, or every attempt of a transaction or an update had a conflict.
        case exists
        /// The client could not connect to any node.
        case noNodeReachable
        /// The connection was lost before the answer came.
        case connectionLost
        /// This client was closed, or the task of the call was cancelled (`isCancelled`).
        case closed
    }

    /// The kind of failure.
    public let code: Code
    /// A one-sentence description of the failure, without the code.
    public internal(set) var message: String
    /// One sentence on what the program can do next; empty if there is no advice.
    public internal(set) var hint: String
    /// Like `hint`, but for users of the `gyre` command.
    package var commandHint: String
    /// The number of replicas required, for `unavailable` and `unknown`.
    public let needed: Int?
    /// Replicas that answered, for `unavailable` and `unknown`.
    public let got: Int?
    /// The limit, for `tooLarge`.
    public let limit: UInt64?
    /// Whether the write may have happened or may yet happen, in whole or in part. Always false for reads.
    public internal(set) var mayHaveHappened: Bool
    /// Whether authentication failed or is missing, or the user lacks permission. If so, `name` is `denied`.
    public internal(set) var isDenied = false
    /// Whether the call ended early because its task was cancelled.
    public internal(set) var isCancelled = false
    /// For `noNodeReachable`: whether some node has answered, which shows that the client's addresses are correct.
    package internal(set) var hasReachedCluster = false
    /// The contents of the key, if a typed read failed because the key has several values or a value of another type.
    public internal(set) var found: GetResult?
    /// The node's `Failure` that this error reports; nil for errors that originate in the client.
    package internal(set) var cause: Failure?

    package init(
        _ code: Code, _ message: String, try hint: String = "", command commandHint: String? = nil,
        needed: Int? = nil, got: Int? = nil, limit: UInt64? = nil, mayHaveHappened: Bool = false
    ) {
        self.code = code
        self.message = message
        self.hint = hint
        self.commandHint = commandHint ?? hint
        self.needed = needed
        self.got = got
        self.limit = limit
        self.mayHaveHappened = mayHaveHappened
    }

    /// Whether a put was refused because disks are full. Deletes still work in that state.
    public var isDiskFull: Bool { self.cause == .diskFull }

    /// Whether a transaction or an update was refused because it cannot be atomic while a node is down.
    /// Nothing was changed, and the same call can succeed later, although `code` is `badRequest`.
    public var isNotAtomic: Bool { self.cause == .notAtomic }

    /// Whether a write was refused because the home of its bucket is another region.
    package var isReadOnly: Bool { if case .readOnly = self.cause { true } else { false } }

    /// Whether a get was refused because its key is a long list or a large collection.
    package var isLongList: Bool { self.cause == .longList }

    /// Whether the same request may succeed later, when nodes are back or less busy.
    package var isTemporary: Bool {
        switch self.code {
        case .overloaded, .timeout, .unavailable, .unknown, .connectionLost, .notMember, .noNodeReachable: true
        case .tooLarge, .badRequest, .corrupt, .exists, .closed: false
        }
    }

    /// A stable name for the failure: `denied`, `diskFull`, or the raw value of `code`. `gyre --json` prints it as
    /// `error`.
    public var name: String { self.isDenied ? "denied" : self.isDiskFull ? "diskFull" : self.code.rawValue }

    /// The name, a colon, the message, and the hint in parentheses.
    public var description: String { self.text(self.hint) }

    /// Like `description`, but for users of the `gyre` command.
    package var commandText: String { self.text(self.commandHint) }

    private func text(_ hint: String) -> String {
        "\(self.name): \(self.message)" + (hint.isEmpty ? "" : " (try: \(hint))")
    }
}

extension GyreError: LocalizedError {
    /// The same as `description`. Foundation returns it as `localizedDescription`.
    public var errorDescription: String? { self.description }
}

/// Errors that originate in the client.
extension GyreError {
    static let closed = GyreError(.closed, "this client was closed", try: "create a new GyreClient")

    static let noTurn = GyreError(
        .timeout, "the call timed out while it was queued behind other calls; nothing was sent",
        try: "pass a longer timeout:, or make fewer concurrent calls",
        command: "use a longer --timeout")

    static func loginRefused(_ reason: String) -> GyreError {
        var error = GyreError(
            .badRequest, reason, try: "check ClientOptions.login, and that the user is enabled",
            command: "check --user and its secret, and that the user is enabled")
        error.isDenied = true
        return error
    }

    /// No node has answered an attempt to connect.
    static func unreachable(_ reason: String, addressesTried: Int) -> GyreError {
        GyreError(
            .noNodeReachable, addressesTried > 1 ? "tried \(addressesTried) addresses; last error: \(reason)" : reason,
            try: "check that the nodes are running, and that GyreClient was given their --listen "
                + "addresses (port 7400 by default)",
            command: "check that the node is running, and that --node is its --listen address (port 7400 by default)")
    }

    /// Some node has answered, but the nodes that the request needs cannot be reached.
    package static func membersUnreachable(_ message: String) -> GyreError {
        var error = GyreError(.noNodeReachable, message, try: "run 'gyre status' to see which nodes are down")
        error.hasReachedCluster = true
        return error
    }

    static func crowded(at address: PeerAddress, _ count: Int) -> GyreError {
        GyreError(
            .overloaded, "the queue for \(address) is full (\(count) calls); nothing was sent",
            try: "make fewer concurrent calls")
    }

    static func cancelled(mayHaveHappened: Bool) -> GyreError {
        var error = GyreError(.closed, "the task that made this call was canceled", mayHaveHappened: mayHaveHappened)
        error.isCancelled = true
        return error
    }
}
