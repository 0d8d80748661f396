import GyreBase
import GyreStorage
import NIOCore
import Testing

@testable import GyreLevelDB

/// Small writes overtake large ones and background requests, and nothing overtakes a write to the same object.
struct LaneTests {
    private let mailbox = Mailbox()

    private func write(_ tag: UInt64, _ key: String, bytes: Int = 100, isBackground: Bool = false) throws
        -> StorageRequest
    {
        .merge(
            StorageTag(rawValue: tag), try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: key)),
            record: ByteBuffer(repeating: 7, count: bytes),
            kind: isBackground ? .background : .foreground)
    }

    /// What the writer gets, with the next piece of large writes or while that is still being prepared.
    private func take(withLarge: Bool = true) -> [UInt64] {
        if withLarge, let piece = self.mailbox.takeLarge() { self.mailbox.handBack(piece.requests, [:]) }
        var requests: [StorageRequest] = []
        _ = self.mailbox.take(into: &requests, until: 0)
        return requests.map(\.tag.rawValue)
    }

    @Test func smallWritesPassLargeOnesButNoneToTheSameObject() throws {
        let large = CommitWriter.commitBytesMax
        _ = try self.mailbox.append(
            [
                self.write(1, "a", bytes: large), self.write(2, "b", bytes: large), self.write(3, "b"),
                self.write(4, "c"),
            ], reads: false)
        #expect(self.take() == [4, 1])
        // The first write to `a` is on its way, so the next one need not wait.
        _ = try self.mailbox.append([self.write(5, "a"), self.write(6, "b")], reads: false)
        #expect(self.take() == [5, 2, 3, 6])
        _ = try self.mailbox.append([self.write(7, "b")], reads: false)
        #expect(self.take(withLarge: false) == [7])
    }

    @Test func whileOneIsPreparedOnlyThoseWaitThatMustFollowIt() throws {
        _ = try self.mailbox.append([self.write(1, "a", bytes: StorageRequest.largeBytes)], reads: false)
        let piece = try #require(self.mailbox.takeLarge())
        _ = try self.mailbox.append([self.write(2, "a"), self.write(3, "b")], reads: false)
        _ = try self.mailbox.append([self.write(4, "c", isBackground: true)], reads: false)
        self.mailbox.close()
        #expect(self.take(withLarge: false) == [3])
        var none: [StorageRequest] = []
        #expect(self.mailbox.take(into: &none, until: 0) == .deadline)
        self.mailbox.handBack(piece.requests, [:])
        #expect(self.take(withLarge: false) == [1, 2, 4])
        #expect(self.mailbox.take(into: &none, until: 0) == .closed)
    }

    @Test func afterAFailureNeitherThreadWaitsForTheOther() throws {
        _ = try self.mailbox.append([self.write(1, "a", bytes: StorageRequest.largeBytes)], reads: false)
        _ = self.mailbox.takeLarge()
        self.mailbox.close(abandoned: true)
        var none: [StorageRequest] = []
        #expect(self.mailbox.take(into: &none, until: 0) == .closed)
        #expect(self.mailbox.awaitServed() == nil)
    }

    @Test func aloneTheyTakeWhatTheDiskGives() throws {
        _ = self.mailbox.append([.lease(StorageTag(rawValue: 9), ceiling: 1)], reads: false)
        #expect(self.take(withLarge: false) == [9])
        _ = try self.mailbox.append(
            (1...4).map { try self.write($0, "k\($0)", bytes: StorageRequest.largePieceBytes) }, reads: false)
        #expect(self.take() == [1, 2, 3, 4])
    }

    @Test func aBackgroundRequestComesAfterAllThatWasThereBeforeIt() throws {
        let large = CommitWriter.commitBytesMax
        _ = try self.mailbox.append(
            [
                self.write(1, "a", bytes: large), self.write(2, "b", bytes: large),
                self.write(3, "c", isBackground: true),
                self.write(4, "d"), self.write(5, "e", bytes: large),
            ], reads: false)
        #expect(self.take() == [4, 1])
        _ = try self.mailbox.append([self.write(6, "d")], reads: false)
        #expect(self.take() == [6, 2, 3])
        #expect(self.take() == [5])
    }

    @Test func theChecksumIsTheSameInPiecesAndWhole() {
        let bytes = (0..<1_037).map { UInt8(truncatingIfNeeded: $0 &* 31) }
        // A plain reading of RFC 3720, bit by bit.
        let wanted = bytes.reduce(~UInt32(0)) { crc, byte in
            (0..<8).reduce(crc ^ UInt32(byte)) { crc, _ in crc & 1 == 1 ? crc >> 1 ^ 0x82F6_3B78 : crc >> 1 }
        }
        bytes.withUnsafeBytes { bytes in
            #expect(CRC32C.of(bytes) == ~wanted)
            #expect(CRC32C.of(UnsafeRawBufferPointer(rebasing: bytes[3..<3])) == 0)
        }
    }

    /// Nobody counts it any more.
    @Test func aWriteThatWasTakenIsNotKeptWhileOthersWait() throws {
        var record = ByteBuffer(repeating: 7, count: StorageRequest.largePieceBytes)
        let name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k"))
        var lane = Lane()
        lane.append(.merge(StorageTag(rawValue: 1), name, record: record))
        for tag in UInt64(2)...9 { lane.append(try self.write(tag, "other")) }
        var requests: [StorageRequest] = []
        lane.movePiece(into: &requests, weightMax: 1) { _ in 1 }
        #expect(requests.map(\.tag.rawValue) == [1])
        requests = []
        // Bytes that somebody else has too are copied before they are changed.
        let before = record.withUnsafeReadableBytes { Int(bitPattern: $0.baseAddress) }
        #expect(record.withUnsafeMutableReadableBytes { Int(bitPattern: $0.baseAddress) } == before)
        #expect(lane.hasPiece(passed: 0))
    }
}
