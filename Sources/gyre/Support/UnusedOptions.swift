/// Options that have no effect in the mode that the rest of the command line selects.
struct UnusedOptions {
    let names: [Substring]
    /// Completes the sentence "--NAME has no effect …".
    let condition: String

    /// Returns one entry if `isUnused` is true, and otherwise none.
    static func when(_ isUnused: Bool, _ names: Substring..., condition: String) -> [UnusedOptions] {
        isUnused ? [UnusedOptions(names: names, condition: condition)] : []
    }
}

/// A command that refuses some of its options in some of its modes. `GivenOptions` makes the check, because `validate`
/// cannot tell an option from its default.
protocol CommandWithModes {
    var unusedOptions: [UnusedOptions] { get }
}

extension StatusCommand: CommandWithModes {
    var unusedOptions: [UnusedOptions] {
        UnusedOptions.when(!self.watch, "--interval", condition: "without --watch")
            + UnusedOptions.when(self.bloom, "--ignore-backups", condition: "with --bloom")
            + UnusedOptions.when(self.check && !self.cluster.json, "--all", condition: "with --check")
    }
}

extension TopCommand: CommandWithModes {
    var unusedOptions: [UnusedOptions] {
        UnusedOptions.when(!self.isLive, "--interval", condition: "with --once or --json, or if the output is piped")
    }
}

extension CanStopCommand: CommandWithModes {
    var unusedOptions: [UnusedOptions] {
        UnusedOptions.when(!self.wait, "--delay", "--wait-max", condition: "without --wait")
    }
}

extension RingCommand: CommandWithModes {
    var unusedOptions: [UnusedOptions] {
        UnusedOptions.when(self.key == nil && self.encoded.key == nil, "--bucket", condition: "without a KEY")
    }
}

extension JoinCommand: CommandWithModes {
    var unusedOptions: [UnusedOptions] {
        UnusedOptions.when(self.name == nil, "--wait", "--ignore-space", condition: "without the name of a node")
    }
}

extension ReplicasCommand: CommandWithModes {
    var unusedOptions: [UnusedOptions] {
        UnusedOptions.when(
            self.count == nil, "--yes", "--wait", "--force", "--ignore-space", condition: "without a new N")
    }
}

extension CollectionCommand: CommandWithModes {
    var unusedOptions: [UnusedOptions] {
        let changes = [self.add, self.put, self.remove, self.score, self.append, self.prepend]
        return UnusedOptions.when(changes.allSatisfy(\.isEmpty), "--w", condition: "without a change such as --add")
    }
}

extension DeleteCommand: CommandWithModes {
    var unusedOptions: [UnusedOptions] {
        UnusedOptions.when(self.prefix == nil, "--dry-run", "--yes", condition: "without --prefix; nothing was deleted")
    }
}

extension UserCommand.Add: CommandWithModes {
    var unusedOptions: [UnusedOptions] { self.password.unusedOptions(if: self.noSecret, with: "--no-secret") }
}

extension UserCommand.Secret: CommandWithModes {
    var unusedOptions: [UnusedOptions] { self.password.unusedOptions(if: self.dropOld, with: "--drop-old") }
}

extension PasswordOptions {
    fileprivate func unusedOptions(if createsNoSecret: Bool, with flag: String) -> [UnusedOptions] {
        UnusedOptions.when(createsNoSecret, "--password", "--password-file", condition: "with \(flag)")
            + UnusedOptions.when(self.passwordFile != nil, "--password", condition: "with --password-file")
    }
}

extension ImportCommand: CommandWithModes {
    var unusedOptions: [UnusedOptions] {
        UnusedOptions.when(!self.isServer, "--source-timeout", condition: "on an import from a file")
    }
}

extension ExportCommand: CommandWithModes {
    var unusedOptions: [UnusedOptions] {
        UnusedOptions.when(self.file == "-", "--overwrite", condition: "on standard output")
    }
}

extension BenchCommand: CommandWithModes {
    var unusedOptions: [UnusedOptions] { UnusedOptions.when(!self.resp.isEmpty, "--node", condition: "with --resp") }
}
