import NIOCore

/// The endpoint, the region and the credentials, from the standard `AWS_…` environment variables.
package struct S3Settings: Sendable {
    static let attemptsDefault = 6
    static let attemptsMax = 100
    /// The variables that name the endpoint, in order of precedence.
    package static let endpointVariables = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]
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

    var connectTimeout = TimeAmount.seconds(10)
    /// An attempt fails after this long without progress. There is no limit on its total duration.
    var stallTimeout = TimeAmount.seconds(30)
    var backoff = Backoff(first: .milliseconds(500), cap: .seconds(20))
    var listingEntriesMax = 1_000_000
    /// The maximum number of pages in a listing. A store may return nearly empty pages, so a limit on entries is not
    /// enough.
    var listingPagesMax = 10_000

    /// An empty variable counts as unset. An error names the variable, but never repeats its value.
    /// It may read the files of a profile, but opens no connection.
    package init(environment: [String: String], options: S3Options = S3Options()) throws(S3Error) {
        let variables = environment.filter { !$0.value.isEmpty }
        let chosenRegion = try Self.parseRegion(variables)
        let source = try CredentialChain.choose(
            variables, region: chosenRegion ?? Self.regionDefault, usesInstanceRole: options.usesInstanceRole)
        if chosenRegion == nil, let profile = source as? Profile, let region = profile.region {
            try Self.check(region: region, name: "the region of \(profile.name)")
            self.region = region
        } else {
            self.region = chosenRegion ?? Self.regionDefault
        }
        if let key = options.kmsKey { try Self.check(kmsKey: key) }
        self.credentials = CredentialCache(source: source)
        self.kmsKey = options.kmsKey
        self.customEndpoint = try Endpoint.parse(firstOf: Self.endpointVariables, in: variables)
        self.caBundlePath = variables["AWS_CA_BUNDLE"]
        self.attempts = try Self.parseAttempts(variables)
    }

    /// The URL of the service, without a bucket. It contains no secrets.
    package var endpoint: String { (self.customEndpoint ?? Endpoint.amazon(region: self.region)).description }

    /// The normalized URL of the service. Amazon S3 has one name, because its bucket names are unique across regions.
    package static func endpointName(environment: [String: String]) throws(S3Error) -> String {
        let endpoint = try Endpoint.parse(firstOf: self.endpointVariables, in: environment.filter { !$0.value.isEmpty })
        guard let endpoint, !endpoint.isAmazon else { return "https://s3.amazonaws.com" }
        return endpoint.description
    }

    /// The endpoint for `bucket`. Amazon S3 uses virtual-hosted addressing where possible, and other stores use
    /// path-style addressing.
    func address(ofBucket bucket: String) -> Endpoint {
        var address = self.customEndpoint ?? Endpoint.amazon(region: self.region)
        // Amazon's wildcard certificate covers a single DNS label, so a name with dots cannot be part of the host.
        let isLabel = bucket.utf8.count <= 63 && bucket.isAlphanumeric(or: "-") && bucket == bucket.lowercased()
        if self.customEndpoint == nil, isLabel {
            address.host = "\(bucket).\(address.host)"
        } else {
            address.path += "/\(bucket)"
        }
        return address
    }

    private static func parseRegion(_ variables: [String: String]) throws(S3Error) -> String? {
        for name in ["AWS_REGION", "AWS_DEFAULT_REGION"] {
            guard let region = variables[name] else { continue }
            try self.check(region: region, name: name)
            return region
        }
        return nil
    }

    private static func check(region: String, name: String) throws(S3Error) {
        guard region.utf8.count <= 63, region.isAlphanumeric(or: "-_") else {
            throw S3Error.settings("\(name) is not the name of a region, such as eu-west-1")
        }
    }

    private static func check(kmsKey: String) throws(S3Error) {
        guard (1...self.kmsKeyBytesMax).contains(kmsKey.utf8.count), kmsKey.utf8.allSatisfy(\.isASCIIGraphic) else {
            throw S3Error.settings(
                "--s3-kms-key must be the ID, ARN or alias of a KMS key: 1 to \(self.kmsKeyBytesMax) ASCII characters"
                    + " without spaces")
        }
    }

    private static func parseAttempts(_ variables: [String: String]) throws(S3Error) -> Int {
        guard let text = variables["AWS_MAX_ATTEMPTS"] else { return self.attemptsDefault }
        guard let attempts = Int(text), (1...self.attemptsMax).contains(attempts) else {
            throw S3Error.settings("AWS_MAX_ATTEMPTS must be a number from 1 to \(self.attemptsMax)")
        }
        return attempts
    }
}
