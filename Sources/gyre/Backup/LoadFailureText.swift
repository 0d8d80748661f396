import ArgumentParser
import GyreBackup
import GyreBase
import GyreClient
import GyreReports
import NIOCore

/// Reports the keys and buckets that the cluster rejected during a restore or an import.
extension LoadFailures {
    /// The maximum number of keys listed on a terminal.
    private static let terminalKeysMax = 20

    var lines: [String] {
        var lines = self.buckets.map { bucket in
            let what = bucket.keyCount > 0 ? countText(bucket.keyCount, "key") : "the properties"
            return "\(what) of bucket \(KeyText(bucket.name).word): \(bucket.error.reason)"
        }
        let keys = self.keys.sorted { $0.name < $1.name }
        let shown = StandardStreams.isTerminal ? keys.prefix(Self.terminalKeysMax) : keys[...]
        lines += shown.map { key in
            "key \(KeyText(key.name.key).word) of bucket \(KeyText(key.name.bucket).word): \(key.error.reason)"
        }
        let more = UInt64(keys.count - shown.count) + self.unlistedCount
        if more > 0 {
            lines.append(
                "\(countText(more, "more key")); pipe the output or use --json to list up to \(Self.keysMax) keys")
        }
        return lines.map { "failed   " + $0 }
    }

    var jsonFields: [(String, JSONText)] {
        let keys = self.keys.map { JSONText.object($0.name.jsonFields + $0.error.jsonFields) }
        let buckets = self.buckets.map { bucket in
            let name = JSONText.text(String(buffer: bucket.name))
            return JSONText.object([("bucket", name), ("keys", .unsigned(bucket.keyCount))] + bucket.error.jsonFields)
        }
        return [("failed", .unsigned(self.keyCount)), ("failed_keys", .list(keys)), ("failed_buckets", .list(buckets))]
    }

    /// Ends the command with a message and an exit code if anything has failed.
    func exitIfAny(of command: String) throws(ExitCode) {
        guard !self.isEmpty else { return }
        StandardStreams.writeError(
            "gyre: the \(command) is incomplete; fix the failures listed above, then run it again")
        if self.hasTemporary { throw ExitCode.quorumMissed }
        let isDenied = self.keys.contains(where: \.error.isDenied) || self.buckets.contains(where: \.error.isDenied)
        throw isDenied ? ExitCode.usage : ExitCode.different
    }
}

extension GyreError {
    /// The cause of the error and its remedy. This replaces the client library's hints, which suggest changing the
    /// request, because a restore cannot do that.
    fileprivate var reason: String {
        if self.isReadOnly { return self.message }
        switch self.code {
        case .tooLarge: return self.message
        case .overloaded, .connectionLost:
            return "\(self.message); for a large value, each node needs a --memory of more than twice its size"
        default: return self.causeText
        }
    }

    fileprivate var jsonFields: [(String, JSONText)] { [("error", .text(self.name)), ("reason", .text(self.reason))] }
}
