import GyreClient

/// Caches the result of a cluster query for `ageMax`. Concurrent callers share one query.
///
/// Failures are cached too, so that an unhealthy cluster is not queried more often than a healthy one.
actor Recent<Value: Sendable> {
    private let ageMax: Duration
    private let gather: @Sendable () async throws(GyreError) -> Value
    private var asking: Task<Result<Value, GyreError>, Never>?
    /// The time at which the query in `asking` finished, or nil while it is running.
    private var ended: ContinuousClock.Instant?

    init(ageMax: Duration, _ gather: @escaping @Sendable () async throws(GyreError) -> Value) {
        self.ageMax = ageMax
        self.gather = gather
    }

    /// Returns the cached result, or runs the query if there is no result newer than `ageMax`.
    func value() async throws(Refusal) -> Value {
        let isOld = self.ended.map { ContinuousClock.now - $0 >= self.ageMax } ?? false
        let asking = (isOld ? nil : self.asking) ?? self.ask()
        switch await asking.value {
        case .success(let value): return value
        case .failure(let error): throw Refusal(error)
        }
    }

    private func ask() -> Task<Result<Value, GyreError>, Never> {
        let asking = Task<Result<Value, GyreError>, Never> {
            defer { self.ended = .now }
            do throws(GyreError) { return .success(try await self.gather()) } catch { return .failure(error) }
        }
        (self.asking, self.ended) = (asking, nil)
        return asking
    }
}
