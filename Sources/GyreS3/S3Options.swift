/// The settings that come from the command line instead of the environment.
package struct S3Options: Sendable {
    /// Whether the EC2 instance metadata service is asked for credentials if no other source is configured.
    package var usesInstanceRole = false
    /// The ID, ARN or alias of the KMS key with which the store encrypts every upload.
    package var kmsKey: String?

    package init() {}
}
