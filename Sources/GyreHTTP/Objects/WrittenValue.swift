import GyreBase
import GyreCausality
import GyreClient
import GyreMessages

/// Predicts the result of reading a strict key immediately after a locked put.
///
/// The lock ends with the put, so a real read could return the value and the context of another client's write.
struct WrittenValue {
    /// The put, with the timestamp that it will be stored under.
    let put: PutRequest
    private let readContext: VersionVector
    private let time: HybridTime
    private let expiry: WallTime?

    /// `read` is the state of the key that was read under the lock.
    init(_ put: PutRequest, after read: Siblings, in bucket: Bucket, at now: WallTime) {
        let time = max(HybridTime(wall: now, logical: 0), read.versions.map(\.time).max()?.next ?? .zero)
        let timeToLive = put.timeToLiveMilliseconds ?? bucket.timeToLive.map { UInt64($0 / .milliseconds(1)) }
        var put = put
        put.time = time
        self.put = put
        self.readContext = read.context
        self.time = time
        self.expiry = timeToLive.map { WallTime(milliseconds: now.milliseconds + min($0, .max - now.milliseconds)) }
    }

    /// Returns the key's siblings after the put, given the context `written` that the put returned. Returns nil if that
    /// context does not identify the new version, which can happen if the client sent an outdated context.
    func siblings(after written: VersionVector) -> Siblings? {
        let dots = written.entries.filter { !self.readContext.covers($0) }
        guard dots.count == 1 else { return nil }
        var context = self.readContext
        context.merge(written)
        let version = Version(
            dot: dots[0], time: self.time, expiry: self.expiry, metadata: self.put.metadata, value: self.put.value)
        return Siblings(context: context, sorted: [version])
    }
}
