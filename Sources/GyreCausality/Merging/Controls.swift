import GyreBase
import NIOCore

/// The control fields of a put as values. They are encoded once: into the stored version, or for another coordinator.
struct Controls {
    var lifetime: Lifetime?
    var seen: VersionVector?
    var isEnd = false
    var isSummed = false
    var counter = Counter()
    var origin: ByteBuffer?
    var addition: ByteBuffer?
    var appends: ByteBuffer?
    var trim: ByteBuffer?
    var fieldsEnd: ByteBuffer?
    var intent: Intent?

    /// Takes the fields that a writer sets, and that `Heads` does not compute.
    init(given metadata: VersionMetadata) {
        self.isEnd = metadata.isEnding
        self.addition = metadata.control(.addition)
        self.appends = metadata.control(.appends)
        self.trim = metadata.control(.trim)
        self.fieldsEnd = metadata.control(.fieldsEnd)
        self.intent = metadata.intent
    }

    /// Takes the remaining fields from a put that `Heads.prepare` has completed.
    mutating func add(prepared metadata: VersionMetadata) {
        self.lifetime = Lifetime(metadata)
        if var field = metadata.control(.seen).map(ByteReader.init) { self.seen = try? VersionVector(decoding: &field) }
        self.isSummed = metadata.has(.summed)
        self.counter = metadata.control(.tally).flatMap(Counter.init(encoded:)) ?? Counter()
        self.origin = metadata.control(.origin)
    }

    private var isEmpty: Bool {
        self.lifetime == nil && self.seen == nil && !self.isEnd && !self.isSummed && self.counter.isEmpty
            && self.origin == nil && self.addition == nil && self.appends == nil && self.trim == nil
            && self.fieldsEnd == nil && self.intent == nil
    }

    /// Returns the client's part of `metadata` with these control fields.
    func added(to metadata: VersionMetadata) -> VersionMetadata {
        if self.isEmpty { return metadata.hasControls ? metadata.with([]) : metadata }
        var writer = ControlWriter(copying: metadata, without: nil, extraBytes: 80 + self.counter.encodedBytesMax)
        if let lifetime = self.lifetime { writer.write(.lifetime, by: lifetime.encode) }
        if let seen = self.seen { writer.write(.seen, by: seen.encode) }
        if self.isEnd { writer.write(.end) { _ in } }
        if self.isSummed { writer.write(.summed) { _ in } }
        if !self.counter.isEmpty { writer.write(.tally, by: self.counter.encode) }
        writer.write(.origin, self.origin)
        writer.write(.addition, self.addition)
        writer.write(.appends, self.appends)
        writer.write(.trim, self.trim)
        writer.write(.fieldsEnd, self.fieldsEnd)
        if let intent = self.intent { writer.write(.intent, by: intent.encode) }
        return writer.finish()
    }
}
