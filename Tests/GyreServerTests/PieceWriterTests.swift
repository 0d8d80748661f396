import GyreWire
import NIOCore
import NIOEmbedded
import Testing

@testable import GyreServer

@Suite("The writer of long frames")
struct PieceWriterTests {
    @Test func twoFramesTakeTurnsWithAPauseAfterEachPiece() throws {
        let loop = EmbeddedEventLoop()
        let writer = PieceWriter(on: loop)
        let channels = [EmbeddedChannel(loop: loop), EmbeddedChannel(loop: loop)]
        var events: [String] = []
        for (index, channel) in channels.enumerated() {
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 9)).wait()
            writer.write(FrameParts([ByteBuffer(repeating: 1, count: (1 << 20) + 5)]), to: channel) { bytes in
                events.append("\(index): \(bytes)")
            } then: {
                events.append("\(index): done")
            }
        }
        for count in 1...6 {
            loop.advanceTime(by: .microseconds(50))
            #expect(events.count == count)
        }
        #expect(events == ["0: 1048576", "1: 1048576", "0: 5", "1: 5", "0: done", "1: done"])
    }
}
