import Glibc

/// Dates as HTTP writes them: `Sun, 06 Nov 1994 08:49:37 GMT` (RFC 9110 §5.6.7). The two obsolete forms are read as well.
enum HTTPDate {
    private static let days = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
    private static let months = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]

    /// Formats a timestamp with a precision of one second. Returns nil if the system cannot convert it to a date.
    static func text(milliseconds: UInt64) -> String? {
        var seconds = time_t(clamping: milliseconds / 1_000)
        var parts = tm()
        guard gmtime_r(&seconds, &parts) != nil, self.days.indices.contains(Int(parts.tm_wday)),
            self.months.indices.contains(Int(parts.tm_mon))
        else { return nil }
        func padded(_ number: Int32, _ width: Int = 2) -> String {
            let digits = String(number)
            return String(repeating: "0", count: max(0, width - digits.count)) + digits
        }
        let day = "\(self.days[Int(parts.tm_wday)]), \(padded(parts.tm_mday)) \(self.months[Int(parts.tm_mon)])"
        let time = "\(padded(parts.tm_hour)):\(padded(parts.tm_min)):\(padded(parts.tm_sec))"
        return "\(day) \(padded(parts.tm_year + 1_900, 4)) \(time) GMT"
    }

    /// Parses a date into seconds since 1970. Returns nil if the text is not in one of the three formats.
    static func seconds(_ text: String) -> UInt64? {
        let words = text.split(separator: " ", omittingEmptySubsequences: false)
        if words.count == 6, words[0].count == 4, words[0].last == ",", words[5] == "GMT" {
            return self.seconds(words[1], words[2], words[3], words[4])
        }
        // RFC 850: `Sunday, 06-Nov-94 08:49:37 GMT`.
        if words.count == 4, words[0].last == ",", words[3] == "GMT" {
            let date = words[1].split(separator: "-", omittingEmptySubsequences: false)
            guard date.count == 3, date[2].utf8.count == 2 else { return nil }
            return self.seconds(date[0], date[1], (date[2] < "70" ? "20" : "19") + date[2], words[2])
        }
        // `asctime`: `Sun Nov  6 08:49:37 1994`.
        let parts = text.split(separator: " ")
        guard parts.count == 5, parts[0].count == 3 else { return nil }
        return self.seconds(parts[2], parts[1], parts[4], parts[3])
    }

    private static func seconds(
        _ day: Substring, _ month: Substring, _ year: Substring, _ time: Substring
    ) -> UInt64? {
        let clock = time.split(separator: ":", omittingEmptySubsequences: false)
        guard let day = Int32(day), (1...31).contains(day), let month = self.months.firstIndex(of: String(month)),
            let year = Int32(year), (1970...9999).contains(year), clock.count == 3,
            clock.allSatisfy({ $0.utf8.count == 2 }), let hour = Int32(clock[0]), let minute = Int32(clock[1]),
            let second = Int32(clock[2]), (0...23).contains(hour), (0...59).contains(minute), (0...60).contains(second)
        else { return nil }
        var parts = tm()
        parts.tm_year = year - 1_900
        parts.tm_mon = Int32(month)
        parts.tm_mday = day
        parts.tm_hour = hour
        parts.tm_min = minute
        parts.tm_sec = second
        let seconds = timegm(&parts)
        return seconds >= 0 ? UInt64(seconds) : nil
    }
}
