/// The trace and parent span of a request: the contents of a W3C `traceparent` header, in 25 bytes.
///
/// Only the shell interprets it. The core copies it from a request to the resulting messages. Neither the trace ID nor
/// the span ID is zero.
public struct TraceContext: Hashable, Sendable {
    /// Bytes of the encoded form.
    public static let bytes = 25

    /// The upper half of the 128-bit trace ID.
    public let traceHigh: UInt64
    /// The lower half of the trace ID.
    public let traceLow: UInt64
    /// The ID of the calling span, which is the parent of the spans that the request creates.
    public let span: UInt64
    /// The W3C trace flags, including unknown ones.
    public let flags: UInt8

    /// Returns nil if the trace ID or the span ID is zero, which means that it is absent.
    public init?(traceHigh: UInt64, traceLow: UInt64, span: UInt64, flags: UInt8) {
        guard traceHigh | traceLow != 0, span != 0 else { return nil }
        self.traceHigh = traceHigh
        self.traceLow = traceLow
        self.span = span
        self.flags = flags
    }

    /// Whether the caller asked for the spans of this trace to be recorded.
    public var isSampled: Bool { self.flags & 1 == 1 }

    /// Appends trace, span and flags, 25 bytes.
    public func encode(into buffer: inout ByteWriter) {
        buffer.writeInteger(self.traceHigh)
        buffer.writeInteger(self.traceLow)
        buffer.writeInteger(self.span)
        buffer.writeInteger(self.flags)
    }

    /// Reads what `encode` wrote; refuses a trace or span of zero.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let high = try buffer.readFixed(as: UInt64.self)
        let low = try buffer.readFixed(as: UInt64.self)
        let span = try buffer.readFixed(as: UInt64.self)
        let flags = try buffer.readFixed(as: UInt8.self)
        guard let made = Self(traceHigh: high, traceLow: low, span: span, flags: flags) else {
            throw .invalid(field: "trace context")
        }
        self = made
    }
}
