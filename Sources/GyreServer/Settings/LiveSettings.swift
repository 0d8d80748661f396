import GyreAdmin
import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
import Logging

/// Shows and changes the settings of a running node.
final class LiveSettings {
    private unowned let shell: NodeShell
    /// The startup settings, and the changes since then.
    private(set) var inForce: SettingsInForce?

    init(_ shell: NodeShell) { self.shell = shell }

    /// Records the startup settings, including the values that the node chose automatically.
    func begin(_ options: ServerOptions, _ listeners: Listeners, _ sockets: SocketThreads?) {
        var options = options
        options.listen = listeners.listen
        options.resp = listeners.resp
        options.memoryMax = self.shell.memory.most
        options.socketThreads = sockets?.count ?? 0
        self.inForce = SettingsInForce(options, level: self.shell.log.logLevel)
        let address = options.advertisedResp.map { RedisAddress(host: $0.host, port: $0.port) }
        self.shell.redis.beginSentinel(
            SentinelSettings(
                cluster: options.cluster, address: address, syncs: options.durability == .always,
                clusterSupport: options.respCluster))
    }

    /// Repeats the changes that the previous process had accepted before it restarted itself.
    func restoreCarried() {
        guard let carried = self.shell.repair.carriedSettings, let change = carried.take() else { return }
        if case .failure(let failure) = self.change(change) { carried.report(failure) }
    }

    /// The current values of all settings.
    var current: SettingsQuestion.Answer {
        let quorum = self.shell.node.quorum
        let agreed = [
            "auth": self.shell.access.mode.text, "replicas": "\(quorum.replicas)", "reads": "\(quorum.reads)",
            "writes": "\(quorum.writes)", "strict-redis": self.shell.node.isRedisStrict ? "on" : "off",
        ]
        return SettingsQuestion.Answer(settings: self.inForce?.list(agreed: agreed) ?? [])
    }

    /// Applies a change of settings, and logs it regardless of the log level.
    func change(_ change: SettingsChange) -> Result<SettingsChange.Answer, Failure> {
        guard var settings = self.inForce, let log = self.shell.log.shared else { return .failure(.notMember) }
        do throws(ServerError) { try settings.apply(change) } catch { return .failure(.badRequest("\(error)")) }
        self.inForce = settings
        log.level = settings.level
        self.shell.deliver(.tune(settings.tuning))
        self.shell.repair.setScrubPeriod(settings.tuning.scrubPeriod)
        self.shell.log.handler.log(
            event: LogEvent(
                level: .notice, message: "settings changed until the next restart",
                metadata: ["change": "\(change.text)"], source: nil, file: #fileID, function: #function, line: #line))
        return .success(self.current)
    }
}
