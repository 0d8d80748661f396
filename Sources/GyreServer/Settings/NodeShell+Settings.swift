import GyreAdmin
import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
import Logging

/// Shows and changes the settings of a running node.
extension NodeShell {
    /// Records the startup settings, including the values that the node chose automatically.
    func noteSettings(_ options: ServerOptions, _ listeners: Listeners, _ sockets: SocketThreads?) {
        var options = options
        options.listen = listeners.listen
        options.resp = listeners.resp
        options.memoryMax = self.memory.most
        options.socketThreads = sockets?.count ?? 0
        self.settings = SettingsInForce(options, level: self.log.logLevel)
        let address = options.advertisedResp.map { RedisAddress(host: $0.host, port: $0.port) }
        self.redis.beginSentinel(
            SentinelSettings(
                cluster: options.cluster, address: address, syncs: options.durability == .always,
                clusterSupport: options.respCluster))
    }

    /// Repeats the changes that the previous process had accepted before it restarted itself.
    func restoreCarriedSettings() {
        guard let carried = self.repair.carriedSettings, let change = carried.take() else { return }
        if case .failure(let failure) = self.change(change) { carried.report(failure) }
    }

    /// The current values of all settings.
    var settingsAnswer: SettingsQuestion.Answer {
        let quorum = self.node.quorum
        let agreed = [
            "auth": self.access.mode.text, "replicas": "\(quorum.replicas)", "reads": "\(quorum.reads)",
            "writes": "\(quorum.writes)", "strict-redis": self.node.isRedisStrict ? "on" : "off",
        ]
        return SettingsQuestion.Answer(settings: self.settings?.list(agreed: agreed) ?? [])
    }

    /// Applies a change of settings, and logs it regardless of the log level.
    func change(_ change: SettingsChange) -> Result<SettingsChange.Answer, Failure> {
        guard var settings = self.settings, let log = self.log.shared else { return .failure(.notMember) }
        do throws(ServerError) { try settings.apply(change) } catch { return .failure(.badRequest("\(error)")) }
        self.settings = settings
        log.level = settings.level
        self.deliver(.tune(settings.tuning))
        self.repair.setScrubPeriod(settings.tuning.scrubPeriod)
        self.log.handler.log(
            event: LogEvent(
                level: .notice, message: "settings changed until the next restart",
                metadata: ["change": "\(change.text)"], source: nil, file: #fileID, function: #function, line: #line))
        return .success(self.settingsAnswer)
    }
}
