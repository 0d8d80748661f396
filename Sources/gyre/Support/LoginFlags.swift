import ArgumentParser
import GyreClient

/// The options that name the user to authenticate as. A certificate in `--tls-cert` can also identify the user.
struct LoginFlags: ParsableArguments {
    @Option(
        help:
            "User to authenticate as. The secret comes from --secret-file, GYRE_SECRET or a prompt. Default: GYRE_USER."
    )
    var user: String?
    @Option(
        help: "File whose first line is the user's secret. Default: GYRE_SECRET_FILE.", completion: .file(),
        transform: HomePath.expanded)
    var secretFile: String?

    /// The user that the flag or the environment names.
    var namedUser: String? { self.user ?? EnvironmentNames.value("USER") }

    /// Returns the credentials of `user`. `saved` is the secret file to use if neither the flag nor the environment
    /// supplies the secret.
    func login(of user: String, saved: String?) throws -> ClientLogin {
        if self.secretFile == nil, let secret = EnvironmentNames.value("SECRET") {
            return ClientLogin(user: user, secret: SecretInput.unmarked(secret))
        }
        guard let path = self.secretFile ?? EnvironmentNames.path("SECRET_FILE") ?? saved else {
            return ClientLogin(
                user: user, secret: try SecretInput.prompted("Secret for \(user): ", fileOption: "--secret-file"))
        }
        return ClientLogin(user: user, secret: try SecretInput.read(path))
    }
}
