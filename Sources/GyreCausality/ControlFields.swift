import GyreBase
import NIOCore

/// The name of a field of the metadata that is the store's own. It begins with a zero, and is shown to nobody.
struct ControlField {
    let name: StaticString

    private init(_ name: StaticString) { self.name = name }

    /// Carries a tally.
    static let tally = ControlField("\0tally")
    /// There where the value is a sum, and no put of its own.
    static let summed = ControlField("\0sum")
    /// The put adds the number behind this name instead of storing its value.
    static let addition = ControlField("\0add")
    /// The tally that the writer has read. Only on the way to the coordinator's disk.
    static let read = ControlField("\0read")
    /// The put is the end of a counter or a collection.
    static let end = ControlField("\0end")
    /// The value is a journal, which goes up to this mark.
    static let journal = ControlField("\0journal")
    /// The put appends to the journal that goes up to this mark.
    static let appends = ControlField("\0appends")
}

extension VersionMetadata {
    private static func isControl(_ field: MetadataField) -> Bool {
        field.name.getInteger(at: field.name.readerIndex, as: UInt8.self) == 0
    }

    /// What the client has said.
    package var shownFields: [MetadataField] {
        self.hasControls ? self.fields.filter { !Self.isControl($0) } : self.fields
    }

    /// Whether it is that of a put that deletes.
    package var isEnding: Bool { self.control(.end) != nil }
    /// What a put with it adds to a counter; nil for any other put.
    package var increment: Int64? { self.control(.addition).flatMap { $0.getInteger(at: $0.readerIndex) } }

    /// Whether there are fields of the store's own.
    var hasControls: Bool {
        self.walk { walk in
            var isControl = false
            while let (name, _) = walk.next() { isControl = walk[name].first == 0 }
            return isControl
        } ?? false
    }

    func control(_ field: ControlField) -> ByteBuffer? {
        self.walk { walk in
            var (found, isControl): (Range<Int>?, Bool) = (nil, false)
            while let (name, value) = walk.next() {
                isControl = walk[name].first == 0
                if walk.has(field.name, at: name) { found = value }
            }
            return isControl ? found : nil
        }.map(self.slice)
    }

    /// The same with these fields of the store's own, behind those of the client, and no others.
    func with(_ controls: [(ControlField, ByteBuffer)]) -> VersionMetadata {
        // A field of a tally is far below its limit: 64 coordinators at most have 45 bytes each.
        guard controls.allSatisfy({ $0.name.utf8CodeUnitCount + $1.readableBytes <= Self.fieldBytesMax }) else {
            return self
        }
        let hasShown = self.walk { walk -> Bool? in
            while let (name, _) = walk.next() { if walk[name].first != 0 { return true } }
            return nil
        }
        let shown = hasShown == nil ? [] : Array(self.shownFields.prefix(Self.fieldsMax - controls.count))
        var writer = ByteWriter(capacity: 128)
        writer.writeCounted(self.contentType)
        writer.writeVarint(UInt64(shown.count + controls.count))
        for field in shown {
            writer.writeCounted(field.name)
            writer.writeCounted(field.value)
        }
        for (field, value) in controls {
            writer.writeVarint(UInt64(field.name.utf8CodeUnitCount))
            writer.writeBytes(UnsafeRawBufferPointer(start: field.name.utf8Start, count: field.name.utf8CodeUnitCount))
            writer.writeCounted(value)
        }
        return VersionMetadata(encoded: writer.finish())
    }
}

extension Version {
    func with(metadata: VersionMetadata, value: ByteBuffer) -> Version {
        Version(dot: self.dot, time: self.time, expiry: self.expiry, metadata: metadata, value: value)
    }

    /// The same without fields of the store's own.
    var withoutControls: Version {
        self.metadata.hasControls ? self.with(metadata: self.metadata.with([]), value: self.value) : self
    }
}
