import GyreBase
import GyreLevelDB
import GyreMembership
import GyreMessages
import GyreNode
import Logging

extension NodeShell {
    /// Records the current or the previous format in the data directory, before any data depends on it. This blocks to
    /// write one small file.
    func keepFormat(isCurrent: Bool) {
        guard let notes = self.notes else { return }
        do { try notes.identity { $0.format = isCurrent ? .current : .previous } } catch {
            return self.end("\(error)")
        }
        // No older version has ever used a new directory.
        guard isCurrent, !notes.isNewDirectory else { return }
        let format = FormatVersion.current
        let release = FormatVersion.currentRelease
        self.log.notice(
            "upgrading the data directory to format \(format); versions before \(release) can no longer open it",
            metadata: ["format": "\(format)"])
    }

    /// The refusal of a peer that cannot read what this node has adopted; nil if it can.
    func refusal(ofFormatIn hello: Hello) -> SettingsRefusal? {
        let format = FormatVersion(rawValue: hello.protocolVersion)
        guard format < self.node.diskFormat else { return nil }
        return SettingsRefusal(
            difference: "this cluster uses format \(self.node.diskFormat), but the connecting node supports only "
                + "format \(format); upgrade that node")
    }
}

extension MemberRecord {
    /// Publishes the formats of this program and of a directory, as `Migration` has left it.
    mutating func noteFormats(of directory: DataDirectory) {
        self.note(format: .current, disk: max(directory.identity.format, .previous))
    }
}
