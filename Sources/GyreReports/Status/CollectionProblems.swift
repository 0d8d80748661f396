import GyreAdmin
import GyreCausality
import GyreMessages

extension StatusSummary {
    /// Reports collections that are near their size limit. They are not named, because not every user who may read the
    /// status may see key names.
    static func largeCollections(_ rows: [Row]) -> [String] {
        let count = rows.compactMap(\.report?.collections.nearLimit).reduce(0, &+)
        guard count > 0 else { return [] }
        let (subject, it) = count == 1 ? ("1 collection is", "it") : ("\(count) collections are", "them")
        return [
            "\(subject) at \(LargestKeysQuestion.nearLimitPercent)% or more of the size limit, at "
                + "which additions are refused: find \(it) with 'gyre top', then trim or split \(it)"
        ]
    }

    /// Returns warnings about large collections that are read-only.
    static func readOnlyCollections(_ reports: [NodeStatus]) -> [String] {
        LargeCollectionState.allCases.filter { $0.isReported(in: reports) }.compactMap(\.problem)
    }
}

extension LargeCollectionState {
    /// The phrase that status messages use for a large collection.
    static let subject = "a collection that has exceeded \(Collection.bytesMax >> 20) MiB"

    /// A sentence that states the problem and the command that fixes it, or nil if there is no problem.
    fileprivate var problem: String? {
        let readOnly = "\(Self.subject) is read-only, because"
        let change = "find the bucket with 'gyre top', then run 'gyre bucket set BUCKET"
        switch self {
        case .needsStrictRedis: return nil
        case .linked:
            return "\(readOnly) the cluster is linked to another region: run 'gyre region remove REGION', or find the "
                + "key with 'gyre top' and delete it"
        case .strictRedisOff: return "\(readOnly) its database is not strict: run 'gyre strict-redis on'"
        case .sloppy: return "\(readOnly) its bucket allows fallback nodes: \(change) sloppy=off'"
        case .smallQuorum:
            return "\(readOnly) the R or W of its bucket is below a majority: \(change) r=quorum w=quorum'"
        case .siblings: return "\(readOnly) its bucket keeps siblings: \(change) conflicts=lww'"
        }
    }
}
