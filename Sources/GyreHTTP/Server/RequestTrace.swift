import GyreBase
import GyreTracing
import HTTPTypes
import HummingbirdCore
import Tracing

/// Creates a span for a request from its `traceparent` header, and propagates the trace to the node. Sendable.
///
/// A request is served without tracing if the header is missing or invalid, or if the trace is not sampled.
struct RequestTrace: Sendable {
    /// Records the spans. If it is nil, the client's trace context is only propagated.
    let tracer: FileTracer?

    /// The trace of the request that this task serves.
    static var current: TraceContext? { InstrumentationContext.current?.trace }

    /// Runs `body` inside the request's span. If it throws a refusal, the span ends with the refusal's status.
    func around(_ request: Request, _ body: () async throws -> Answer) async throws -> Answer {
        guard let text = request.headers[.traceparent], let trace = TraceContext(traceparent: text), trace.isSampled
        else { return try await body() }
        let parent = InstrumentationContext(trace)
        guard let tracer = self.tracer else {
            return try await InstrumentationContext.withValue(parent) { try await body() }
        }
        let span = tracer.startSpan("HTTP \(request.method.rawValue)", context: parent, ofKind: .server)
        span.attributes["http.request.method"] = request.method.rawValue
        do {
            let answer = try await InstrumentationContext.withValue(span.context) { try await body() }
            Self.end(span, answer)
            return answer
        } catch {
            if let refusal = error as? Refusal {
                Self.end(span, refusal.answer)
            } else {
                span.setStatus(SpanStatus(code: .error, message: "\(error)"))
                span.end()
            }
            throw error
        }
    }

    private static func end(_ span: FileSpan, _ answer: Answer) {
        span.attributes["http.response.status_code"] = Int64(answer.status.code)
        // In OpenTelemetry's conventions, a client error (4xx) does not mark a server span as failed.
        if answer.status.code >= 500 { span.setStatus(SpanStatus(code: .error)) }
        span.end()
    }
}
