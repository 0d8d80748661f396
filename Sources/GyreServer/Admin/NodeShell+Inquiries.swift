import GyreAdmin
import GyreBase
import GyreExecutor
import GyreMessages
import GyreNode
import GyreRedis

/// Administrative queries to this process, which operators send directly or through another node.
extension NodeShell {
    /// Passes an authorized request to the node, or answers it in the shell.
    func take(_ request: ClientRequest, for address: ReplyAddress, timeout: TimeSpan, trace: TraceContext? = nil) {
        guard case .admin(let admin) = request, self.answersItself(admin) else {
            self.redis.traffic.note(request)
            guard let trace else { return self.deliver(.client(address, request, timeout: timeout)) }
            return self.deliver(.tracedClient(address, request, timeout: timeout, trace))
        }
        self.ask(admin, timeout: timeout) { self.connections[address.connection]?.reply($0, to: address.request) }
    }

    /// Passes an authorized key operation to the executor.
    func perform(_ request: KeyOperationRequest, for address: ReplyAddress, timeout: TimeSpan, trace: TraceContext?) {
        self.redis.traffic.note(request.name, isWrite: true)
        self.redis.executor.perform(request, timeout: timeout, trace: trace) {
            self.connections[address.connection]?.reply($0, to: address.request)
        }
    }

    private func answersItself(_ request: AdminRequest) -> Bool {
        switch request {
        case .inquire, .bucketSet, .ring(.replicas): true
        case .relay(let node, _): node == self.identity.node
        default: false
        }
    }

    /// Sends an admin request to this process or its node, or with `relay` to any member. `then` is called once.
    func ask(_ request: AdminRequest, timeout: TimeSpan, then: @escaping (ClientResponse) -> Void) {
        switch request {
        case .relay(self.identity.node, let request): self.ask(request, timeout: timeout, then: then)
        case .inquire(let inquiry): self.answer(inquiry, timeout: timeout, then: then)
        case .bucketSet, .ring(.replicas): self.changeStrictness(request, timeout: timeout, then: then)
        case .status:
            self.calls.ask(.admin(request), timeout: timeout) { response in
                if case .status(let report) = response { then(.status(self.completed(report))) } else { then(response) }
            }
        default: self.calls.ask(.admin(request), timeout: timeout, then: then)
        }
    }

    private func answer(_ inquiry: Inquiry, timeout: TimeSpan, then: @escaping (ClientResponse) -> Void) {
        switch inquiry.topic {
        case .userTable: self.answer(inquiry, then, by: self.tellUserTable)
        case .knownUsers: self.answer(inquiry, then, by: self.tellKnownUsers)

        case .regions: then(RegionsQuestion.response(.success(self.regionsAnswer)))
        case .keyCounts, .changeRegions, .regionBarrier, .changes, .strictRedisOn:
            self.calls.ask(.admin(.inquire(inquiry)), timeout: timeout, then: then)
        case .strictRedisOff: self.changeStrictness(.inquire(inquiry), timeout: timeout, then: then)
        case .usage: self.answer(inquiry, then) { self.countUsage($0, timeout: timeout, then: $1) }
        case .largestKeys:
            self.answer(inquiry, then) { (question: LargestKeysQuestion, done) in
                done(.success(self.largestKeys(question)))
            }

        case .hotKeys:
            self.answer(inquiry, then) { (asked: HotKeysQuestion, done) in done(.success(self.hotKeys(asked))) }
        case .connections:
            self.answer(inquiry, then) { (asked: ConnectionsQuestion, done) in done(.success(self.clients(asked))) }
        case .jobs: self.answer(inquiry, then) { self.jobs($0, timeout: timeout, then: $1) }
        case .backupEnded:
            guard let note = self.backupNote else { return then(.failed(.notMember)) }
            self.answer(inquiry, then) { (asked: BackupEnded, done) in note.keep(asked, self, then: done) }
        case .backupNotice, .backups, .backupExchange: self.answerAboutBackups(inquiry, then: then)

        case .settings:
            self.answer(inquiry, then) { (_: SettingsQuestion, done) in done(.success(self.settingsAnswer)) }
        case .changeSettings: self.answer(inquiry, then) { (change: SettingsChange, done) in done(self.change(change)) }
        case .report: self.answer(inquiry, then) { (_: ReportQuestion, done) in done(.success(self.reportAnswer)) }

        case .links: self.answer(inquiry, then) { (_: LinksQuestion, done) in done(.success(self.linkFaults)) }
        case .damage: self.answer(inquiry, then) { (_: DamageQuestion, done) in done(.success(self.damageReport)) }
        case .acceptLoss:
            self.answer(inquiry, then) { (_: AcceptLossQuestion, done) in done(.success(self.acceptLoss())) }
        case .stopping: self.answer(inquiry, then) { (_: StoppingNotice, done) in done(.success(self.noteStopping())) }
        case .founding: self.answer(inquiry, then) { (_: FoundingQuestion, done) in done(.success(self.foundingWait)) }

        default:
            then(.failed(.badRequest("\(self.name) runs version \(gyreVersion), which does not support this request")))
        }
    }

    private func answerAboutBackups(_ inquiry: Inquiry, then: @escaping (ClientResponse) -> Void) {
        guard let monitor = self.backupNote?.monitor else { return then(.failed(.notMember)) }
        switch inquiry.topic {
        case .backupNotice:
            self.answer(inquiry, then) { (notice: BackupNotice, done) in monitor.take(notice, self, then: done) }
        case .backupExchange:
            self.answer(inquiry, then) { (exchange: BackupExchange, done) in
                monitor.merge(exchange.ledger, self)
                done(.success(monitor.ledger))
            }
        default:
            let answer = BackupsQuestion.Answer(monitor.ledger, now: self.clusterTime.milliseconds)
            then(BackupsQuestion.response(.success(answer)))
        }
    }

    /// Decodes a question, and passes the result of `work` to `then`. `work` may complete asynchronously.
    func answer<Asked: Question>(
        _ inquiry: Inquiry, _ then: @escaping (ClientResponse) -> Void,
        by work: (Asked, @escaping (Result<Asked.Answer, Failure>) -> Void) -> Void
    ) {
        do throws(Failure) { work(try Asked(inquiry)) { then(Asked.response($0)) } } catch { then(.failed(error)) }
    }
}
