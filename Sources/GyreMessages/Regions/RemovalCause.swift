public import GyreBase

/// Why a region is no longer linked. On the wire and on disk; never renumber.
///
/// All causes except `removed` are stored only in the region that they concern.
public enum RemovalCause: UInt64, Field, Comparable, CaseIterable, Sendable {
    /// An operator unlinked this region by a command in another region. It also replaces the other causes in formats
    /// that cannot store them.
    case removed = 1
    /// The cluster runs on copied disks, and another region was still connected to the original nodes.
    case copy = 2
    /// The region's disks were restored from an older copy, and another region had seen their later state.
    case putBack = 3
    /// The region's nodes were started with `--region-links off`.
    case linksOff = 4

    /// The name in JSON documents.
    public var word: String {
        switch self {
        case .removed: "removed"
        case .copy: "copy"
        case .putBack: "put_back"
        case .linksOff: "links_off"
        }
    }

    /// A human-readable sentence that explains the removal of `region`.
    public func text(for region: String) -> String {
        switch self {
        case .removed: "region \(region) was removed"
        case .copy: "region \(region) was removed because this cluster is a copy and the original is still linked"
        case .putBack: "region \(region) was removed because its disks were restored from an older copy"
        case .linksOff: "region \(region) was removed because it was started with --region-links off"
        }
    }

    public func encode(into writer: inout ByteWriter) { writer.write(self.rawValue) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        guard let cause = Self(rawValue: try reader.read()) else { throw .invalid(field: "removal cause") }
        self = cause
    }

    /// Orders causes by raw value. When two records of a region are merged, the greater cause is kept.
    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}
