import ArgumentParser
import GyreAdmin
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports

/// Printed below the tables that have a SHARE column.
let shareLegend = "SHARE is the node's percentage of all replicas stored in the cluster."

/// Shows each node's share of the ring, or the owners of one key.
struct RingCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ring",
        abstract: "Show the consistent-hash ring, or the replicas of one key.",
        discussion: """
            A key is hashed to a token, which is a position on the ring. The ring is divided into equal partitions, \
            and each node has many virtual nodes on it, in proportion to its weight. A partition is stored on the \
            first N distinct nodes that follow it clockwise, with adjustments for zones and an even load.

            With a KEY, the command shows the key's token, its partition, and its replicas in order of preference.
            """
    )

    @Option(help: "Bucket that contains the key.") var bucket = "default"
    @Argument(help: "Key to locate. Omit it to show the whole ring.") var key: KeyText?
    @OptionGroup var encoded: EncodedKeyOption
    @OptionGroup var cluster: ClusterOptions

    func validate() throws { _ = try self.encoded.key(or: self.key) }

    func run() async throws {
        try await self.cluster.withClient { client in
            let report = try await client.ask(StatusQuestion())
            guard let key = try self.encoded.key(or: self.key) else { return self.printRing(report) }
            let name = try objectName(self.bucket, key)
            let location = try await client.ask(LocateQuestion(name))
            self.printLocation(location, of: key, report)
        }
    }

    private func printRing(_ report: NodeStatus) {
        if self.cluster.json { return StandardStreams.writeLine(report.ringJSON.line) }
        let replicas = report.replicasPerPartition
        let shortfall = replicas < Int(report.replicas) ? " (N=\(report.replicas), but there are too few nodes)" : ""
        StandardStreams.writeLine(
            "\(report.partitionCount) partitions, \(countText(replicas, "replica")) of each\(shortfall), "
                + "epoch \(report.ringEpoch), hash \(hexadecimal(report.ringHash))")
        var table = TextTable(
            [.init("NAME"), .init("NODE")]
                + ["WEIGHT", "VIRTUAL NODES", "PARTITIONS", "SHARE"].map { .init($0, isNumber: true) })
        for member in report.ringOwners {
            let record = member.record
            table.add([
                record.name, record.node.description, String(record.weight), String(report.virtualNodes(of: member)),
                String(member.ownedSlots), percentText(report.share(of: record.node)),
            ])
        }
        for line in table.lines { StandardStreams.writeLine(line) }
        StandardStreams.writeLine(shareLegend)
    }

    private func printLocation(_ location: LocationReport, of key: KeyText, _ report: NodeStatus) {
        if self.cluster.json {
            return StandardStreams.writeLine(location.json(bucket: self.bucket, key: key.field, report).line)
        }
        let owners = location.namedOwners(report)
        let bucket = TerminalText.bucket(Array(self.bucket.utf8))
        StandardStreams.writeLine("token      \(location.token)  (hash of key '\(key.word)' in bucket '\(bucket)')")
        StandardStreams.writeLine(
            "partition  \(location.partition)  (contains the token; the ring has "
                + "\(report.partitionCount) equal partitions)"
        )
        for (index, owner) in owners.enumerated() {
            StandardStreams.writeLine("replica \(index + 1)  \(owner.name)  \(owner.node)")
        }
    }
}
