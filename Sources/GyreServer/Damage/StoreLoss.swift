import GyreAdmin
import GyreBase
import GyreNode
import Logging
import NIOCore

/// Shows an operator what the store has lost, and continues without it on request.
struct StoreLoss {
    private let shell: NodeShell

    init(_ shell: NodeShell) { self.shell = shell }

    var report: DamageReport {
        let damage = self.shell.node.damage
        let names = damage.corruptKeys + damage.suspectKeys
        var report = DamageReport()
        report.ranges = damage.ranges.prefix(DamageReport.namedMax).map {
            "\(hexadecimal($0.lowerBound.rawValue))-\(hexadecimal($0.upperBound.rawValue))"
        }
        report.rangeCount = damage.ranges.count
        func text(_ name: ObjectName) -> DamageReport.Key {
            DamageReport.Key(bucket: String(buffer: name.bucket), key: String(buffer: name.key))
        }
        report.keys = names.prefix(DamageReport.namedMax).map(text)
        report.longContextKey = self.shell.node.longContextKey.map(text)
        report.keyCount = names.count
        report.isOutdated = damage.mayHaveRevived
        report.obstacle = self.shell.repair.obstacle
        return report
    }

    func accept() -> DamageReport {
        let report = self.report
        guard report.hasLoss else { return report }
        self.shell.log.warning(
            "continuing with the copies that remain, as an operator has requested",
            metadata: ["ranges": "\(report.rangeCount)", "keys": "\(report.keyCount)"])
        self.shell.deliver(.acceptLoss)
        return report
    }
}
