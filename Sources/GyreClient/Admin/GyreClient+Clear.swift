import GyreAdmin
import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
public import NIOCore

/// The progress of a `clear`.
public struct ClearProgress: Hashable, Sendable {
    /// Keys deleted so far.
    public let deleted: Int
    /// The fraction of the bucket that has been scanned, from 0 to 1.
    public let share: Double
}

extension GyreClient {
    /// The delay before a failed page is retried at another node.
    private static let pause = Duration.milliseconds(100)

    /// Deletes the keys that exist in `bucket` at the time of the call and begin with `prefix`. Keys that are set
    /// after the first deletion remain.
    ///
    /// The nodes perform the deletion, and it continues if one of them fails. If this method throws, only some of the
    /// keys may have been deleted. Call it again to delete the rest.
    ///
    /// - Parameters:
    ///   - bucket: the bucket to clear.
    ///   - prefix: only keys with this prefix are deleted.
    ///   - progress: called periodically with the progress so far.
    /// - Returns: how many keys were deleted.
    /// - Throws: `GyreError` if there is no progress for ten times `ClientOptions.timeout`. If keys may have been
    ///   deleted, `mayHaveHappened` is true and the message has the number of confirmed deletions.
    @discardableResult
    public func clear(
        bucket: String, prefix: ByteBuffer = ByteBuffer(),
        progress: @escaping @Sendable (ClearProgress) -> Void = { _ in }
    ) async throws(GyreError) -> Int {
        var walk = ClearWalk(buckets: [ByteBuffer(string: bucket)], prefix: prefix, moment: try await self.cutoff())
        let clearTimeout = self.options.timeout * Self.timeoutFactor
        return try await withTaskGroup(of: (ClearRequest, Result<ClearedKeys, GyreError>).self) { group in
            var lastForward = ContinuousClock.now
            var mayHaveDeleted = false
            while true {
                while let request = walk.next() {
                    group.addTask { (request, await self.clear(request, timeout: clearTimeout)) }
                }
                guard let (request, result) = await group.next() else {
                    return Result<Int, GyreError>.success(Int(clamping: walk.deleted))
                }
                switch result {
                case .success(let page):
                    lastForward = .now
                    if !request.isSurvey { mayHaveDeleted = true }
                    if let failure = walk.take(page, of: request) {
                        group.cancelAll()
                        return .failure(GyreError(failure))
                    }
                    progress(ClearProgress(deleted: Int(clamping: walk.deleted), share: walk.share))
                case .failure(let error):
                    // A page can fail after it has deleted some of its keys.
                    if !request.isSurvey, error.mayPass || error.code == .closed { mayHaveDeleted = true }
                    guard error.mayPass, .now - lastForward < clearTimeout else {
                        group.cancelAll()
                        guard mayHaveDeleted else { return .failure(error) }
                        let remedy =
                            "check that the nodes are up, then repeat the operation to delete the remaining keys"
                        let count = walk.deleted == 1 ? "1 key was" : "\(walk.deleted) keys were"
                        let done = walk.deleted == 0 ? "some keys may have been deleted" : "at least \(count) deleted"
                        return .failure(error.after(done, remedy: remedy))
                    }
                    walk.giveBack(request)
                }
            }
        }.get()
    }

    private func cutoff() async throws(GyreError) -> Moment {
        let report = try await self.ask(StatusQuestion())
        // Once a member has adopted the current format, all members understand the request for an exact cutoff.
        let isExact = report.members.contains(where: \.record.hasAdoptedCurrent)
        guard case .moment(let moment) = try await self.call(.admin(.moment(after: nil, isExact: isExact))) else {
            throw Self.unexpectedResponse
        }
        return moment
    }

    private func clear(_ request: ClearRequest, timeout: Duration) async -> Result<ClearedKeys, GyreError> {
        do throws(GyreError) {
            guard case .cleared(let page) = try await self.call(.admin(.clear(request)), timeout: timeout) else {
                return .failure(Self.unexpectedResponse)
            }
            return .success(page)
        } catch {
            if error.mayPass { try? await Task.sleep(for: Self.pause) }
            return .failure(error)
        }
    }
}

extension GyreError {
    /// Whether the same request may succeed a little later, or at another node.
    fileprivate var mayPass: Bool {
        switch self.code {
        case .unavailable, .unknown, .overloaded, .timeout, .notMember, .corrupt, .noNodeReachable, .connectionLost:
            true
        case .tooLarge, .badRequest, .exists, .closed: false
        }
    }
}
