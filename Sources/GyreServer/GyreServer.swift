import Glibc
package import GyreBase
import GyreLevelDB
package import GyreMembership
import GyreMessages
import GyreNode
import GyreRing
import GyreSecurity
import GyreStorage
import GyreTLS
package import GyreTracing
package import Logging
import NIOCore
import NIOPosix
import Synchronization

/// A running node, with its data directory, storage threads, event loop and listeners.
///
/// Sendable: the shell is accessed only on its loop, and everything else is thread-safe.
package final class GyreServer: Sendable {
    package let node: NodeID
    /// The address on which the node listens, with the port that was bound.
    package var listen: PeerAddress { self.listeners.listen }
    private let disk: Mutex<Disk?>
    private let group: MultiThreadedEventLoopGroup
    private let sockets: SocketThreads?
    private let loop: any EventLoop
    let shell: ShellBox
    /// The address of the Redis listener with the port that was bound, or nil if there is no such listener.
    package var resp: PeerAddress? { self.listeners.resp }
    /// The path of the admin socket, which grants all permissions to the node's owner. Nil if there is none.
    package var socket: String? { self.listeners.socket }
    private let listeners: Listeners
    private let ended: EventLoopFuture<Void>
    private let stopping = Atomic<Bool>(false)
    private let levels = LevelGauges()
    /// Records the spans of traced requests. Nil if tracing is off on this node.
    package let tracer: FileTracer?
    /// The current certificate, or nil if TLS is off.
    package var tls: ServerTLS? { self.security.tls }
    /// The users, for listeners outside the node's loop.
    package var access: AccessSnapshot { self.security.board }
    /// The audit log, or nil if it is disabled.
    package var audit: AuditTrail? { self.security.audit }
    private let security: ShellSecurity
    /// The memory budget for clients, which other listeners share.
    package let memory: MemoryBudget

    /// The directory lock and the open files, which are released together when the server closes.
    private struct Disk: Sendable {
        let directory: DataDirectory
        let storage: StorageThreads
    }

    /// Holds the shell, which is created on the loop once the store has been read.
    typealias ShellBox = NIOLoopBoundBox<NodeShell?>

    /// Opens the data directory, listens, and starts the node; returns once it can be reached.
    ///
    /// Blocks the calling thread while the store is opened. On failure nothing is left running.
    package static func start(
        _ options: ServerOptions, limits: ShellLimits = ShellLimits(), tracer: FileTracer? = nil, log: Logger
    ) async throws(ServerError) -> GyreServer {
        try options.validate()
        var log = log.live
        log[metadataKey: "name"] = "\(options.name)"
        OpenFiles.raise()
        var limits = limits
        var options = options
        let tables = limits.fit(files: OpenFiles.most)
        if let most = options.memoryMax { limits.memoryMax = most }
        limits.runsScripts = options.runsScripts
        limits.requestBytesMax = min(limits.requestBytesMax, limits.memoryMax / 2)
        // A single pipeline must pause before it reaches the limit at which requests are refused.
        limits.requestBytesPause = min(limits.requestBytesPause, limits.memoryMax / 4)
        log.info(
            "client connection limit set",
            metadata: ["clients": "\(limits.connectionsMax)", "open_files": "\(OpenFiles.most)"])
        let security = try ShellSecurity(options, log)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        ThreadName.set("gyre-node", of: group.next())
        let memory = MemoryBudget(most: limits.memoryMax)
        let inbox = LoopInbox(group.next())
        let sockets = SocketThreads(
            count: options.socketThreads, processors: System.coreCount, isEncrypted: security.tls != nil,
            for: inbox, memory)
        do {
            let (directory, presence) = try await Self.openAsked(
                &options, tablesOpenMax: tables, security.tls, group.next(), log)
            return try await GyreServer(
                options, limits, memory, directory, presence, group, inbox, sockets, tracer, security, log)
        } catch {
            await sockets?.close()
            try? await group.shutdownGracefully()
            throw error
        }
    }

    private init(
        _ options: ServerOptions, _ limits: ShellLimits, _ memory: MemoryBudget, _ directory: DataDirectory,
        _ presence: PresenceState, _ group: MultiThreadedEventLoopGroup, _ inbox: LoopInbox, _ sockets: SocketThreads?,
        _ tracer: FileTracer?, _ security: ShellSecurity, _ log: Logger
    ) async throws(ServerError) {
        let loop = group.next()
        let shell = ShellBox.makeEmptyBox(valueType: NodeShell.self, eventLoop: loop)
        let ended = loop.makePromise(of: Void.self)
        self.group = group
        self.sockets = sockets
        self.tracer = tracer
        self.security = security
        self.memory = memory
        self.loop = loop
        self.shell = shell
        self.ended = ended.futureResult
        self.node = directory.identity.node
        let listeners: Listeners
        do throws(ServerError) {
            listeners = try await Listeners(options, security.tls, loop, sockets, shell, limits, log)
            self.listeners = listeners
        } catch {
            ended.succeed()
            throw error
        }
        do {
            // The disk is faster than clients, so limit the bytes that the store has read and the loop has not handled
            // yet. Small batches are not counted.
            let unseen = MemoryBudget(most: memory.readAheadBytes)
            let storage = try StorageThreads(
                directory.engine,
                mayRead: { bytes in
                    if bytes > MemoryBudget.shortAnswerBytes {
                        unseen.count(bytes)
                        // This runs after the replies, so their bytes are released only once the loop has handled them.
                        inbox.submit { unseen.give(bytes) }
                    }
                    return unseen.left > 0
                },
                onStaged: { replies in inbox.submit { for reply in replies { shell.value?.deliver(.staged(reply)) } } },
                onReplies: { replies in inbox.submit { shell.value?.onStorage(replies) } },
                onFailure: { failure in inbox.submit { shell.value?.onStorageFailure(failure) } })
            self.disk = Mutex(Disk(directory: directory, storage: storage))
            try await loop.flatSubmit {
                do {
                    let made = try Self.makeShell(
                        options, limits, memory, directory, presence, listen: listeners.listen, storage, loop, ended,
                        tracer, security, log)
                    made.noteSettings(options, listeners, sockets)
                    shell.value = made
                    return made.start()
                } catch {
                    return loop.makeFailedFuture(error)
                }
            }.get()
            // Connections are accepted only now that the shell exists to serve them.
            try await listeners.accept()
        } catch {
            await listeners.close()
            ended.succeed()
            throw (error as? ServerError) ?? .storage(plainText(of: error))
        }
    }

    /// Creates a client through which code in this process sends requests to the node. Throws once the node has
    /// stopped.
    package func makeLocalClient(_ limits: LocalClientLimits = LocalClientLimits()) async throws(ServerError)
        -> LocalClient
    {
        let shell = self.shell
        do {
            return try await self.loop.submit {
                guard let shell = shell.value, !shell.isOver else { throw ServerError.refused("the node has stopped") }
                return LocalClient(shell.makeLocalClient(limits))
            }.get()
        } catch { throw (error as? ServerError) ?? .storage(plainText(of: error)) }
    }

    /// The statistics of the last seconds, for code outside the node's loop. Throws once the node has stopped.
    package func statsSnapshot() async throws(ServerError) -> StatsSnapshot {
        let shell = self.shell
        do {
            return try await self.loop.submit {
                guard let shell = shell.value else { throw ServerError.refused("the node has stopped") }
                return shell.board
            }.get()
        } catch { throw (error as? ServerError) ?? .storage(plainText(of: error)) }
    }

    /// Updates the gauges of LevelDB's levels, or leaves them unchanged if the disk is stalled. Any thread may call
    /// this.
    package func setStorageGauges() async {
        let engine = self.disk.withLock { $0?.directory.engine }
        if let engine { await self.levels.refresh(from: engine) }
    }

    /// Whether a stop was requested. New requests are refused from then on.
    package var isStopping: Bool { self.stopping.load(ordering: .relaxed) }

    /// Whether the node accepts client reads and writes. It does if it belongs to a formed cluster and is not stopping.
    package var servesClients: Bool {
        get async {
            let shell = self.shell
            return (try? await self.loop.submit { shell.value?.servesClients ?? false }.get()) ?? false
        }
    }

    /// The fault for which the node directs its clients to other nodes; nil if it does not.
    package var sheddingFault: HealthFault? {
        get async {
            let shell = self.shell
            // The call fails only after the loop has ended, and `servesClients` is false then.
            let health = try? await self.loop.submit { shell.value?.node.health }.get()
            return health?.shedsClients == true ? health?.fault : nil
        }
    }

    /// If this node's region started empty, the remote region from which it has not yet received all keys. Otherwise
    /// nil.
    package var regionAwaitedForReadiness: String? {
        get async {
            let shell = self.shell
            // The call fails only after the loop has ended, and `servesClients` is false then.
            return try? await self.loop.submit { shell.value?.node.regionAwaitedForReadiness }.get()
        }
    }

    // MARK: - Stop

    /// Begins a graceful stop and returns at once. The node refuses new connections and requests, and finishes the
    /// requests in flight within `ShellLimits.drainTimeout`.
    package func beginStop() {
        self.stopping.store(true, ordering: .relaxed)
        self.listeners.stop()
        let shell = self.shell
        self.loop.execute { shell.value?.beginStop() }
    }

    /// Waits until the node has stopped. Throws if the disk failed.
    package func waitUntilStopped() async throws { try await self.ended.get() }

    /// Closes the store and ends all threads. This must be the last call on a server.
    package func close() async {
        let shell = self.shell
        try? await self.loop.submit { shell.value?.backupNote?.finish() }.get()
        let disk = self.disk.withLock { disk in
            defer { disk = nil }
            return disk
        }
        disk?.storage.close()
        await self.audit?.log.close()
        await self.sockets?.close()
        await NodeShell.finishAside()
        try? await self.loop.submit { shell.value = nil }.get()
        try? await self.group.shutdownGracefully()
    }

    /// Stops the node gracefully, waits for it, and closes it.
    package func stop() async throws {
        self.beginStop()
        try await self.waitUntilStopped()
        await self.close()
    }
}

// MARK: - Startup

extension GyreServer {
    /// Opens and locks the data directory, and logs a warning if the node has received a new identity.
    private static func openDirectory(
        _ options: ServerOptions, tablesOpenMax: Int, _ log: Logger
    ) throws(ServerError) -> DataDirectory {
        var settings = LevelDBOptions()
        settings.tableDescriptorsMax = tablesOpenMax
        settings.durability =
            switch options.durability {
            case .always: .always
            case .interval: .interval
            case .none: .none
            }
        settings.sendsEarly = options.sendsEarly
        settings.share(cacheBytes: options.cacheBytes)
        settings.hintBytesMax = options.hintBytesMax
        let directory: DataDirectory
        do throws(DataDirectoryError) {
            directory = try DataDirectory(
                path: options.dataDirectory, cluster: options.cluster, name: options.name, options: settings,
                newest: options.format)
        } catch { throw .storage("\(error)") }
        switch directory.origin {
        case .kept, .created: break
        case .storeWasLost(let previous):
            let what = directory.storeSetAside == nil ? "store is missing" : "store was restored from an older copy"
            var metadata: Logger.Metadata = ["previous": "\(previous)"]
            if let place = directory.storeSetAside { metadata["kept"] = "\(place)" }
            log.warning("\(what); the node starts with a new identity", metadata: metadata)
            if directory.identity.numbers?.replicas ?? UInt64(options.replicas) == 1 {
                log.error("cannot rebuild the keys of the previous store: the cluster keeps only 1 replica")
            }
        case .identityWasLost:
            log.warning("identity.json is missing; the node keeps its data and starts with a new identity")
        }
        let cut = directory.engine.bytesCutOff
        if cut > 0 {
            log.notice("discarded an incomplete write at the end of the write-ahead log", metadata: ["bytes": "\(cut)"])
        }
        return directory
    }

    /// Opens the data directory and checks its identity with other nodes. A store that was restored from a copy is
    /// moved aside and treated as lost.
    private static func openAsked(
        _ options: inout ServerOptions, tablesOpenMax: Int, _ tls: ServerTLS?, _ loop: any EventLoop, _ log: Logger
    ) async throws(ServerError) -> (DataDirectory, PresenceState) {
        while true {
            let directory = try Self.openDirectory(options, tablesOpenMax: tablesOpenMax, log)
            if (directory.ring?.version ?? 0) == 0 { options.resolveSeeds(log) }
            await RingNumbers.adopt(into: &options, directory, tls, on: loop)
            try RingNumbers.check(options, against: directory)
            if let presence = try await Self.checkIdentity(options, directory, tls, loop, log) {
                try Self.note(RingNumbers(options, directory), in: directory)
                return (directory, presence)
            }
            do throws(DataDirectoryError) { try directory.noteStoreWasPutBack() } catch { throw .storage("\(error)") }
        }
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
        case .created, .storeWasLost: return PresenceState(check, isConfirmed: true)
        case .kept, .identityWasLost: break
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

    private static func makeShell(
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
        me.note(format: options.format, disk: directory.identity.format)
        let recovered = directory.engine.recovered
        let known = recovered.members.flatMap(MembersDocument.decoded)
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
            partitionCount: UInt32(options.partitionCount), format: options.format)
        let engine = directory.engine
        let shell = NodeShell(
            node: node, identity: identity, limits: limits, clock: clock,
            random: SeededRandom(seed: UInt64.random(in: .min ... .max)), loop: loop, presence: presence, ended: ended,
            log: log, tracer: tracer, security: security, memory: memory,
            submit: { storage.submit($0).taken(of: $0.count) },
            lookUp: engine.cachedOutcome)
        shell.seedNames = SeedNames(options)
        shell.copyCached = { engine.copyCached($0, into: &$1) }
        // A script that is still running must not keep the store of a stopped server open.
        shell.lacksRecord = { [weak engine] in engine?.lacksRecord(of: $0) ?? false }
        shell.storageFigures = { EngineSample(engine) }
        shell.usage.sizes = engine.collectionSizes
        shell.diskRoom = { engine.room }
        shell.backupNote = BackupNote(in: directory, log)
        shell.notes = DirectoryNotes(
            storeWasPutBack: { try directory.noteStoreWasPutBack() },
            place: { old in try directory.note { $0.replaces = old } },
            format: { format in
                try directory.note { $0.format = format }
                if format >= .valueFiles { engine.keepValueFiles() }
            }, clusterID: { id in try directory.note { $0.clusterID = id } },
            numbers: { numbers in try directory.note { $0.numbers = numbers } },
            replicas: Int(RingNumbers(options, directory).replicas),
            upgrades: FormatUpgrades(isNewDirectory: directory.origin != .kept || !directory.hasPlacement))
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
