/// The profile and the files that the environment selects.
struct ProfileSelection: Sendable {
    private static let nameBytesMax = 256

    let name: String
    /// The variable that names the profile, or nil if the default profile applies.
    let variable: String?
    /// A path is nil if neither its variable nor `HOME` is set.
    let credentialsPath: String?
    let configurationPath: String?

    init(_ variables: [String: String]) throws(S3Error) {
        func path(_ variable: String, default standard: String) -> String? {
            let path = variables[variable] ?? standard
            guard path.hasPrefix("~/") else { return path }
            return variables["HOME"].map { $0 + path.dropFirst() }
        }
        self.variable = ["AWS_DEFAULT_PROFILE", "AWS_PROFILE"].first { variables[$0] != nil }
        self.name = self.variable.flatMap { variables[$0] } ?? "default"
        self.credentialsPath = path("AWS_SHARED_CREDENTIALS_FILE", default: "~/.aws/credentials")
        self.configurationPath = path("AWS_CONFIG_FILE", default: "~/.aws/config")
        guard self.name.utf8.count <= Self.nameBytesMax, !self.name.utf8.contains(where: \.isASCIIControl) else {
            throw S3Error.settings("\(self.variable ?? "AWS_PROFILE") is not the name of a profile")
        }
    }
}

/// The sections of the two shared files that belong to the selected profile.
struct ProfileSections: Sendable {
    /// The section in the credentials file.
    let shared: [String: String]?
    /// The section in the configuration file.
    let configured: [String: String]?
    /// The settings of both sections. Those of the credentials file take precedence.
    let settings: [String: String]
    /// The `services` section that the profile names, if it exists.
    let services: [String: String]?

    /// Only the implicit default profile may be missing.
    init(_ selection: ProfileSelection) throws(S3Error) {
        let name = selection.name
        let shared = try ProfileFile(path: selection.credentialsPath).sections[name]
        let sections = try ProfileFile(path: selection.configurationPath).sections
        let configured = sections["profile \(name)"] ?? (name == "default" ? sections[name] : nil)
        if shared == nil, configured == nil, let variable = selection.variable {
            let paths = [selection.credentialsPath, selection.configurationPath].compactMap { $0 }
            let place = paths.isEmpty ? ", and HOME is not set" : " in \(paths.joined(separator: " or "))"
            throw S3Error.settings(
                "the profile \"\(name)\" does not exist\(place); check \(variable) and AWS_SHARED_CREDENTIALS_FILE")
        }
        self.shared = shared
        self.configured = configured
        self.settings = (configured ?? [:]).merging(shared ?? [:]) { _, preferred in preferred }
        self.services = self.settings["services"].flatMap { sections["services \($0)"] }
    }
}

/// The keys of a profile in the shared credentials file or the shared configuration file.
struct Profile: CredentialSource {
    /// The settings that take precedence over the profile's keys, and that Gyre does not support.
    private static let unsupportedSettings = [
        "role_arn", "web_identity_token_file", "sso_session", "sso_start_url", "sso_account_id", "sso_role_name",
    ]
    /// The unsupported settings that apply only if the credentials file has no keys for the profile.
    private static let unsupportedFallbacks = ["credential_process", "login_session"]

    private let selection: ProfileSelection
    private let credentials: Credentials

    /// Returns nil if the profile provides no credentials, or if it is the implicit default and does not exist.
    init?(_ selection: ProfileSelection) throws(S3Error) {
        let name = selection.name
        let sections = try ProfileSections(selection)
        let sharedKeys = try Self.keys(in: sections.shared, of: name, path: selection.credentialsPath)
        let unsupported = Self.unsupportedSettings + (sharedKeys == nil ? Self.unsupportedFallbacks : [])
        if let setting = unsupported.first(where: { sections.settings[$0] != nil }) {
            throw S3Error.settings(
                "the profile \"\(name)\" uses \(setting), which is not supported; choose a profile that has keys, or"
                    + " set the variables that 'aws configure export-credentials --format env' prints")
        }
        var keys = sharedKeys
        if keys == nil { keys = try Self.keys(in: sections.configured, of: name, path: selection.configurationPath) }
        guard let keys else { return nil }
        self.selection = selection
        self.credentials = keys
    }

    var name: String { "the profile \"\(self.selection.name)\"" }

    /// Reads the files again, because another program may have renewed the keys in them.
    func fetch() throws(RequestFailure) -> Credentials {
        let advice = "renew the profile's keys"
        let profile: Profile?
        do throws(S3Error) {
            profile = try Profile(self.selection)
        } catch {
            throw RequestFailure(kind: .settings, cause: error.description, advice: advice)
        }
        guard let profile else { throw RequestFailure(kind: .settings, cause: "it has no keys", advice: advice) }
        return profile.credentials
    }

    private static func keys(
        in section: [String: String]?, of profile: String, path: String?
    ) throws(S3Error) -> Credentials? {
        guard let section, let path else { return nil }
        let token = section["aws_security_token"] == nil ? "aws_session_token" : "aws_security_token"
        let names = (key: "aws_access_key_id", secret: "aws_secret_access_key", token: token)
        guard section[names.key] != nil || section[names.secret] != nil else { return nil }
        return try Credentials(section, names: names, place: " in the profile \"\(profile)\" of \(path)")
    }
}
