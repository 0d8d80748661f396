package import GyreMessages

/// The public code and the text of each failure that a node reports. HTTP statuses and exit codes follow from the code.
extension GyreError {
    /// Creates the error for `failure`. For a read, `mayHaveHappened` is always false.
    package init(_ failure: Failure, isRead: Bool) {
        self.init(failure)
        if isRead { self.mayHaveHappened = false }
    }

    package init(_ failure: Failure) {
        self =
            switch failure {
            case .unavailable(let needed, let got): .unavailable(needed: Int(needed), got: Int(got))
            case .unknown(let needed, let got): .unknown(needed: Int(needed), got: Int(got))
            case .overloaded: .overloaded
            case .tooLarge(let limit, let value): .tooLarge(limit, value)
            case .timeout: .timeout
            case .badRequest(let reason): GyreError(.badRequest, reason)
            case .notMember: .notMember
            case .denied(let reason): .denied(reason)
            case .diskFull: .diskFull
            case .clocksDisagree: .clocksDisagree
            case .readOnly(let home, let bucket): GyreError(.badRequest, home.refusalText(bucket: bucket))
            case .longList: .longList
            case .corrupt: .corrupt
            case .missingSegment: .missingSegment
            case .notAtomic: .notAtomic
            case .absentNodes: .absentNodes
            case .exists: .exists
            case .lockBusy: .lockBusy
            case .lockTimeout: .lockTimeout
            case .conflict: .conflict
            case .unexpectedResponse: GyreError(.badRequest, "the node sent an unexpected response")
            }
        self.cause = failure
    }

    private static func unavailable(needed: Int, got: Int) -> GyreError {
        // Omit a count of 0, because a node also reports 0 when it gave up without counting.
        let reached = got == 0 ? "" : ", \(got) reached"
        // A lower quorum is not suggested. The failure does not say whether the request has a quorum to choose, or
        // whether its bucket is strict and would lose that guarantee.
        return GyreError(
            .unavailable, "not enough replicas are reachable (\(needed) required\(reached)); nothing was changed",
            try: "check which nodes are down, and retry when they are running again",
            command: "check which nodes are down with 'gyre status', and start or replace them",
            needed: needed, got: got)
    }

    private static func unknown(needed: Int, got: Int) -> GyreError {
        GyreError(
            .unknown,
            "the outcome of the write is unknown: \(got) of \(needed) required replicas acknowledged it, "
                + "and it may still take effect",
            try: "retry only if it is safe to apply the write twice", needed: needed, got: got, mayHaveHappened: true)
    }

    private static func tooLarge(_ limit: Limit, _ value: Int) -> GyreError {
        guard limit == .siblings else {
            return GyreError(
                .tooLarge, Failure.tooLarge(limit, value).explanation,
                try: "split the data across several keys or requests", limit: UInt64(value))
        }
        return GyreError(
            .tooLarge, "the key has reached the limit of \(value) siblings",
            try: "read the key, then replace its siblings by writing one value with the returned context",
            limit: UInt64(value))
    }

    private static func denied(_ reason: String) -> GyreError {
        var error = GyreError(
            .badRequest, reason, try: "set ClientOptions.login to a user who has the required permission",
            command: "use --user NAME with a user who has the required permission")
        error.isDenied = true
        return error
    }

    private static let overloaded = GyreError(
        .overloaded, "the node is overloaded", try: "make fewer concurrent calls, or pass a longer timeout:",
        command: "retry later, or send requests at a lower rate")

    private static let timeout = GyreError(
        .timeout, "the request timed out before enough replicas responded",
        try: "pass a longer timeout:, and note that a write that timed out may still take effect",
        command: "use a longer --timeout, and note that a write that timed out may still take effect",
        mayHaveHappened: true)

    private static let notMember = GyreError(
        .notMember, "the node is not a member of the cluster yet, or is leaving or stopping",
        try: "send the request to another node, or wait if this one is still starting")

    private static let diskFull = GyreError(
        .unavailable, "the disks of the nodes that store this key are full; nothing was changed",
        try: "free up space or add a node; deleting keys and removing collection members still works", needed: 0, got: 0
    )

    private static let clocksDisagree = GyreError(
        .unavailable, "the request depends on the time, and the clocks of the nodes disagree; nothing was changed",
        try: "synchronize the clocks of the nodes, or start the nodes that are down",
        command: "correct the clocks that 'gyre status' reports, or start the nodes that are down")

    private static let longList = GyreError(
        .badRequest, "the collection is larger than 32 MiB and cannot be read with one request",
        try: "read it with LRANGE, HSCAN, SSCAN, ZSCAN or XRANGE from a Redis client")

    private static let corrupt = GyreError(
        .corrupt, "the key's record is corrupt or lost on its replicas",
        try: "check the cluster's status, which names the lost keys and the next step",
        command: "run 'gyre status', which names the lost keys and the next step")

    private static let absentNodes = GyreError(
        .unavailable, "\(Failure.absentNodes.explanation); nothing was changed",
        try: "retry when the nodes are up and their hints are delivered",
        command: "retry when 'gyre status' shows that the nodes are up and their hints are delivered")

    private static let lockTimeout = GyreError(
        .unavailable, "\(Failure.lockTimeout.explanation); nothing was changed",
        try: "retry, and look for slow scripts with the Redis command SLOWLOG GET")

    private static let missingSegment = GyreError(
        .corrupt, "a segment of this list is missing",
        try: "repair the cluster or restore a backup, or drop the lost elements with LTRIM",
        command: "run 'gyre repair' or restore a backup, or drop the lost elements with LTRIM")

    private static let notAtomic = GyreError(
        .badRequest,
        "the transaction cannot be atomic while a node is down; nothing was changed",
        try: "retry when all nodes are running",
        command: "check the nodes with 'gyre status', and retry when all are running")

    private static let exists = GyreError(
        .exists, "the key already has a value", try: "read the key first, or write without ifAbsent:",
        command: "read the key first, or omit --if-absent")

    private static let lockBusy = GyreError(
        .exists, "the key is locked by another request; nothing was changed", try: "retry the request")

    private static let conflict = GyreError(
        .exists, "another request changed the key concurrently; nothing was changed", try: "read the key again")
}
