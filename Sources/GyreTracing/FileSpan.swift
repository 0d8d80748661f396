package import GyreBase
import Synchronization
package import Tracing

/// One span. If its trace is sampled, the tracer writes it after it has ended.
///
/// Any thread may end it, but only the first call counts. Attributes beyond `attributesMax` and events beyond
/// `eventsMax` are dropped, and text is truncated to `textBytesMax` bytes. Links are not recorded.
package final class FileSpan: Span {
    /// The maximum number of attributes of a span or an event.
    static let attributesMax = 32
    /// The maximum number of events in a span.
    static let eventsMax = 16
    /// The length to which text is truncated.
    static let textBytesMax = 256

    /// The context for child spans, in which this span is the parent.
    package let context: InstrumentationContext
    /// The trace context of this span, which is sent to other nodes.
    package let trace: TraceContext
    private let parent: UInt64?
    private let kind: SpanKind
    private let start: UInt64
    private let tracer: FileTracer
    private let state: Mutex<State>

    private struct State {
        var name: String
        var attributes: SpanAttributes = [:]
        var events: [SpanEvent] = []
        var status: SpanStatus?
        var hasEnded = false
    }

    init(
        _ name: String, _ context: InstrumentationContext, _ trace: TraceContext, parent: UInt64?, _ kind: SpanKind,
        start: UInt64, _ tracer: FileTracer
    ) {
        self.context = context
        self.trace = trace
        self.parent = parent
        self.kind = kind
        self.start = start
        self.tracer = tracer
        self.state = Mutex(State(name: name))
    }

    package var operationName: String {
        get { self.state.withLock { $0.name } }
        set { self.state.withLock { $0.name = newValue } }
    }

    package var attributes: SpanAttributes {
        get { self.state.withLock { $0.attributes } }
        set { self.state.withLock { $0.attributes = newValue } }
    }

    /// Whether the span is sampled and has not ended.
    package var isRecording: Bool { self.trace.isSampled && self.state.withLock { !$0.hasEnded } }

    package func setStatus(_ status: SpanStatus) { self.state.withLock { $0.status = status } }

    /// Adds an event, unless the span already has `eventsMax` events.
    package func addEvent(_ event: SpanEvent) {
        self.state.withLock { if $0.events.count < Self.eventsMax { $0.events.append(event) } }
    }

    /// Records an error as an `exception` event, following the OpenTelemetry convention.
    package func recordError<Instant: TracerInstant>(
        _ error: any Error, attributes: SpanAttributes, at instant: @autoclosure () -> Instant
    ) {
        var attributes = attributes
        attributes["exception.message"] = "\(error)"
        self.addEvent(SpanEvent(name: "exception", at: instant(), attributes: attributes))
    }

    /// Does nothing, because links are not recorded.
    package func addLink(_ link: SpanLink) {}

    /// Ends the span and passes it to its tracer. Further calls have no effect.
    package func end<Instant: TracerInstant>(at instant: @autoclosure () -> Instant) {
        guard self.trace.isSampled else { return }
        let end = instant().nanosecondsSinceEpoch
        let last = self.state.withLock { state -> State? in
            guard !state.hasEnded else { return nil }
            state.hasEnded = true
            return state
        }
        guard let last else { return }
        self.tracer.keep(
            FinishedSpan(
                name: last.name, trace: self.trace, parent: self.parent, kind: self.kind, start: self.start,
                end: max(end, self.start), attributes: last.attributes, events: last.events, status: last.status))
    }
}

/// A span that has ended. Times are in nanoseconds since 1970.
struct FinishedSpan: Sendable {
    let name: String
    let trace: TraceContext
    let parent: UInt64?
    let kind: SpanKind
    let start: UInt64
    let end: UInt64
    let attributes: SpanAttributes
    let events: [SpanEvent]
    let status: SpanStatus?
}
