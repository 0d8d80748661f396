import GyreBase
import GyreMessages
import GyreRedis
import GyreTracing
import Tracing

/// The spans of the requests that nodes send each other for traced operations. Confined to the shell's loop.
///
/// An outgoing request is a client span, which ends when the reply arrives. An incoming request is a server span, which
/// ends when this node replies. An unanswered span ends with an error when the link is lost, or after `lifetimeMax`.
/// Once `openMax` spans are open, further requests get no span of their own and keep their operation's trace context.
final class PeerSpans {
    /// The maximum number of open spans in each direction.
    static let openMax = 4_096
    /// The maximum duration of a span, which exceeds every request deadline.
    static let lifetimeMax = TimeSpan.seconds(61)

    private struct Key: Hashable {
        let node: NodeID
        let tag: UInt64
    }

    private struct Entry {
        let span: FileSpan
        let began: Instant
    }

    private let tracer: FileTracer
    private var asked: [Key: Entry] = [:]
    private var served: [Key: Entry] = [:]

    init(_ tracer: FileTracer) { self.tracer = tracer }

    /// Starts a span for this node's work on the request that carries `trace`.
    func begin(_ operation: OperationKind, _ trace: TraceContext) -> FileSpan {
        self.tracer.startSpan(operation.name, context: InstrumentationContext(trace), ofKind: .internal)
    }

    /// Returns the message to send to `node`. A traced request gets its own client span, and a reply ends its server
    /// span.
    func onSend(_ message: PeerMessage, to node: NodeID, at now: Instant) -> PeerMessage {
        switch message {
        case .traced(let trace, let question):
            guard let tag = question.tracedTag else { return message }
            // A retry belongs to the span of the first attempt.
            if let entry = self.asked[Key(node: node, tag: tag)] { return .traced(entry.span.trace, question) }
            guard self.asked.count < Self.openMax else { return message }
            let span = self.tracer.startSpan(
                Self.name(of: question), context: InstrumentationContext(trace), ofKind: .client)
            span.attributes["gyre.peer"] = node.description
            self.asked[Key(node: node, tag: tag)] = Entry(span: span, began: now)
            return .traced(span.trace, question)
        case .replicated(let tag, let outcome): self.end(&self.served, node, tag, outcome)
        case .fetched(let tag, let outcome, _): self.end(&self.served, node, tag, outcome)
        case .forwarded(let tag, let response): self.end(&self.served, node, tag, response)
        default: break
        }
        return message
    }

    /// Returns the message to deliver from `node`. A traced request gets its own server span, and a reply ends its
    /// client span.
    func onReceive(_ message: PeerMessage, from node: NodeID, at now: Instant) -> PeerMessage {
        switch message {
        case .traced(let trace, let question):
            guard let tag = question.tracedTag, self.served.count < Self.openMax,
                self.served[Key(node: node, tag: tag)] == nil
            else { return message }
            let span = self.tracer.startSpan(
                Self.name(of: question), context: InstrumentationContext(trace), ofKind: .server)
            span.attributes["gyre.peer"] = node.description
            self.served[Key(node: node, tag: tag)] = Entry(span: span, began: now)
            return .traced(span.trace, question)
        case .replicated(let tag, let outcome): self.end(&self.asked, node, tag, outcome)
        case .fetched(let tag, let outcome, _): self.end(&self.asked, node, tag, outcome)
        case .forwarded(let tag, let response): self.end(&self.asked, node, tag, response)
        default: break
        }
        return message
    }

    /// Ends all spans that involve `node`, because the link to it was lost.
    func onLost(_ node: NodeID) {
        self.asked = Self.ending(self.asked, "the connection was lost") { key, _ in key.node == node }
        self.served = Self.ending(self.served, "the connection was lost") { key, _ in key.node == node }
    }

    /// Ends the spans that are older than `lifetimeMax`.
    func expire(at now: Instant) {
        func isOld(_ key: Key, _ entry: Entry) -> Bool { now.since(entry.began) > Self.lifetimeMax }
        self.asked = Self.ending(self.asked, "no response received", isOld)
        self.served = Self.ending(self.served, "no response sent", isOld)
    }

    /// Ends all spans, because the node has stopped.
    func close() {
        self.asked = Self.ending(self.asked, "the node stopped") { _, _ in true }
        self.served = Self.ending(self.served, "the node stopped") { _, _ in true }
    }

    // MARK: - Ending spans

    private func end(_ open: inout [Key: Entry], _ node: NodeID, _ tag: UInt64, _ outcome: ReplicateOutcome) {
        guard !open.isEmpty, let entry = open.removeValue(forKey: Key(node: node, tag: tag)) else { return }
        entry.span.attributes["gyre.outcome"] = "\(outcome)"
        if outcome != .durable { entry.span.setStatus(SpanStatus(code: .error)) }
        entry.span.end()
    }

    private func end(_ open: inout [Key: Entry], _ node: NodeID, _ tag: UInt64, _ outcome: FetchOutcome) {
        guard !open.isEmpty, let entry = open.removeValue(forKey: Key(node: node, tag: tag)) else { return }
        let word: String
        switch outcome {
        case .record: word = "record"
        case .digest: word = "digest"
        case .absent: word = "absent"
        case .corrupt: word = "corrupt"
        case .overloaded: word = "overloaded"
        }
        entry.span.attributes["gyre.outcome"] = word
        if outcome == .corrupt || outcome == .overloaded { entry.span.setStatus(SpanStatus(code: .error)) }
        entry.span.end()
    }

    private func end(_ open: inout [Key: Entry], _ node: NodeID, _ tag: UInt64, _ response: ClientResponse) {
        guard !open.isEmpty, let entry = open.removeValue(forKey: Key(node: node, tag: tag)) else { return }
        entry.span.end(with: response)
    }

    private static func ending(
        _ open: [Key: Entry], _ reason: String, _ isOver: (Key, Entry) -> Bool
    ) -> [Key: Entry] {
        open.filter { key, entry in
            guard isOver(key, entry) else { return true }
            entry.span.setStatus(SpanStatus(code: .error, message: reason))
            entry.span.end()
            return false
        }
    }

    private static func name(of question: PeerMessage) -> String {
        switch question {
        case .replicate: "replicate"
        case .fetch, .fetchTail: "fetch"
        case .forward: "forward"
        case .hint: "hint"
        case .fetchHint: "fetch hint"
        default: "question"
        }
    }
}

extension FileSpan {
    /// Ends the span of a request, recording its outcome and the received and required acknowledgments.
    func end(with response: ClientResponse) {
        let outcome = OutcomeLabel.of(response)
        self.attributes["gyre.outcome"] = outcome.name
        switch response {
        case .stored(_, let acks, let needed):
            self.attributes["gyre.acks"] = Int64(acks)
            self.attributes["gyre.needed"] = Int64(needed)
        case .failed(.unavailable(let needed, let got)), .failed(.unknown(let needed, let got)):
            self.attributes["gyre.acks"] = Int64(got)
            self.attributes["gyre.needed"] = Int64(needed)
        default: break
        }
        if outcome != .done, outcome != .notFound { self.setStatus(SpanStatus(code: .error)) }
        self.end()
    }
}
