import GyreBase
import GyreSystem
import Synchronization

/// Holds the credentials that all threads use, and replaces them before they expire.
///
/// Only the store decides that credentials have expired. The local clock merely schedules refreshes, so a wrong clock
/// cannot make valid credentials unusable.
final class CredentialCache: Sendable, CustomReflectable {
    private struct Entry {
        let credentials: Credentials
        /// Nil if the credentials do not expire.
        var refreshTime: WallTime?
    }

    /// Long-lived credentials are refreshed this long before they expire.
    private static let leadMilliseconds: UInt64 = 15 * 60_000
    private static let pauseMillisecondsMin: UInt64 = 1_000
    /// The longest pause after a refresh that failed, or that returned credentials that appear to have expired.
    private static let retryMilliseconds: UInt64 = 30_000

    let source: any CredentialSource
    private let entry = Mutex<Entry?>(nil)
    /// Held during a fetch, so that threads that need new credentials share one request.
    private let fetching = Mutex(())

    init(source: any CredentialSource) { self.source = source }

    var customMirror: Mirror { Mirror(self, children: [:]) }

    /// Returns the credentials for the next request. One caller performs a refresh that is due, while the others
    /// continue with the old credentials.
    func current() throws(RequestFailure) -> Credentials {
        let isDue = self.claimRefresh(at: WallTime.current)
        guard let held = self.held else { return try self.replace(nil) }
        guard isDue else { return held }
        // If the source stays unavailable, its failure is reported when the store rejects the old credentials.
        return (try? self.replace(held)) ?? held
    }

    /// Fetches credentials, unless another thread has already replaced `old`. The result may equal `old`.
    func replace(_ old: Credentials?) throws(RequestFailure) -> Credentials {
        try self.fetching.withLock { _ throws(RequestFailure) in
            if let held = self.held, held != old { return held }
            let fresh: Credentials
            do throws(RequestFailure) {
                fresh = try self.source.fetch()
            } catch {
                self.postponeRefresh(at: WallTime.current)
                throw error.prefixed(with: "cannot get credentials from \(self.source.name)")
            }
            let refreshTime = fresh.expiry.map { Self.refreshTime(expiry: $0, now: WallTime.current) }
            self.entry.withLock { $0 = Entry(credentials: fresh, refreshTime: refreshTime) }
            return fresh
        }
    }

    /// Credentials are kept for at least half of their remaining life, so that short-lived ones are not fetched again
    /// for every request.
    static func refreshTime(expiry: WallTime, now: WallTime) -> WallTime {
        guard expiry > now else { return WallTime(milliseconds: now.milliseconds + self.retryMilliseconds) }
        let remaining = expiry.milliseconds - now.milliseconds
        let pause = remaining - min(remaining / 2, self.leadMilliseconds)
        return WallTime(milliseconds: now.milliseconds + max(pause, self.pauseMillisecondsMin))
    }

    private var held: Credentials? { self.entry.withLock { $0?.credentials } }

    /// Returns true to one caller when a refresh is due.
    private func claimRefresh(at now: WallTime) -> Bool {
        self.entry.withLock { entry in
            guard let refreshTime = entry?.refreshTime, refreshTime <= now else { return false }
            entry?.refreshTime = WallTime(milliseconds: now.milliseconds + Self.retryMilliseconds)
            return true
        }
    }

    private func postponeRefresh(at now: WallTime) {
        self.entry.withLock { entry in
            guard let expiry = entry?.credentials.expiry else { return }
            let latest = WallTime(milliseconds: now.milliseconds + Self.retryMilliseconds)
            entry?.refreshTime = min(Self.refreshTime(expiry: expiry, now: now), latest)
        }
    }
}
