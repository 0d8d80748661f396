import GyreBase
import GyreHistory

/// All values of an expiring key that are written within one period expire together at its end. The guarantee excludes
/// the moment of expiry, so the history is rewritten to allow any outcome close to the end of a period.
enum ExpiryPeriod {
    static let length = TimeSpan.seconds(7)
    static let margin = StrictHistory.clockErrorMax

    /// The end of the period that contains `instant`. If the previous period ended less than `margin` ago, returns that
    /// period's end instead.
    static func end(around instant: Instant) -> Instant {
        let number = max(0, instant.nanoseconds - Self.margin.nanoseconds) / Self.length.nanoseconds
        return Instant(nanoseconds: (number + 1) * Self.length.nanoseconds)
    }

    /// Returns the history of `key` with an explicit operation added for each expiry up to the time `last`.
    static func addingExpiries(to history: [HistoryOperation], of key: String, until last: Instant)
        -> [HistoryOperation]
    {
        var result: [HistoryOperation] = []
        for var operation in history where operation.outcome != .failed {
            let end = Self.end(around: operation.began)
            guard operation.results == nil || operation.ended.advanced(by: Self.margin) >= end else {
                result.append(operation)
                continue
            }
            // An expiry is not an acknowledged write, so this operation may still take effect after it.
            operation.outcome = .unknown(isFenced: false)
            result.append(operation)
            guard operation.commands.contains(where: { $0.action != .get }) else { continue }
            // A value that is written after its expiry time has the effect of a delete.
            operation.commands = [HistoryCommand(key, .delete)]
            operation.began = Instant(nanoseconds: end.nanoseconds - Self.margin.nanoseconds)
            operation.ended = max(operation.ended, operation.began)
            result.append(operation)
        }
        for end in stride(from: Self.length.nanoseconds, through: last.nanoseconds, by: Int(Self.length.nanoseconds)) {
            result.append(
                HistoryOperation(
                    client: "expiry", commands: [HistoryCommand(key, .set("expired")), HistoryCommand(key, .delete)],
                    began: Instant(nanoseconds: end - Self.margin.nanoseconds),
                    ended: Instant(nanoseconds: end + Self.margin.nanoseconds),
                    outcome: .completed([.ok, .integer(1)])))
        }
        return result
    }
}
