import CTime
import Glibc

/// Dates as HTTP writes them: `Sun, 06 Nov 1994 08:49:37 GMT` (RFC 9110 §5.6.7). The two obsolete forms are read as well.
///
/// The names of days and months are English, because the program never leaves the C locale.
enum HTTPDate {
    private static let format = "%a, %d %b %Y %H:%M:%S GMT"
    /// RFC 850, as in `Sunday, 06-Nov-94 08:49:37 GMT`, and `asctime`, as in `Sun Nov  6 08:49:37 1994`.
    private static let obsoleteFormats = ["%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"]
    private static let bytesMax = 40

    /// Formats a timestamp with a precision of one second. Returns nil if the system cannot convert it to a date.
    static func text(milliseconds: UInt64) -> String? {
        var seconds = time_t(clamping: milliseconds / 1_000)
        var parts = tm()
        guard gmtime_r(&seconds, &parts) != nil else { return nil }
        return String(unsafeUninitializedCapacity: self.bytesMax) { buffer in
            buffer.baseAddress.map { strftime($0, buffer.count, self.format, &parts) } ?? 0
        }
    }

    /// Parses a date into seconds since 1970. Returns nil if the text is not in one of the three formats.
    static func seconds(_ text: String) -> UInt64? {
        for format in [self.format] + self.obsoleteFormats {
            var parts = tm()
            let isMatch = text.withCString { strptime($0, format, &parts)?.pointee == 0 }
            if isMatch { return UInt64(exactly: timegm(&parts)) }
        }
        return nil
    }
}
