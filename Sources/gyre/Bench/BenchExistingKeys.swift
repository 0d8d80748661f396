import ArgumentParser
import GyreClient
import NIOCore

/// Keeps a benchmark from overwriting or deleting the keys of an application.
extension BenchCommand {
    /// How many values are read at once. Each may have several megabytes.
    private static let readsAtOnce = 32
    /// How many leading bytes identify a value of the benchmark.
    private static let signatureBytes = 16

    /// Fails if the run could replace a value that no benchmark has written. With `--resp`, the keys have their own prefix.
    func protectExistingKeys(_ settings: BenchSettings, _ target: ClientTarget) async throws {
        let replacesValues = self.load || self.workload.readPercent < 100
        guard replacesValues, !self.overwrite, self.resp.isEmpty, self.bucket != BenchSettings.ownBucket else { return }
        var options = ClientOptions()
        options.name = "gyre-bench"
        options.tls = target.tls
        options.login = target.login
        options.timeout = max(.seconds(5), self.cluster.timeout.duration)
        let client = try GyreClient(nodes: target.nodes, options: options)
        let remedy = "omit --bucket, or add --overwrite to replace any existing keys"
        let foreignKey: String?
        do throws(GyreError) { foreignKey = try await self.firstForeignKey(settings, client) } catch {
            await client.close()
            guard error.code != .noNodeReachable else { throw error }
            var failure = error
            failure.commandHint = "the check for existing keys has to list and read the bucket; \(remedy)"
            throw failure
        }
        await client.close()
        guard let foreignKey else { return }
        throw CommandFailure(
            .usage,
            "\(foreignKey) in bucket \(self.bucket) was not written by a benchmark, so nothing was changed; \(remedy)")
    }

    private func firstForeignKey(_ settings: BenchSettings, _ client: GyreClient) async throws(GyreError) -> String? {
        let signature = BenchSettings.value(bytes: Self.signatureBytes).readableBytesView
        func isOwn(_ sibling: Sibling) -> Bool {
            let start = sibling.value.readableBytesView.prefix(Self.signatureBytes)
            return start.isEmpty ? settings.valueBytes == 0 : signature.starts(with: start)
        }
        let prefix = settings.keyPrefix
        var cursor: String?
        repeat {
            let page = try await client.keys(bucket: self.bucket, prefix: ByteBuffer(string: prefix), cursor: cursor)
            let keys = page.names.map { String(buffer: $0) }.filter { self.mayWrite($0, prefix: prefix) }
            for start in stride(from: 0, to: keys.count, by: Self.readsAtOnce) {
                for (key, result) in await client.get(
                    bucket: self.bucket, keys: keys[start...].prefix(Self.readsAtOnce))
                {
                    let found = try result.get()
                    guard found.siblings.allSatisfy(isOwn) else { return key }
                }
            }
            cursor = page.cursor
        } while cursor != nil
        return nil
    }

    private func mayWrite(_ key: String, prefix: String) -> Bool {
        guard let number = UInt64(key.dropFirst(prefix.count)), key == "\(prefix)\(number)" else { return false }
        return number < self.keys || self.workload.addsKeys
    }
}
