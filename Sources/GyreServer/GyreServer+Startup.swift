import Glibc
import GyreBase
import GyreLevelDB
import GyreMembership
import GyreMessages
import GyreNode
import GyreRing
import GyreSecurity
import GyreStorage
import GyreSystem
import GyreTLS
import GyreTracing
import Logging
import NIOCore
import NIOPosix
import Synchronization

/// Opens the data directory, and creates the shell.
extension GyreServer {
    /// Opens and locks the data directory, and logs what has happened to it.
    private static func openDirectory(
        _ options: ServerOptions, tablesOpenMax: Int, _ log: Logger
    ) throws(DataDirectoryError) -> DataDirectory {
        var settings = LevelDBOptions()
        settings.tableDescriptorsMax = tablesOpenMax
        settings.durability =
            switch options.durability {
            case .always: .always
            case .interval: .interval
            case .none: .none
            }
        settings.share(cacheBytes: options.cacheBytes)
        settings.hintBytesMax = options.hintBytesMax
        settings.logsTreeChanges = true
        settings.flushesAtClose = true
        settings.repairsItself = options.repairsItself
        settings.scrubPeriod = options.scrubPeriod.nanoseconds
        let directory = try DataDirectory(
            path: options.dataDirectory, cluster: options.cluster, name: options.name, options: settings,
            recoverIdentity: { NodeIdentity(owner: $0, of: $1, options) })
        for event in directory.repairs { Self.log(event, to: log) }
        switch directory.origin {
        case .kept, .created: break
        case .storeWasLost(let previous):
            let what =
                directory.storeSetAside.map {
                    $0.hasSuffix("/store") ? "store is damaged" : "store is outdated"
                }
                ?? "store is missing"
            var metadata: Logger.Metadata = ["previous": "\(previous)"]
            if let place = directory.storeSetAside { metadata["kept"] = "\(place)" }
            log.warning("\(what); the node starts with a new identity", metadata: metadata)
            if directory.identity.numbers?.replicas ?? UInt64(options.replicas) == 1 {
                log.error("cannot rebuild the keys of the previous store: the cluster keeps only 1 replica")
            }
        case .recovered: log.warning("identity.json is missing; the node has recovered its identity from the store")
        case .identityWasLost:
            log.warning("identity.json is missing; the node keeps its data and starts with a new identity")
        }
        let cut = directory.engine.bytesCutOff
        if cut > 0 {
            log.notice("discarded an incomplete write at the end of the write-ahead log", metadata: ["bytes": "\(cut)"])
        }
        return directory
    }

    private static func log(_ event: StoreRepairEvent, to log: Logger) {
        switch event {
        case .restoredFile(let name):
            log.warning("the file \(name) of the store was missing or damaged; wrote it again")
        case .lostLastWrite:
            log.error("the last write in the write-ahead log is corrupt; comparing all keys with the other replicas")
        case .salvaged(let tables, let place):
            log.warning(
                "salvaged damaged tables; fetching any lost records from other replicas",
                metadata: ["tables": "\(tables.joined(separator: ","))", "kept": "\(place)"])
        case .acceptedLoss(let place):
            log.warning("starting with what is readable, as an operator has requested", metadata: ["kept": "\(place)"])
        case .keptOutdated:
            log.warning("store is an outdated copy, but is kept because other nodes may have no better one")
        case .postponed(let reason): log.error("cannot salvage the damaged tables", metadata: ["reason": "\(reason)"])
        }
    }

    /// Opens the data directory and checks its identity with other nodes. A store that is unusable or outdated is opened
    /// again once `StoreDecisions` has settled what becomes of it.
    static func openAsked(
        _ options: inout ServerOptions, tablesOpenMax: Int, _ tls: ServerTLS?, _ loop: any EventLoop, _ log: Logger
    ) async throws(ServerError) -> (DataDirectory, PresenceState) {
        try await Migration.checkBeforeOpening(options, tls, on: loop)
        while true {
            let decisions = StoreDecisions(options: options, tls: tls, loop: loop, log: log)
            let directory: DataDirectory
            do { directory = try Self.openDirectory(options, tablesOpenMax: tablesOpenMax, log) } catch {
                guard case .unusable(_, let cause, let identity) = error, options.isOwnProcess else {
                    throw .storage("\(error)")
                }
                try await decisions.settle(unusable: cause, identity: identity)
                continue
            }
            if (directory.ring?.version ?? 0) == 0 { options.resolveSeeds(log) }
            try await RingNumbers.adopt(into: &options, directory, tls, on: loop)
            try RingNumbers.check(options, against: directory)
            if let presence = try await Self.checkIdentity(options, directory, tls, loop, log), !directory.isBehind {
                try Self.note(RingNumbers(options, directory), in: directory)
                try Migration.finish(directory, options, log)
                if try await Migration.convertOrderedKeys(in: directory, options, tls, on: loop, log) { continue }
                return (directory, presence)
            }
            let known = directory.engine.recovered.members.flatMap(MembersDocument.decoded) ?? []
            try await decisions.settle(
                outdated: directory, members: known.filter { $0.state != .removed }.map(\.address))
        }
    }

    /// Why the node cannot restart itself to repair its store; nil if it can.
    private static func obstacleToRepair(_ options: ServerOptions, _ directory: DataDirectory) -> String? {
        guard options.repairsItself else { return "restart the node with --auto-repair on, which repairs the store" }
        for case .postponed(let reason) in directory.repairs {
            return "its repair has failed (\(reason)); remove the cause, then restart the node"
        }
        return options.isOwnProcess ? nil : "restart the node, which then repairs its store"
    }

    /// Records N and Q before the node uses them to place a key.
    private static func note(_ numbers: RingNumbers, in directory: DataDirectory) throws(ServerError) {
        guard directory.identity.numbers != numbers else { return }
        do throws(DataDirectoryError) { try directory.note { $0.numbers = numbers } } catch {
            throw .storage("\(error)")
        }
    }

    /// Asks the known nodes whether this node may rejoin under its identity. A new identity needs no check. Returns nil
    /// if the disk was restored from a copy.
    private static func checkIdentity(
        _ options: ServerOptions, _ directory: DataDirectory, _ tls: ServerTLS?, _ loop: any EventLoop, _ log: Logger
    ) async throws(ServerError) -> PresenceState? {
        let recovered = directory.engine.recovered
        let check = IdentityCheck(
            node: directory.identity.node, name: options.name, cluster: options.cluster,
            clusterID: directory.identity.clusterID,
            address: options.advertise ?? options.listen, leased: recovered.counterFloor,
            directory: options.dataDirectory, presence: recovered.presence.flatMap(Presence.init(document:)),
            awayMax: options.awayMax, tls: tls,
            firstNumbers: directory.hasPlacement && directory.identity.numbers == nil
                ? RingNumbers(options, directory) : nil)
        let now = ShellClock().now.wall
        switch directory.origin {
        case .created: return PresenceState(check, isConfirmed: true)
        case .storeWasLost:
            let question = StatusSurvey(cluster: options.cluster, clusterID: check.clusterID, tls: tls)
            try Migration.refuseOlderCluster(await question.ask(options.otherSeeds, on: loop))
            return PresenceState(check, isConfirmed: true)
        case .kept, .recovered, .identityWasLost: break
        }
        let known = recovered.members.flatMap(MembersDocument.decoded) ?? []
        let others = known.filter { $0.node != directory.identity.node && $0.state != .removed }.map(\.address)
        let seeds = Array(Set(options.allSeeds)).sorted()
        // Seeds come first, because they are likely to be up. The other nodes are shuffled, because only the first ones
        // are asked.
        let asked = seeds + Set(others).subtracting(seeds).sorted().shuffled()
        do throws(ServerError) {
            switch try await check.run(asking: asked, at: now, on: loop) {
            case .diskIsBehind: return nil
            case .isKnown: return PresenceState(check, isConfirmed: true)
            case .none: return PresenceState(check, isConfirmed: !check.isInDoubt(at: now))
            }
        } catch {
            log.critical("node cannot start", metadata: ["reason": "\(error)"])
            throw error
        }
    }

    static func makeShell(
        _ options: ServerOptions, _ limits: ShellLimits, _ memory: MemoryBudget, _ directory: DataDirectory,
        _ presence: PresenceState, listen: PeerAddress,
        _ storage: StorageThreads, _ loop: any EventLoop, _ ended: EventLoopPromise<Void>,
        _ tracer: FileTracer?, _ security: ShellSecurity, _ log: Logger
    ) throws -> NodeShell {
        var me = try MemberRecord(
            node: directory.identity.node, name: options.name, address: options.advertise ?? listen, zone: options.zone,
            weight: options.weight, softwareVersion: gyreVersion,
            labels: Self.labels(of: directory, options)
        ).validated()
        me.noteFormats(of: directory)
        var recovered = directory.engine.recovered
        let known = recovered.members.flatMap(MembersDocument.decoded)
        if recovered.hasLostWrites {
            let note = MembersNote(in: directory.pinned.path)
            let isAlone = known?.allSatisfy { $0.node == me.node || $0.state == .removed }
            recovered.mustRequireLogin = options.leastAccess != .on && note.requiresLogin(isAlone: isAlone ?? true)
            recovered.mustRestoreRing =
                recovered.ring == nil && options.otherSeeds.isEmpty && note.addresses.isEmpty && isAlone ?? note.exists
        }
        if recovered.members != nil, known == nil {
            log.warning("cannot read the stored member list; fetching it from the seeds")
        }
        let clock = ShellClock()
        let node = try Node(
            options: options.makeNodeOptions(), me: me, seeds: options.allSeeds, known: known ?? [],
            recovered: recovered,
            clusterID: directory.identity.clusterID, authorSeed: UInt64.random(in: .min ... .max), now: clock.now)
        let identity = ShellIdentity(
            node: directory.identity.node, address: me.address, cluster: options.cluster,
            partitionCount: UInt32(options.partitionCount))
        let engine = directory.engine
        let shell = NodeShell(
            node: node, identity: identity, limits: limits, clock: clock,
            random: SeededRandom(seed: UInt64.random(in: .min ... .max)), loop: loop, presence: presence, ended: ended,
            log: log, tracer: tracer, security: security, memory: memory,
            submit: { storage.submit($0).taken(of: $0.count) },
            lookUp: engine.cachedOutcome)
        shell.seedNames = SeedNames(options)
        // A script that is still running must not keep the store of a stopped server open.
        shell.lacksRecord = { [weak engine] in engine?.lacksRecord(of: $0) ?? false }
        shell.storageFigures = { EngineSample(engine) }
        shell.usage.sizes = engine.collectionSizes
        shell.diskRoom = { engine.room }
        shell.repair = RepairState(
            membersFile: MembersNote.file(in: directory), carriedSettings: CarriedSettings(in: directory, log),
            obstacle: Self.obstacleToRepair(options, directory),
            hasDamagedTables: { engine.hasDamagedTables }, hasUnsavedFile: { engine.hasUnsavedFile },
            setScrubPeriod: { engine.scrubPeriod = $0.nanoseconds })
        shell.backupNote = BackupNote(in: directory, log)
        NotificationsNote.attach(to: shell.redis, in: directory, log)
        shell.notes = DirectoryNotes(
            storeIsBehind: { try directory.noteStoreIsBehind() },
            identity: { try directory.note($0) },
            replicas: Int(RingNumbers(options, directory).replicas),
            isNewDirectory: directory.origin != .kept || !directory.hasPlacement)
        return shell
    }

    private static func labels(of directory: DataDirectory, _ options: ServerOptions) -> [MemberLabel] {
        var labels: [MemberLabel] = []
        if let old = directory.identity.replaces {
            labels.append(MemberLabel(name: MemberRecord.replacesLabel, value: old.description))
        }
        if options.isHeld { labels.append(MemberLabel(name: MemberRecord.holdLabel, value: "yes")) }
        if !options.hasRegionLinks { labels.append(MemberLabel(name: MemberRecord.linksOffLabel, value: "yes")) }
        if let address = options.regionAdvertise {
            labels.append(MemberLabel(name: MemberRecord.regionAddressLabel, value: address.description))
        }
        return labels
    }
}
