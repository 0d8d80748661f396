package import GyreBase
package import Tracing

extension TraceContext {
    /// The name of the header that carries the text form.
    package static let headerName = "traceparent"

    /// Parses a `traceparent` header (W3C Trace Context §3.2). Returns nil if it is invalid, in which case the request
    /// is not traced.
    ///
    /// Versions above 00 may have further fields after the flags. Their known fields are parsed as in version 00.
    package init?(traceparent text: String) {
        let bytes = Array(text.utf8.prefix(56))
        guard bytes.count >= 55, bytes[2] == 0x2D, bytes[35] == 0x2D, bytes[52] == 0x2D,
            let version = Self.hexadecimal(bytes[0..<2]), version != 0xFF,
            bytes.count == 55 || (version > 0 && bytes[55] == 0x2D),
            let high = Self.hexadecimal(bytes[3..<19]), let low = Self.hexadecimal(bytes[19..<35]),
            let span = Self.hexadecimal(bytes[36..<52]), let flags = Self.hexadecimal(bytes[53..<55])
        else { return nil }
        self.init(traceHigh: high, traceLow: low, span: span, flags: UInt8(flags))
    }

    /// The `traceparent` header value, in version 00.
    package var traceparent: String {
        let flags = GyreBase.hexadecimal(UInt64(self.flags)).suffix(2)
        return "00-\(self.traceText)-\(GyreBase.hexadecimal(self.span))-\(flags)"
    }

    /// The trace ID as 32 lower-case hexadecimal digits.
    var traceText: String { GyreBase.hexadecimal(self.traceHigh) + GyreBase.hexadecimal(self.traceLow) }

    /// Parses up to 16 lower-case hexadecimal digits. The format forbids upper case.
    private static func hexadecimal(_ digits: ArraySlice<UInt8>) -> UInt64? {
        var value: UInt64 = 0
        for digit in digits {
            switch digit {
            case UInt8(ascii: "0")...UInt8(ascii: "9"): value = value << 4 | UInt64(digit - UInt8(ascii: "0"))
            case UInt8(ascii: "a")...UInt8(ascii: "f"): value = value << 4 | UInt64(digit - UInt8(ascii: "a") + 10)
            default: return nil
            }
        }
        return value
    }
}

private enum TraceKey: InstrumentationContextKey {
    typealias Value = TraceContext
    static var nameOverride: String? { "gyre-trace" }
}

extension InstrumentationContext {
    /// The current trace, and the span that is the parent of any span started in this context.
    package var trace: TraceContext? {
        get { self[TraceKey.self] }
        set { self[TraceKey.self] = newValue }
    }

    /// Creates a context that contains only `trace`.
    package init(_ trace: TraceContext) {
        self = .topLevel
        self.trace = trace
    }
}
