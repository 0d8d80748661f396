/// The settings that the AWS SDKs share. A variable takes precedence over the selected profile, whose settings apply
/// even if the credentials come from another source.
struct AWSConfiguration: Sendable {
    /// The value of a setting, and its source as an error names it.
    struct Setting {
        let value: String
        let source: String

        var isTrue: Bool { self.value.lowercased() == "true" }
    }

    /// The environment, without empty values.
    let variables: [String: String]
    let selection: ProfileSelection
    private let profile: ProfileSections

    /// Reads the files of the profile.
    init(environment: [String: String]) throws(S3Error) {
        self.variables = environment.filter { !$0.value.isEmpty }
        self.selection = try ProfileSelection(self.variables)
        self.profile = try ProfileSections(self.selection)
    }

    /// The first of `variables` that is set, or else the profile's setting `name`.
    func setting(_ name: String, variables: [String] = []) -> Setting? {
        for variable in variables {
            if let value = self.variables[variable] { return Setting(value: value, source: variable) }
        }
        return self.profile.settings[name].map {
            Setting(value: $0, source: "\(name) in the profile \"\(self.selection.name)\"")
        }
    }

    /// The file of trusted certificate authorities, or nil for those of the system.
    var caBundlePath: String? { self.setting("ca_bundle", variables: ["AWS_CA_BUNDLE"])?.value }

    /// The endpoint of `service`, which is `s3` or `sts`. Nil stands for Amazon's standard endpoint.
    func endpoint(of service: String) throws(S3Error) -> Endpoint? {
        let variable = "AWS_ENDPOINT_URL_\(service.uppercased())"
        let ignores = self.setting(
            "ignore_configured_endpoint_urls", variables: ["AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"])
        if ignores?.isTrue != true {
            if let endpoint = try Endpoint.parse(firstOf: [variable, "AWS_ENDPOINT_URL"], in: self.variables) {
                return endpoint
            }
            if let url = try self.serviceURL(of: service) ?? self.setting("endpoint_url") {
                return try Endpoint.parse(url.value, name: url.source)
            }
        }
        // Each of these settings asks for an endpoint other than the standard one.
        let variants = [
            self.setting("use_fips_endpoint", variables: ["AWS_USE_FIPS_ENDPOINT"]),
            self.setting("use_dualstack_endpoint", variables: ["AWS_USE_DUALSTACK_ENDPOINT"]),
            self.setting("\(service).use_dualstack_endpoint"), self.setting("\(service).use_accelerate_endpoint"),
        ]
        let variant = variants.compactMap { $0 }.first(where: \.isTrue)
        if let unsupported = variant ?? self.setting("\(service).endpoint_url") {
            throw S3Error.settings("\(unsupported.source) is not supported; set \(variable) to the endpoint's URL")
        }
        return nil
    }

    /// The URL of `service` in the `services` section that the profile names.
    private func serviceURL(of service: String) throws(S3Error) -> Setting? {
        guard let name = self.setting("services") else { return nil }
        guard let section = self.profile.services else {
            throw S3Error.settings("\(name.source) names a section that does not exist; add [services NAME]")
        }
        return section["\(service).endpoint_url"].map {
            Setting(value: $0, source: "endpoint_url in the services of the profile \"\(self.selection.name)\"")
        }
    }
}
