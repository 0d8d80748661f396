import Dispatch
import GyreBase
import ServiceLifecycle
import Synchronization
package import Tracing

/// Identifies the node whose spans a file contains.
package struct TracedNode: Sendable {
    /// The node's name.
    package var name: String
    /// The cluster's name.
    package var cluster: String
    /// The version of the software.
    package var version: String

    package init(name: String, cluster: String, version: String) {
        self.name = name
        self.cluster = cluster
        self.version = version
    }
}

/// Collects the spans of sampled traces and writes them to a file as lines of OTLP/JSON. Thread-safe.
///
/// Ended spans wait in a buffer of `spansWaitingMax` entries. If it is full, further spans are dropped and counted, so
/// that neither a slow disk nor a flood of traces delays a request. `run` writes the buffer twice a second on a
/// separate thread, and `flush` writes it immediately.
package final class FileTracer: Tracer, Service {
    package typealias Span = FileSpan

    /// The maximum number of ended spans that wait to be written.
    package static let spansWaitingMax = 4_096
    /// The maximum number of spans in one line of the file.
    static let spansPerLine = 256

    private let node: TracedNode
    private let file: SpanFile
    private let queue = DispatchQueue(label: "gyre.traces")
    private let waiting = Mutex<[FinishedSpan]>([])
    private let written = Atomic<UInt64>(0)
    private let dropped = Atomic<UInt64>(0)

    /// Opens the file for appending, and creates it if necessary. When it would exceed `bytesMax`, it is renamed to
    /// `PATH.1`, replacing any earlier file of that name, and a new file is started.
    ///
    /// - Throws: `TraceFileError` if the file cannot be written.
    package init(path: String, bytesMax: Int, node: TracedNode) throws(TraceFileError) {
        self.node = node
        self.file = try SpanFile(path: path, bytesMax: bytesMax)
    }

    /// Spans written so far, and spans dropped because the buffer was full or the file could not be written.
    package var figures: (written: UInt64, dropped: UInt64) {
        (self.written.load(ordering: .relaxed), self.dropped.load(ordering: .relaxed))
    }

    // MARK: - The instrument

    /// Reads the `traceparent` header. A missing or invalid header leaves the context unchanged.
    package func extract<Carrier, Extract: Extractor>(
        _ carrier: Carrier, into context: inout InstrumentationContext, using extractor: Extract
    ) where Extract.Carrier == Carrier {
        guard let text = extractor.extract(key: TraceContext.headerName, from: carrier) else { return }
        if let trace = TraceContext(traceparent: text) { context.trace = trace }
    }

    /// Writes the `traceparent` header, if the context has a trace.
    package func inject<Carrier, Inject: Injector>(
        _ context: InstrumentationContext, into carrier: inout Carrier, using injector: Inject
    ) where Inject.Carrier == Carrier {
        guard let trace = context.trace else { return }
        injector.inject(trace.traceparent, forKey: TraceContext.headerName, into: &carrier)
    }

    /// Starts a child of the span in `context`. If there is none, it starts a new, sampled trace.
    package func startSpan<Instant: TracerInstant>(
        _ operationName: String, context: @autoclosure () -> InstrumentationContext, ofKind kind: SpanKind,
        at instant: @autoclosure () -> Instant, function: String, file fileID: String, line: UInt
    ) -> FileSpan {
        var context = context()
        let parent = context.trace
        let trace = Self.child(of: parent)
        context.trace = trace
        return FileSpan(
            operationName, context, trace, parent: parent?.span, kind, start: instant().nanosecondsSinceEpoch, self)
    }

    /// A new span of the trace of `parent`, or of a new trace.
    private static func child(of parent: TraceContext?) -> TraceContext {
        func draw() -> UInt64 { .random(in: 1 ... .max) }
        let made = TraceContext(
            traceHigh: parent?.traceHigh ?? draw(), traceLow: parent?.traceLow ?? draw(), span: draw(),
            flags: parent?.flags ?? 1)
        guard let made else { preconditionFailure("a number drawn from 1 on is not zero") }
        return made
    }

    /// Queues an ended span for writing, or drops it if the buffer is full.
    func keep(_ span: FinishedSpan) {
        let isKept = self.waiting.withLock { waiting in
            guard waiting.count < Self.spansWaitingMax else { return false }
            waiting.append(span)
            return true
        }
        if !isKept { self.dropped.add(1, ordering: .relaxed) }
    }

    // MARK: - The file

    /// Writes the queued spans twice a second until the service group shuts down, and then writes the remainder.
    package func run() async throws {
        await cancelWhenGracefulShutdown {
            while !Task.isCancelled {
                try? await Task.sleep(for: .milliseconds(500))
                await self.flush()
            }
        }
        await self.flush()
    }

    /// Writes all spans that have ended, and returns once they are in the file.
    package func flush() async {
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            self.queue.async {
                self.writeWaiting()
                continuation.resume()
            }
        }
    }

    /// Like `flush`, but does not wait.
    package func forceFlush() { self.queue.async { self.writeWaiting() } }

    private func writeWaiting() {
        let spans = self.waiting.withLock { waiting in
            defer { waiting.removeAll(keepingCapacity: false) }
            return waiting
        }
        for start in stride(from: 0, to: spans.count, by: Self.spansPerLine) {
            let part = spans[start..<min(start + Self.spansPerLine, spans.count)]
            do {
                try self.file.append(SpanDocument(part, of: self.node).line())
                self.written.add(UInt64(part.count), ordering: .relaxed)
            } catch {
                self.dropped.add(UInt64(part.count), ordering: .relaxed)
            }
        }
    }
}
