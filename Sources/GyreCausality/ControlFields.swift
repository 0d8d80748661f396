import NIOCore

/// The name of a field of the metadata that is the store's own. It begins with a zero, and is shown to nobody.
struct ControlField {
    let name: ByteBuffer

    private init(_ name: StaticString) { self.name = ByteBuffer(staticString: name) }

    /// Carries a tally.
    static let tally = ControlField("\0tally")
    /// There where the value is a sum, and no put of its own.
    static let summed = ControlField("\0sum")
    /// The put adds the number behind this name instead of storing its value.
    static let addition = ControlField("\0add")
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

    /// Whether there are fields of the store's own.
    var hasControls: Bool { !self.fields.isEmpty && Self.isControl(self.fields[self.fields.count - 1]) }

    @inline(__always)
    func control(_ field: @autoclosure () -> ControlField) -> ByteBuffer? {
        self.fields.isEmpty ? nil : self.value(of: field())
    }

    private func value(of field: ControlField) -> ByteBuffer? {
        for index in self.fields.indices.reversed()
        where self.fields[index].name.readableBytes == field.name.readableBytes && self.fields[index].name == field.name
        {
            return self.hasControls ? self.fields[index].value : nil
        }
        return nil
    }

    /// The same with these fields of the store's own, behind those of the client, and no others.
    func with(_ controls: [(ControlField, ByteBuffer)]) -> VersionMetadata {
        var fields = controls.map { MetadataField(name: $0.0.name, value: $0.1) }
        if !self.fields.allSatisfy(Self.isControl) {
            fields = self.shownFields.prefix(Self.fieldsMax - fields.count) + fields
        }
        // A field of a tally is far below its limit: 64 coordinators at most have 45 bytes each.
        return (try? VersionMetadata(contentType: self.contentType, fields: fields)) ?? self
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
