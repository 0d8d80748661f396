public import GyreMessages
import NIOCore

/// Estimates the size of the next responses of a connection or command from the previous ones. The estimate limits how
/// many requests may be in flight.
///
/// The size of a value is not known in advance. The limit therefore starts low and rises as short responses arrive. It
/// stays low enough that a run of maximum-size values cannot exhaust the memory. With a budget of 4 MiB, it starts at 8
/// requests and rises to at most 128.
public struct AnswerPace {
    private static let bytesAtFirst = 512 << 10
    private static let bytesMin = 32 << 10

    /// The expected size of one response.
    public private(set) var bytesExpected = Self.bytesAtFirst

    public init() {}

    /// Updates the estimate. A long response raises it at once, and it then decays over the next few dozen responses.
    public mutating func note(_ bytes: Int) {
        self.bytesExpected = max(bytes, Self.bytesMin, self.bytesExpected - self.bytesExpected / 8)
    }

    /// Updates the estimate from the response to a get. Other responses carry no value and are ignored.
    public mutating func note(_ response: ClientResponse) {
        switch response {
        case .found(let record): self.note(record.readableBytes)
        case .notFound: self.note(0)
        default: break
        }
    }
}
