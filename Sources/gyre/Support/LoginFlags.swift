import ArgumentParser
import GyreClient

/// Who a command asks as. A certificate in `--tls-cert` says it as well.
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

    /// The login of `user`; `saved` is where its secret is unless the flag or the environment says.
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
