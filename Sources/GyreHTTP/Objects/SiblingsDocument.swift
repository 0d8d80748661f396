import GyreBase
import GyreCausality
import GyreReports

extension ValuesDocument: PiecewiseBody {
    static let siblingsMediaType = "application/vnd.gyre.siblings+json"

    /// All siblings of one key and their causal context.
    init(_ siblings: Siblings, of name: ObjectName, at now: WallTime) {
        self.init(at: now)
        self.append(raw: "{")
        self.append(siblings, of: name)
        self.append(raw: "}\n")
    }
}
