/// A place from which credentials are obtained.
protocol CredentialSource: Sendable {
    /// Names the source in errors, as in "the credentials from the instance role".
    var name: String { get }

    /// Makes one attempt to obtain the current credentials. It blocks the thread.
    func fetch() throws(RequestFailure) -> Credentials
}

/// The keys in `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and `AWS_SESSION_TOKEN`.
struct StaticKeys: CredentialSource {
    let name = "the environment"
    private let credentials: Credentials

    /// Returns nil if neither the key nor the secret is set.
    init?(_ variables: [String: String]) throws(S3Error) {
        let names = (key: "AWS_ACCESS_KEY_ID", secret: "AWS_SECRET_ACCESS_KEY", token: "AWS_SESSION_TOKEN")
        guard variables[names.key] != nil || variables[names.secret] != nil else { return nil }
        self.credentials = try Credentials(variables, names: names)
    }

    func fetch() -> Credentials { self.credentials }
}
