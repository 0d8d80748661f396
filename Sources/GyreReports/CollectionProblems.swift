import GyreInquiries
import GyreMessages

extension StatusSummary {
    /// Collections that will soon refuse to grow. Their names are not for everybody who may ask for the status.
    static func largeCollections(_ rows: [Row]) -> [String] {
        let counters = rows.compactMap(\.report).flatMap(\.counters)
        let count = counters.filter { $0.name == LargestKeysQuestion.nearLimitCounter }.reduce(0) { $0 &+ $1.value }
        guard count > 0 else { return [] }
        let (subject, it) = count == 1 ? ("1 collection is", "it") : ("\(count) collections are", "them")
        return [
            "\(subject) at \(LargestKeysQuestion.nearLimitPercent)% or more of the size limit, at "
                + "which additions are refused: find \(it) with 'gyre top', then trim or split \(it)"
        ]
    }
}
