import GyreCausality
package import GyreMessages

/// The public code and the text of each failure that a node reports. HTTP statuses and exit codes follow from the code.
extension GyreError {
    /// The error for a failure. A read has no effect, however it ends.
    package init(_ failure: Failure, isRead: Bool) {
        self.init(failure)
        if isRead { self.mayHaveHappened = false }
    }

    /// The error for a failure.
    package init(_ failure: Failure) {
        self =
            switch failure {
            case .unavailable(let needed, let got): .unavailable(needed: Int(needed), got: Int(got))
            case .unknown(let needed, let got): .unknown(needed: Int(needed), got: Int(got))
            case .overloaded: .overloaded
            case .tooLarge(let limit): .tooLarge(limit: limit)
            case .timeout: .timeout
            case .badRequest(let reason): GyreError(.badRequest, reason)
            case .notMember: .notMember
            case .denied(let reason): .denied(reason)
            case .diskFull: .diskFull
            case .clocksDisagree: .clocksDisagree
            case .readOnly(let home): GyreError(.badRequest, home.refusalText)
            case .longList: .longList
            case .corrupt: .corrupt
            case .missingSegment: .missingSegment
            case .exists: .exists
            case .lockBusy: .lockBusy
            case .conflict: .conflict
            case .unexpectedResponse: GyreError(.badRequest, "the node sent an unexpected response")
            }
        self.cause = failure
    }

    private static func unavailable(needed: Int, got: Int) -> GyreError {
        GyreError(
            .unavailable, "needed \(needed) replicas, reached \(got); nothing was changed",
            try: "see which nodes are down, or ask for fewer replicas with reads: or writes:",
            command: "see which nodes are down with 'gyre status', or ask for fewer replicas", needed: needed, got: got)
    }

    private static func unknown(needed: Int, got: Int) -> GyreError {
        GyreError(
            .unknown, "\(got) of \(needed) replicas took the write; it may yet take effect",
            try: "read the key before you write it again", needed: needed, got: got, mayHaveHappened: true)
    }

    private static func tooLarge(limit: UInt64) -> GyreError {
        guard limit == UInt64(Siblings.siblingsMax) else {
            return GyreError(
                .tooLarge, "above the limit of \(limit)", try: "split the value, or merge the siblings first",
                limit: limit)
        }
        return GyreError(
            .tooLarge, "the key has \(limit) siblings, and takes no more",
            try: "read it, and put one value for all of them with the context that the read gave", limit: limit)
    }

    private static func denied(_ reason: String) -> GyreError {
        var error = GyreError(
            .badRequest, reason, try: "log in as a user who may do that: ClientOptions.login",
            command: "name a user who may do that: --user NAME")
        error.isDenied = true
        return error
    }

    private static let overloaded = GyreError(
        .overloaded, "the node is at a limit", try: "make fewer calls at once, or give them more time: timeout:",
        command: "try again later, or more slowly")

    private static let timeout = GyreError(
        .timeout, "the deadline passed before enough replicas answered", try: "give the call more time: timeout:",
        command: "try again with a longer --timeout", mayHaveHappened: true)

    private static let notMember = GyreError(
        .notMember, "the node is not a member of the cluster yet", try: "wait until it has joined")

    private static let diskFull = GyreError(
        .unavailable, "the disks that the key belongs on are full; nothing was changed",
        try: "make room or add a node; deletes and removals of members still work", needed: 0, got: 0)

    private static let clocksDisagree = GyreError(
        .unavailable, "the request depends on the time, and the clocks of the nodes disagree; nothing was changed",
        try: "set the clocks of the nodes, or start the nodes that are down",
        command: "set the clocks that 'gyre status' names, or start the nodes that are down")

    private static let longList = GyreError(
        .badRequest, "the list is larger than 32 MiB and is stored in segments",
        try: "read it with LRANGE from a Redis client")

    private static let corrupt = GyreError(
        .corrupt, "every replica that answered holds a corrupt record", try: "ask for all replicas: reads: .all",
        command: "ask for all replicas: --r all")

    private static let missingSegment = GyreError(
        .corrupt, "a segment of this list is missing",
        try: "repair the cluster or restore a backup, or drop the lost elements with LTRIM",
        command: "run 'gyre repair' or restore a backup, or drop the lost elements with LTRIM")

    private static let exists = GyreError(
        .exists, "a value is there already", try: "read it first, or put without ifAbsent:",
        command: "read it first, or drop --if-absent")

    private static let lockBusy = GyreError(
        .exists, "the key is locked by another request; nothing was changed", try: "send the request again")

    private static let conflict = GyreError(
        .exists, "another request changed the key at the same time; nothing was changed", try: "read the key again")
}
