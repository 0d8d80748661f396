import GyreAdmin
package import GyreClient
import GyreMembership
package import GyreMessages

/// A region and its links, as `gyre region list`, `gyre status` and the status page show them.
package struct RegionSummary: Sendable {
    /// The lag at which a link is reported as a problem, in milliseconds.
    private static let lagTolerated: UInt64 = 60_000

    /// The name of the region, or nil if the cluster has none.
    package private(set) var region: String?
    /// Whether the cluster is a region but no member answered the query.
    package private(set) var isUnknown = false
    /// The links, sorted by region name.
    package private(set) var links: [LinkFigures] = []
    /// Why this region is no longer linked; nil if it is linked or never was.
    package private(set) var removal: RemovalCause?
    /// Whether all nodes run with `--region-links off`, which is how the operator accepts the removal.
    private var isRemovalAccepted = false
    /// One sentence for each removed region that is still the home of a bucket.
    private var homeProblems: [String] = []

    /// The summary for a cluster without a region.
    package init() {}

    /// Queries the members that have a region.
    package init(_ status: ClusterStatus, _ client: GyreClient, timeout: Duration) async {
        let members = status.members(where: \.process.hasRegion)
        let answers = await client.answers(to: RegionsQuestion(), of: members, timeout: timeout)
            .sorted { $0.key < $1.key }.map(\.value)
        (self.region, self.isUnknown) = (answers.first?.region, answers.isEmpty && !members.isEmpty)
        self.links = Dictionary(answers.flatMap(\.links).map { ($0.region, $0) }) { first, second in
            var both = first.lagMilliseconds < second.lagMilliseconds ? second : first
            (both.connected, both.sentBytes) = (
                max(first.connected, second.connected), first.sentBytes &+ second.sentBytes
            )
            (both.fault, both.grownBytes) = (max(first.fault, second.fault), max(first.grownBytes, second.grownBytes))
            both.fullInSeconds = [first.fullInSeconds, second.fullInSeconds].compactMap(\.self).min()
            // Each lag is an upper bound, so use the lower one. It comes from the node with the more recent reports.
            both.incomingLagMilliseconds = [first, second].compactMap(\.incomingLagMilliseconds).min()
            both.isFilling = first.isFilling || second.isFilling
            return both
        }.values.sorted { $0.region < $1.region }
        self.removal = answers.compactMap(\.removal).max()
        self.isRemovalAccepted = answers.allSatisfy(\.hasLinksOff)
        guard let localRegion = self.region else { return }
        let homes = self.removal == nil ? [localRegion] + self.links.map(\.region) : []
        let newHome = self.removal == nil ? localRegion : "none"
        let buckets = (try? await client.buckets(timeout: timeout)) ?? []
        for home in Set(buckets.compactMap(\.home)).subtracting(homes).sorted() {
            let names = buckets.filter { $0.home == home }.map(\.name)
            self.homeProblems.append(
                names.count == 1
                    ? "bucket \(names[0].debugDescription) refuses writes because its home region \(home) is no longer "
                        + "linked: run 'gyre bucket set \(bucketArgument(names[0].utf8)) home=\(newHome)'"
                    : "\(names.count) buckets refuse writes because their home region \(home) is no longer linked: "
                        + "run 'gyre region move-homes \(home) \(newHome)'")
        }
    }

    /// A human-readable summary in one line.
    package var text: String? {
        guard let region = self.region else { return nil }
        var localText = "region \(region)"
        if let removal = self.removal {
            // Omit the cause until the operator accepts the removal, because `problems` already reports it.
            localText = self.isRemovalAccepted ? removal.text(for: region) : "region \(region) (not linked)"
        }
        let links = self.links.map {
            "\($0.region) is \($0.state), lag \($0.lagText), incoming lag \($0.incomingLagText)"
        }
        return ([localText] + links).joined(separator: "; ")
    }

    /// The problems that need an operator's attention.
    package var problems: [String] {
        if self.isUnknown { return ["no node reported its region before the timeout"] }
        return self.removalProblems + self.links.flatMap(Self.problems) + self.homeProblems
    }

    private var removalProblems: [String] {
        guard let removal = self.removal, let region = self.region, !self.isRemovalAccepted else { return [] }
        // A region that was restored from older disks must also be removed in the other regions, which still link to
        // it. Do not suggest this for a copied cluster, because the command would remove the original region.
        let firstStep =
            removal == .putBack ? "First run 'gyre region remove \(region) --force' in another region. " : ""
        return [
            "\(removal.text(for: region)). Its writes do not reach any other region. \(firstStep)"
                + "To link it again, restart it with empty data directories and run 'gyre region add'. "
                + "To keep it as a separate cluster, restart its nodes with --region-links off"
        ]
    }

    private static func problems(of link: LinkFigures) -> [String] {
        var problems: [String] = []
        let waiting =
            "the replication lag is \(link.lagText) with \(byteText(link.waitingBytes)) of the change log unsent"
        if !link.fault.isEmpty {
            var text =
                "region \(link.region) is \(link.state) (\(link.fault)): \(waiting), and deleted keys "
                + "cannot be garbage-collected"
            if let seconds = link.fullInSeconds, link.grownBytes >= 1 << 20 {
                let (size, unit): (UInt64, String) =
                    seconds >= 172_800 ? (86_400, "d") : seconds >= 7_200 ? (3_600, "h") : (60, "m")
                text +=
                    ". Since the link failed, all programs on one node have used \(byteText(link.grownBytes)) more disk "
                    + "space, and at that rate the disk will be full in \(seconds / size)\(unit)"
            }
            if link.connected == 0 {
                text += ". If the region is permanently lost, run 'gyre region remove \(link.region) --force'"
            }
            problems.append(text)
        } else if link.lagMilliseconds >= Self.lagTolerated {
            problems.append("region \(link.region) is behind: \(waiting)" + (link.note.isEmpty ? "" : ", \(link.note)"))
        }
        if link.isFilling {
            problems.append(
                "the first fill from region \(link.region) has not finished, so keys may be missing in this region. "
                    + "It requires all nodes of \(link.region) to be up; to wait for it, run 'gyre region wait'")
        } else if link.fault.isEmpty, let lag = link.incomingLagMilliseconds, lag >= Self.lagTolerated {
            problems.append("this region is behind region \(link.region): the incoming lag is \(link.incomingLagText)")
        }
        if link.clockAheadMilliseconds.magnitude > 1_000 {
            let way = link.clockAheadMilliseconds > 0 ? "ahead of" : "behind"
            problems.append(
                "the clocks of region \(link.region) are "
                    + "\(link.clockAheadMilliseconds.magnitude / 1_000)s \(way) this region")
        }
        return problems
    }

    /// The JSON fields.
    package var fields: [(String, JSONText)] {
        [
            ("region", self.region.map(JSONText.text) ?? .null), ("regions", .list(self.links.map(\.json))),
            ("region_removed", self.removal.map { .text($0.word) } ?? .null),
        ]
    }
}

extension LinkFigures {
    /// The replication lag in seconds, with one decimal.
    package var lagText: String { Self.text(ofLag: self.lagMilliseconds) }

    /// The incoming lag, in the same format as `lagText`.
    package var incomingLagText: String { self.incomingLagMilliseconds.map { Self.text(ofLag: $0) } ?? "unknown" }

    private static func text(ofLag milliseconds: UInt64) -> String {
        "\(milliseconds / 1_000).\(milliseconds % 1_000 / 100)s"
    }

    /// The link's pending work other than sending the change log. Empty if there is none.
    package var note: String {
        let parts = [("partitions to compare", self.uncompared), ("large keys throttled", self.pacedKeys)]
        return parts.filter { $1 > 0 }.map { "\($0): \($1)" }.joined(separator: ", ")
    }

    fileprivate var json: JSONText {
        let incomingLag = self.incomingLagMilliseconds.map { JSONText.number(Double($0) / 1_000) } ?? JSONText.null
        return .object([
            ("region", .text(self.region)), ("state", .text(self.state)),
            ("lag_s", .number(Double(self.lagMilliseconds) / 1_000)),
            ("waiting_bytes", .unsigned(self.waitingBytes)), ("sent_bytes", .unsigned(self.sentBytes)),
            ("nodes", .integer(Int64(self.nodes))), ("connected", .integer(Int64(self.connected))),
            ("round_trip_ms", self.roundTripMilliseconds.map(JSONText.integer) ?? .null),
            ("uncompared_partitions", .unsigned(self.uncompared)), ("paced_keys", .unsigned(self.pacedKeys)),
            ("clock_ahead_ms", .integer(self.clockAheadMilliseconds)),
            ("fault", self.fault.isEmpty ? .null : .text(self.fault)),
            ("incoming_lag_s", incomingLag), ("filling", .bool(self.isFilling)),
        ])
    }
}
