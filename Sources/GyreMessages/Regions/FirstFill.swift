public import GyreBase

/// A region's progress in receiving the keys that another region had when the two were linked.
public struct FirstFill: Field, Hashable, Sendable {
    /// How far the transfer has progressed. When two reports are merged, the higher stage wins. The raw values are on
    /// disk and on the wire; never renumber them.
    public enum Stage: UInt64, Hashable, Sendable {
        case running = 1
        /// As `running`, in a region that had no keys of its own. Its nodes are not ready for clients.
        case runningFromEmpty = 2
        case finished = 3
    }

    /// The identity of the region that sends the keys.
    public let source: UInt64
    public let stage: Stage

    public init(source: UInt64, stage: Stage) {
        self.source = source
        self.stage = stage
    }

    public func encode(into writer: inout ByteWriter) { writer.write(self.source, self.stage.rawValue) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        let source: UInt64 = try reader.read()
        let number: UInt64 = try reader.read()
        guard let stage = Stage(rawValue: number) else { throw .invalid(field: "stage of a first fill") }
        self.init(source: source, stage: stage)
    }
}
