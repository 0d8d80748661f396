import ArgumentParser
import GyreClient
import GyreImportExport
import GyreMembership
import GyreRedis
import NIOCore

/// Keeps a benchmark from overwriting or deleting the keys of an application.
extension BenchCommand {
    /// How many values are read concurrently. The limit bounds memory, because a value can be several megabytes long.
    private static let readsAtOnce = 32
    /// The number of leading bytes that are compared to recognize a value that a benchmark wrote.
    private static let signatureBytes = 16
    private static let signature = BenchSettings.value(bytes: Self.signatureBytes)

    private func clientOptions(_ target: ClientTarget) -> ClientOptions {
        var options = ClientOptions()
        options.name = "gyre-bench"
        options.tls = target.tls
        options.login = target.login
        options.timeout = max(.seconds(5), self.cluster.timeout.duration)
        return options
    }

    /// Asks a Redis-protocol server for its slot map, which names all servers that the run can write to.
    func slots(_ settings: BenchSettings, _ target: ClientTarget) async -> RespSlots {
        // An error can be ignored, because the next request to the server reports it.
        guard let address = settings.resp.first,
            let reply = try? await Self.connect(to: address, self.clientOptions(target)).ask("CLUSTER SLOTS")
        else { return RespSlots() }
        return RespSlots(reply, from: address)
    }

    /// Fails if the run could replace a value that no benchmark has written.
    func protectExistingKeys(_ settings: BenchSettings, _ target: ClientTarget) async throws {
        let replacesValues = self.load || self.workload.readPercent < 100
        guard replacesValues, !self.overwrite else { return }
        let options = self.clientOptions(target)
        for address in settings.respSlots.isEmpty ? settings.resp : settings.respSlots.addresses {
            try await self.protectKeys(at: address, settings, options)
        }
        guard settings.resp.isEmpty, self.bucket != self.ownBucket else { return }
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
        let prefix = settings.keyPrefix
        var cursor: String?
        repeat {
            let page = try await client.keys(bucket: self.bucket, prefix: ByteBuffer(string: prefix), cursor: cursor)
            let keys = page.names.map { String(buffer: $0) }.filter { self.mayWrite($0, settings) }
            for start in stride(from: 0, to: keys.count, by: Self.readsAtOnce) {
                for (key, result) in await client.get(
                    bucket: self.bucket, keys: keys[start...].prefix(Self.readsAtOnce))
                {
                    let found = try result.get()
                    guard found.siblings.allSatisfy({ self.isBenchValue($0.value) }) else { return key }
                }
            }
            cursor = page.cursor
        } while cursor != nil
        return nil
    }

    /// Checks for existing keys on a Redis-protocol server, where no prefix is reserved for benchmarks.
    private func protectKeys(at address: PeerAddress, _ settings: BenchSettings, _ options: ClientOptions) async throws
    {
        let foreignKey: String?
        do { foreignKey = try await self.firstForeignKey(at: address, settings, options) } catch {
            throw CommandFailure(
                .unreachable,
                "could not check for existing keys: \(error); check the address given with --resp, or add "
                    + "--overwrite to replace any existing keys")
        }
        guard let foreignKey else { return }
        throw CommandFailure(
            .usage,
            "\(foreignKey) at \(address) was not written by a benchmark, so nothing was changed; choose another "
                + "prefix with --bucket, or add --overwrite to replace any existing keys")
    }

    private func firstForeignKey(
        at address: PeerAddress, _ settings: BenchSettings, _ options: ClientOptions
    ) async throws -> String? {
        let server = SourceAddress(address, options: options)
        let connection = try await Self.connect(to: address, options)
        let prefix = settings.keyPrefix
        let escaped = prefix.utf8.flatMap { #"*?[\"#.utf8.contains($0) ? [UInt8(ascii: "\\"), $0] : [$0] }
        let pattern = ByteBuffer(bytes: escaped + [UInt8(ascii: "*")])
        let range = SourceConnection.words("0 \(Self.signatureBytes - 1)")
        var cursor = "0"
        repeat {
            let scan = SourceConnection.words("SCAN \(cursor) COUNT \(BatchLimit.keys) MATCH") + [pattern]
            let reply = try await connection.exchange([scan])[0]
            guard case .array(let page) = reply, page.count == 2, case .bulk(let next) = page[0], case .array = page[1]
            else { throw SourceConnection.refusal(of: "SCAN", reply, by: server) }
            let keys = page[1].strings.filter { self.mayWrite(String(buffer: $0), settings) }
            let starts = try await connection.exchange(keys.map { [ByteBuffer(string: "GETRANGE"), $0] + range })
            for (key, start) in zip(keys, starts) {
                switch start {
                case .bulk(let value): if !self.isBenchValue(value) { return String(buffer: key) }
                case .error(let text) where text.hasPrefix("WRONGTYPE"): return String(buffer: key)
                default: throw SourceConnection.refusal(of: "GETRANGE", start, by: server)
                }
            }
            cursor = String(buffer: next)
        } while cursor != "0"
        return nil
    }

    private static func connect(to address: PeerAddress, _ options: ClientOptions) async throws -> SourceConnection {
        do { return try await SourceConnection(SourceAddress(address, options: options)) } catch let error as InputError
        {
            // The credentials may be meant for a Gyre cluster. Retry without them, in case this server needs none.
            var anonymous = options
            anonymous.login = nil
            guard let connection = try? await SourceConnection(SourceAddress(address, options: anonymous)) else {
                throw error
            }
            return connection
        }
    }

    private func isBenchValue(_ value: ByteBuffer) -> Bool {
        let start = value.readableBytesView.prefix(Self.signatureBytes)
        return start.isEmpty ? self.valueSize.bytes == 0 : Self.signature.readableBytesView.starts(with: start)
    }

    private func mayWrite(_ key: String, _ settings: BenchSettings) -> Bool {
        let digits = key.dropFirst(settings.keyPrefix.count).filter { $0 != "/" }
        guard let number = UInt64(digits), key == settings.key(number) else { return false }
        return number < self.keys || self.workload.addsKeys
    }
}
