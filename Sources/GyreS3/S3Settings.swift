import NIOCore

/// The endpoint, the region and the credentials, from the standard environment variables and the profile.
package struct S3Settings: Sendable {
    static let attemptsDefault = 6
    static let attemptsMax = 100
    /// The name of Amazon S3 in all regions, because its bucket names are unique across them.
    package static let amazonName = "https://s3.amazonaws.com"
    private static let regionDefault = "us-east-1"
    private static let kmsKeyBytesMax = 2_048

    /// Shared by all copies of these settings.
    let credentials: CredentialCache
    let kmsKey: String?
    let region: String
    /// Nil for Amazon S3.
    let customEndpoint: Endpoint?
    /// The file of trusted certificate authorities, or nil for those of the system.
    let caBundlePath: String?
    /// The maximum number of attempts for a request, including the first.
    let attempts: Int
    let proxy: ProxySettings
    /// Whether the bucket is part of the host name instead of the path, if its name allows that.
    private let prefersVirtualHosts: Bool

    var connectTimeout = TimeAmount.seconds(10)
    /// An attempt fails after this long without progress. There is no limit on its total duration.
    var stallTimeout = TimeAmount.seconds(30)
    var backoff = Backoff(first: .milliseconds(500), cap: .seconds(20))
    var listingEntriesMax = 1_000_000
    /// The maximum number of pages in a listing. A store may return nearly empty pages, so a limit on entries is not
    /// enough.
    var listingPagesMax = 10_000

    /// An empty variable counts as unset. An error names the variable, but never repeats its value.
    /// It reads the files of a profile, but opens no connection.
    package init(environment: [String: String], options: S3Options = S3Options()) throws(S3Error) {
        let configuration = try AWSConfiguration(environment: environment)
        self.region = try Self.parseRegion(configuration)
        let source = try CredentialChain.choose(
            configuration, region: self.region, usesInstanceRole: options.usesInstanceRole)
        if let key = options.kmsKey { try Self.check(kmsKey: key) }
        self.credentials = CredentialCache(source: source)
        self.kmsKey = options.kmsKey
        self.customEndpoint = try configuration.endpoint(of: "s3")
        self.caBundlePath = configuration.caBundlePath
        self.attempts = try Self.parseAttempts(configuration)
        self.proxy = ProxySettings(configuration.variables)
        self.prefersVirtualHosts = try Self.parseAddressing(configuration) ?? (self.customEndpoint == nil)
    }

    /// The URL of the service, without a bucket. It contains no secrets.
    package var endpoint: String { (self.customEndpoint ?? Endpoint.amazon(region: self.region)).description }

    /// The normalized URL of the service, or nil if none is configured.
    package static func endpointName(environment: [String: String]) throws(S3Error) -> String? {
        try AWSConfiguration(environment: environment).endpoint(of: "s3").map {
            $0.isAmazon ? self.amazonName : $0.description
        }
    }

    /// The endpoint for `bucket`. By default, Amazon S3 uses virtual-hosted addressing where possible, and other stores
    /// use path-style addressing.
    func address(ofBucket bucket: String) -> Endpoint {
        var address = self.customEndpoint ?? Endpoint.amazon(region: self.region)
        // Amazon's wildcard certificate covers a single DNS label, so a name with dots cannot be part of the host.
        let isLabel = bucket.utf8.count <= 63 && bucket.isAlphanumeric(or: "-") && bucket == bucket.lowercased()
        let isIPAddress = (try? SocketAddress(ipAddress: address.host, port: 0)) != nil
        if self.prefersVirtualHosts, isLabel, !isIPAddress {
            address.host = "\(bucket).\(address.host)"
        } else {
            address.path += "/\(bucket)"
        }
        return address
    }

    private static func parseRegion(_ configuration: AWSConfiguration) throws(S3Error) -> String {
        guard let region = configuration.setting("region", variables: ["AWS_REGION", "AWS_DEFAULT_REGION"]) else {
            return self.regionDefault
        }
        guard region.value.utf8.count <= 63, region.value.isAlphanumeric(or: "-_") else {
            throw S3Error.settings("\(region.source) is not the name of a region, such as eu-west-1")
        }
        return region.value
    }

    /// Whether the profile asks for virtual-hosted addressing, or nil if it leaves the choice to Gyre.
    private static func parseAddressing(_ configuration: AWSConfiguration) throws(S3Error) -> Bool? {
        guard let style = configuration.setting("s3.addressing_style"), style.value != "auto" else { return nil }
        guard style.value == "virtual" || style.value == "path" else {
            throw S3Error.settings("\(style.source) must be auto, path or virtual")
        }
        return style.value == "virtual"
    }

    private static func check(kmsKey: String) throws(S3Error) {
        guard (1...self.kmsKeyBytesMax).contains(kmsKey.utf8.count), kmsKey.utf8.allSatisfy(\.isASCIIGraphic) else {
            throw S3Error.settings(
                "--s3-kms-key must be the ID, ARN or alias of a KMS key: 1 to \(self.kmsKeyBytesMax) ASCII characters"
                    + " without spaces")
        }
    }

    private static func parseAttempts(_ configuration: AWSConfiguration) throws(S3Error) -> Int {
        guard let setting = configuration.setting("max_attempts", variables: ["AWS_MAX_ATTEMPTS"]) else {
            return self.attemptsDefault
        }
        guard let attempts = Int(setting.value), (1...self.attemptsMax).contains(attempts) else {
            throw S3Error.settings("\(setting.source) must be a number from 1 to \(self.attemptsMax)")
        }
        return attempts
    }
}
