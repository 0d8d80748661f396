import Glibc
package import GyreBase
import GyreLevelDB
package import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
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
    private let restarts = Atomic<Bool>(false)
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
            listeners = try await Listeners(
                options, in: directory.pinned, security.tls, loop, sockets, shell, limits, log)
            self.listeners = listeners
        } catch {
            ended.succeed()
            throw error
        }
        // The store may raise an alarm before there is a shell to handle it.
        let started = loop.makePromise(of: Void.self)
        defer { started.succeed() }
        do {
            // The disk is faster than clients, so limit the bytes that the store has read and the loop has not handled
            // yet. Small batches are not counted.
            let unseen = MemoryBudget(most: memory.readAheadBytes)
            let storage = try StorageThreads(
                directory.engine, in: directory,
                mayRead: { bytes in
                    if bytes > MemoryBudget.shortAnswerBytes {
                        unseen.count(bytes)
                        // This runs after the replies, so their bytes are released only once the loop has handled them.
                        inbox.submit { unseen.give(bytes) }
                    }
                    return unseen.left > 0
                },
                onAlarm: { alarm in started.futureResult.whenSuccess { shell.value?.onAlarm(alarm) } },
                onReplies: { replies in inbox.submit { shell.value?.onStorage(replies) } },
                onFailure: { failure in inbox.submit { shell.value?.onStorageFailure(failure) } })
            self.disk = Mutex(Disk(directory: directory, storage: storage))
            try await loop.flatSubmit {
                do {
                    let made = try Self.makeShell(
                        options, limits, memory, directory, presence, listen: listeners.listen, storage, loop, ended,
                        tracer, security, log)
                    made.settings.begin(options, listeners, sockets)
                    shell.value = made
                    defer { made.settings.restoreCarried() }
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

    /// Whether a stop was requested. The node must get no new clients from then on.
    package var isStopping: Bool { self.stopping.load(ordering: .relaxed) }

    /// Whether the node accepts client reads and writes. It does if it belongs to a formed cluster and is not stopping.
    package var servesClients: Bool {
        get async {
            let shell = self.shell
            return (try? await self.loop.submit { shell.value?.servesClients ?? false }.get()) ?? false
        }
    }

    /// Whether the node has been removed, or is leaving and has handed over everything.
    package var isLeaving: Bool {
        get async {
            let shell = self.shell
            return (try? await self.loop.submit { shell.value?.node.isDeparting ?? false }.get()) ?? false
        }
    }

    /// Answers a probe of `/readyz?replica`. Returns why the node does not count as a replica, or nil if it does.
    package func probeReplica() async -> String? {
        let shell = self.shell
        do {
            return try await self.loop.submit { shell.value.map { $0.orchestration.probeReplica() } ?? "draining" }
                .get()
        } catch {
            return "draining"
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

    /// Whether the node has stopped in order to repair its store, which requires a new process. Valid after `close`.
    package var wantsRestart: Bool { self.restarts.load(ordering: .relaxed) }

    /// With `--resp-cluster redirect`, redirects Redis Cluster clients to the other nodes for a few seconds. Call it
    /// before `beginStop`, while the listeners are still open.
    func handOverSlots() async {
        let shell = self.shell
        let handover = self.loop.flatSubmit {
            let done = self.loop.makePromise(of: Void.self)
            guard let shell = shell.value, shell.redis.clusterSupport == .redirect else {
                done.succeed()
                return done.futureResult
            }
            self.stopping.store(true, ordering: .relaxed)
            shell.handOverSlots(done)
            return done.futureResult
        }
        // The call fails only after the loop has ended, and there is nothing to hand over then.
        try? await handover.get()
    }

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
        let restarts = try? await self.loop.submit { shell.value?.repair.isRestarting ?? false }.get()
        self.restarts.store(restarts ?? false, ordering: .relaxed)
        await MembersNote.finishWriting()
        await NotificationsNote.finishWriting()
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
