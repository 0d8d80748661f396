import GyreBase
import GyreStorage
import NIOCore
import Synchronization

/// The store as it was at one moment: a LevelDB iterator, and the value files that it may refer to.
///
/// It is not a LevelDB snapshot, because those can bring back deleted records (docs/internals/storage.md).
///
/// `@unchecked Sendable`: after `init`, only one thread at a time uses it.
final class StoreView: @unchecked Sendable {
    private let cursor: LevelDBCursor
    private let pin: ValueFiles.Pin

    /// The error from a block that the iterator could not read, if any. LevelDB then reports an error after every move.
    private(set) var damage: LookupError?

    init(_ cursor: consuming LevelDBCursor, _ pin: ValueFiles.Pin) {
        self.cursor = cursor
        self.pin = pin
    }

    /// Calls `body` for each entry from `start` on. If `body` scans this view too, it must first copy the key and the
    /// value, and must not return `next`.
    func scan(from start: ByteBuffer, _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> ScanStep) {
        start.withUnsafeReadableBytes { self.cursor.seek($0) }
        scanning: while self.cursor.isValid {
            switch body(self.cursor.key, self.cursor.value) {
            case .next: self.cursor.next()
            case .skip(let key): key.withUnsafeReadableBytes { self.cursor.seek($0) }
            case .end: break scanning
            }
        }
        do throws(LookupError) { try self.cursor.check() } catch { self.damage = error }
    }

    /// The value under `key`.
    func value(_ key: ByteBuffer) -> ByteBuffer? {
        var found: ByteBuffer?
        self.scan(from: key) { other, value in
            if other.elementsEqual(key.readableBytesView) { found = ByteBuffer(bytes: value) }
            return .end
        }
        return found
    }
}

/// The open views of a store, by number. The node limits how many there are.
final class StoreViews: Sendable {
    private let views = Mutex<[UInt64: StoreView]>([:])

    var isEmpty: Bool { self.views.withLock { $0.isEmpty } }

    subscript(_ number: UInt64) -> StoreView? { self.views.withLock { $0[number] } }

    /// Replaces or removes the view `number`. The previous view is released when its last reader has finished.
    func set(_ view: StoreView?, for number: UInt64) {
        let previous = self.views.withLock { views in
            let previous = views[number]
            views[number] = view
            return previous
        }
        // Release the previous view outside the lock of `views`, because destroying an iterator takes LevelDB's lock.
        withExtendedLifetime(previous) {}
    }

    func closeAll() {
        for number in self.views.withLock({ Array($0.keys) }) { self.set(nil, for: number) }
    }
}
