/// Chooses the first source of credentials that is configured. If that source fails, no later one is tried, because it
/// would act as a different identity.
enum CredentialChain {
    /// Reads files, but opens no connection.
    static func choose(
        _ configuration: AWSConfiguration, region: String, usesInstanceRole: Bool
    ) throws(S3Error) -> any CredentialSource {
        let selection = configuration.selection
        if let keys = try StaticKeys(configuration.variables) { return keys }
        if let identity = try WebIdentity(configuration, region: region) {
            // A profile that was asked for by name must be usable, even though the web identity takes precedence.
            if selection.variable != nil { _ = try Profile(selection) }
            return identity
        }
        if let profile = try Profile(selection) { return profile }
        if let container = try ContainerRole(configuration) { return container }
        if usesInstanceRole { return try InstanceRole(configuration) }
        let file = selection.credentialsPath ?? "the file that AWS_SHARED_CREDENTIALS_FILE names"
        throw S3Error.settings(
            "no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, add keys to the profile"
                + " \"\(selection.name)\" in \(file), configure a web identity or container credentials, or pass"
                + " --s3-instance-role to use the role of an EC2 instance")
    }
}
