import ArgumentParser
import GyreClient
import GyreImportExport
import GyreMembership
import GyreRedis
import NIOCore

extension SourceAddress {
    /// Parses the URL that the command line gives.
    init(_ url: String, tls: TLSOptions) throws {
        let wrong = CommandFailure(
            .usage,
            "invalid server URL: expected redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE], or rediss:// for "
                + "TLS; write % in a password as %25"
        )
        let parts = url.split(separator: "://", maxSplits: 1)
        guard parts.count == 2, ["redis", "rediss", "valkey", "valkeys"].contains(parts[0]) else { throw wrong }
        var (rest, words) = (parts[1], [ByteBuffer()])
        if let end = rest.lastIndex(of: "@") {
            words = try rest[..<end].split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).map {
                guard let decoded = KeyText(argument: "--encoded-key=\($0)") else { throw wrong }
                return decoded.bytes
            }
            rest = rest[end...].dropFirst()
        }
        if words.count == 1, let password = EnvironmentNames.value(ofWhole: "REDISCLI_AUTH") {
            words.append(ByteBuffer(string: password))
        }
        let (host, path) = (rest.prefix { $0 != "/" }, rest.drop { $0 != "/" }.dropFirst())
        guard !host.contains("?"), let address = PeerAddress(typed: String(host), port: 6_379) else { throw wrong }
        self.init(address)
        self.login = Array(words.drop { $0.readableBytes == 0 })
        if !path.isEmpty {
            guard let database = Int(path) else { throw wrong }
            guard (0..<Database.count).contains(database) else {
                throw CommandFailure(.usage, "\(Unsupported.database)")
            }
            self.database = database
        }
        if ["rediss", "valkeys"].contains(parts[0]) {
            var options = ClientOptions()
            options.tls = tls
            self.encryption = options.makeEncryption()
        } else if tls != TLSOptions() {
            throw CommandFailure(.usage, "--source-ca, --source-cert and --source-key require TLS; use a rediss:// URL")
        }
    }
}
