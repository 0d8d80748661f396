import ArgumentParser

/// The connection and output options before the name of a command, as in `gyre --node HOST get KEY`.
///
/// The root command cannot declare them. ArgumentParser would then take them from the whole command line, including
/// `serve --tls-ca FILE` and `collection KEY --add --json`, and accept them for commands that ignore them.
struct CommandPrefix: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "gyre", usage: Gyre.configuration.usage)

    @OptionGroup var cluster: ClusterOptions
    /// The words from the first one that is not such an option.
    @Argument(parsing: .captureForPassthrough) var rest: [String] = []
}
