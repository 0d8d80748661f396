import GyreAdmin
import GyreBase
import GyreMessages
import GyreNode

/// The administrative requests that a server answers, each with its handler.
enum QuestionTable {
    typealias Respond = (ClientResponse) -> Void

    private static let rows: [Row] = [
        Row(StatusQuestion.self), Row(LocateQuestion.self), Row(ExplainQuestion.self), Row(RepairQuestion.self),
        Row(BucketQuestion.self), Row(RingRequest.self), Row(AccessRequest.self), Row(RegionChange.self),
        Row(RegionBarrier.self), Row(StrictRedisChange.self),

        Row(UsageQuestion.self, later: { question, call in call.shell.usage.count(question, call) }),
        Row(LargestKeysQuestion.self) { question, shell in shell.usage.largestKeys(question) },
        Row(HotKeysQuestion.self) { question, shell in ClientActivity(shell).hotKeys(question) },
        Row(ConnectionsQuestion.self) { question, shell in ClientActivity(shell).clients(question) },
        Row(JobsQuestion.self, later: { question, call in JobList(call.shell).answer(question, call) }),

        Row(SettingsQuestion.self) { _, shell in shell.settings.current },
        Row(SettingsChange.self, later: { change, call in call.finish(call.shell.settings.change(change)) }),
        Row(ReportQuestion.self) { _, shell in ProcessReport(shell).answer },
        Row(StoppingNotice.self) { _, shell in shell.orchestration.noteStopping() },

        Row(LinksQuestion.self) { _, shell in shell.linkFaults },
        Row(FoundingQuestion.self) { _, shell in ProcessStatus(shell).foundingWait },
        Row(RegionsQuestion.self) { _, shell in ProcessStatus(shell).regions },
        Row(DamageQuestion.self) { _, shell in StoreLoss(shell).report },
        Row(AcceptLossQuestion.self) { _, shell in StoreLoss(shell).accept() },

        Row(UserTable.self, later: { _, call in call.finish(UserExport(call.shell).table) }),
        Row(KnownUsers.self) { _, shell in UserExport(shell).names },
        Row(BackupEnded.self, later: { ended, call in call.backups?.keep(ended, call.shell, then: call.finish) }),
        Row(
            BackupNotice.self,
            later: { notice, call in call.backups?.monitor.take(notice, call.shell, then: call.finish) }),
        Row(BackupExchange.self, later: { exchange, call in call.backups?.monitor.exchange(exchange, call) }),
        Row(BackupsQuestion.self, later: { _, call in call.backups?.monitor.show(call) }),
    ]

    /// Creating this dictionary traps if two questions have the same topic.
    private static let rowsByTopic = Dictionary(uniqueKeysWithValues: Self.rows.map { ($0.type.topic, $0) })

    static var types: [any Question.Type] { Self.rows.map(\.type) }

    /// Decodes a question. Returns nil if its topic is unknown or its body is invalid.
    static func question(in inquiry: Inquiry) -> (any Question)? {
        try? Self.rowsByTopic[inquiry.topic]?.type.init(inquiry)
    }

    /// Answers an authorized question. `then` is called once.
    static func answer(_ inquiry: Inquiry, _ shell: NodeShell, timeout: TimeSpan, then: @escaping Respond) {
        guard let row = Self.rowsByTopic[inquiry.topic] else {
            let reason = "\(shell.name) runs version \(gyreVersion), which does not support this request"
            return then(.failed(.badRequest(reason)))
        }
        row.answer(inquiry, shell, timeout, then)
    }

    private struct Row: Sendable {
        let type: any Question.Type
        let answer: @Sendable (Inquiry, NodeShell, TimeSpan, @escaping Respond) -> Void

        /// A question whose handler may fail or finish asynchronously.
        init<Asked: Question>(
            _ type: Asked.Type, later handle: @escaping @Sendable (Asked, QuestionCall<Asked>) -> Void
        ) {
            self.type = type
            self.answer = { inquiry, shell, timeout, respond in
                let call = QuestionCall<Asked>(shell: shell, timeout: timeout) { respond(Asked.response($0)) }
                do throws(Failure) { handle(try Asked(inquiry), call) } catch { call.finish(.failure(error)) }
            }
        }

        /// A question that is answered at once.
        init<Asked: Question>(_ type: Asked.Type, _ answer: @escaping @Sendable (Asked, NodeShell) -> Asked.Answer) {
            self.init(type, later: { question, call in call.finish(.success(answer(question, call.shell))) })
        }

        /// A question that `Node` answers.
        init<Asked: NodeQuestion>(_ type: Asked.Type) {
            self.init(
                type,
                later: { question, call in
                    call.shell.ask(question.nodeRequest, timeout: call.timeout) { response in
                        call.finish(Result { () throws(Failure) in try Asked.answer(in: response) })
                    }
                })
        }
    }
}

/// A question that is being answered.
struct QuestionCall<Asked: Question> {
    let shell: NodeShell
    let timeout: TimeSpan
    /// Must be called once.
    let finish: (Result<Asked.Answer, Failure>) -> Void

    /// The node's records of backups. If it has no data directory, this fails the call and returns nil.
    fileprivate var backups: BackupNote? {
        if self.shell.backupNote == nil { self.finish(.failure(.notMember)) }
        return self.shell.backupNote
    }
}
