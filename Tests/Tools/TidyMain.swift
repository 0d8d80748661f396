import Testing

/// Runs `TidyTests` without the package manager, which would first build all of Gyre.
@main enum TidyMain {
    static func main() async {
        await Testing.__swiftPMEntryPoint() as Never
    }
}
