import ArgumentParser
import GyreServer

/// The root command of the executable. The server, the client and all tools are its subcommands.
struct Gyre: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "gyre",
        abstract: "A distributed key-value store that also speaks the Redis protocol.",
        usage: "gyre [<connection options>] <subcommand> [<options>]",
        discussion: """
            Gyre is a Dynamo-style key-value store. It has no leader, so any node accepts any request. \
            Each key is stored on N nodes (3 by default). A write succeeds when W of them have it on disk, and a read \
            waits for R of them (both 2 by default). A bucket in strict mode is linearizable, and a bucket in \
            available mode is eventually consistent. This binary is both the server and the client.

            GETTING STARTED
            Start a single node, then use it from another terminal:
              gyre serve --name n1 --data n1 --replicas 1
              gyre put cart pears
              gyre get cart
              gyre status
            To grow the cluster, start more nodes with --seed and run 'gyre replicas 3'.

            CONNECTING
            Connection options such as --node, --user and --tls-ca, as well as --json, can come before or after the \
            subcommand:
              gyre --node 10.0.0.1:7400 get cart
            Without --node, Gyre uses the addresses in GYRE_NODES, then those in ~/.config/gyre/client.yaml. If there \
            are none, it connects to 127.0.0.1:7400 or to the local node configured in /etc/gyre/gyre.yaml. With \
            sudo, the local node requires no authentication.

            EXIT CODES
              0   Success.
              1   The key was not found, a check such as 'status --check' or
                  'put --if-absent' failed, or an import or restore left out keys.
              2   The quorum was not met, a timeout expired, the node was overloaded,
                  the connection was lost, or a repair, backup, export or report was
                  incomplete, or operations of a benchmark failed.
              3   The key has siblings (concurrent values), but one value was required.
              4   A backup with retention by age is complete, but old backups could not be deleted.
              64  An argument or setting is invalid or too large, or access was denied.
              69  No member of the cluster is reachable, or TLS failed.
              74  An I/O error occurred, an input file or stored data is invalid,
                  or the node is not allowed to rejoin its cluster.
              130 SIGINT interrupted the command.
              143 SIGTERM interrupted the command.

            FILES
            A node stores everything in its --data directory: its identity in identity.json and its data in store/. \
            To move the directory, stop the node and move all of it. Never run two nodes from copies of one \
            directory. Use 'gyre backup' for backups.

            MANUAL
            Messages refer to the manual by paths such as docs/tutorial.md. The packages install it in \
            /usr/share/doc/gyre or /usr/local/share/doc/gyre.

            SHELL COMPLETION
              gyre --generate-completion-script bash >/etc/bash_completion.d/gyre
            """,
        version: gyreVersion,
        groupedSubcommands: [
            CommandGroup(name: "Node", subcommands: [ServeCommand.self]),
            CommandGroup(
                name: "Data",
                subcommands: [
                    PutCommand.self, GetCommand.self, DeleteCommand.self, IncrementCommand.self, CollectionCommand.self,
                    KeysCommand.self, QueryCommand.self, BatchCommand.self, WatchCommand.self, BucketCommand.self,
                ]),
            CommandGroup(
                name: "Monitoring",
                subcommands: [
                    StatusCommand.self, RingCommand.self, ExplainCommand.self, UsageCommand.self, TopCommand.self,
                    ClientsCommand.self, JobsCommand.self, SettingsCommand.self, ReportCommand.self,
                ]),
            CommandGroup(
                name: "Cluster",
                subcommands: [
                    JoinCommand.self, LeaveCommand.self, RemoveCommand.self, ReplaceCommand.self, ReplicasCommand.self,
                    PlanCommand.self, CommitCommand.self, CancelCommand.self, CanStopCommand.self, RepairCommand.self,
                    RegionCommand.self,
                    StrictRedisCommand.self,
                ]),
            CommandGroup(
                name: "Backup and migration",
                subcommands: [BackupCommand.self, RestoreCommand.self, ImportCommand.self, ExportCommand.self]),
            CommandGroup(
                name: "Security",
                subcommands: [UserCommand.self, AuthCommand.self, CertsCommand.self, AuditCommand.self]),
            CommandGroup(name: "Testing", subcommands: [BenchCommand.self]),
        ]
    )
}
