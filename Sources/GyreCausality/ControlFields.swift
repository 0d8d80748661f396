import GyreBase
package import NIOCore

/// The name of a *control field*, a metadata field for internal use. It starts with a zero byte, and clients never see
/// it.
struct ControlField {
    let name: StaticString

    private init(_ name: StaticString) { self.name = name }

    /// An encoded `Counter`.
    static let tally = ControlField("\0tally")
    /// Present if the value is the sum of a counter, rather than a value that a client set.
    static let summed = ControlField("\0sum")
    /// The put adds the number in this field instead of storing its value.
    static let addition = ControlField("\0add")
    /// The `Counter` that the writer has read. The coordinator removes it before storing the version.
    static let read = ControlField("\0read")
    /// The put deletes its key.
    static let end = ControlField("\0end")
    /// The value is a journal that ends at this mark.
    static let journal = ControlField("\0journal")
    /// The put appends to the journal that ends at this mark.
    static let appends = ControlField("\0appends")
    /// A `JournalTrim`. The coordinator removes it before storing the version.
    static let trim = ControlField("\0trim")
    /// A `Lifetime`.
    static let lifetime = ControlField("\0life")
    /// A `VersionVector` of the writes that were seen by a put or delete that replaced a collection. A merge removes
    /// the members that those writes added.
    static let seen = ControlField("\0seen")
    /// The original expiry of a retired (long expired) version, and whether its value was dropped.
    static let retired = ControlField("\0retired")
    /// An `Intent`. The coordinator removes it before storing the version.
    static let intent = ControlField("\0intent")
}

extension VersionMetadata {
    private static func isControl(_ field: MetadataField) -> Bool {
        field.name.getInteger(at: field.name.readerIndex, as: UInt8.self) == 0
    }

    /// The client's fields, without the control fields.
    package var shownFields: [MetadataField] {
        self.hasControls ? self.fields.filter { !Self.isControl($0) } : self.fields
    }

    /// Whether the client's fields exceed `fieldsMax`. The size check is a shortcut, since a field takes at least two
    /// bytes.
    package var hasTooManyFields: Bool {
        self.encodedBytesMax > 2 * Self.fieldsMax && self.shownFields.count > Self.fieldsMax
    }

    /// Whether this is the metadata of a put that deletes its key.
    package var isEnding: Bool { self.control(.end) != nil }
    /// The amount that the put adds to a counter, or nil if it is not an increment.
    package var increment: Int64? { self.control(.addition).flatMap { $0.getInteger(at: $0.readerIndex) } }

    /// Whether the metadata has control fields.
    var hasControls: Bool {
        self.walk { walk in
            var isControl = false
            while let (name, _) = walk.next() { isControl = walk[name].first == 0 }
            return isControl
        } ?? false
    }

    /// The value of a control field. A long value is stored in several fields of the same name, which are concatenated.
    func control(_ field: ControlField) -> ByteBuffer? {
        self.walk { walk in
            var (found, isControl): (ByteBuffer?, Bool) = (nil, false)
            while let (name, value) = walk.next() {
                isControl = walk[name].first == 0
                guard walk.has(field.name, at: name) else { continue }
                if found?.writeBytes(walk[value]) == nil { found = self.slice(value) }
            }
            return isControl ? found : nil
        }
    }

    /// A copy whose control fields are exactly `controls`. They follow the client's fields.
    func with(_ controls: [(ControlField, ByteBuffer)]) -> VersionMetadata { self.replacing(nil, by: controls) }

    /// A copy in which `controls` replace the control fields `old`, or all control fields if `old` is nil.
    func replacing(_ old: [ControlField]?, by controls: [(ControlField, ByteBuffer)]) -> VersionMetadata {
        if self.isEmpty, controls.isEmpty { return self }
        let pieceBytes = Self.fieldBytesMax - 16
        let added = controls.reduce(0) { $0 + max(0, $1.1.readableBytes - 1) / pieceBytes + 1 }
        guard added <= Self.storedFieldsMax else { return self.with([]) }
        func stays(_ name: Range<Int>, _ walk: Walk) -> Bool {
            walk[name].first != 0 || old?.contains { walk.has($0.name, at: name) } == false
        }
        var writer = ByteWriter(capacity: 128 + self.encodedBytesMax)
        if self.isEmpty { writer.writeInteger(UInt16(added)) }
        self.walk { walk -> Void? in
            var (ahead, count) = (walk, added)
            while let (name, _) = ahead.next() { if stays(name, ahead) { count += 1 } }
            writer.writeCounted(raw: walk[walk.type])
            writer.writeVarint(UInt64(min(count, Self.storedFieldsMax)))
            while let (name, value) = walk.next() {
                guard stays(name, walk) else { continue }
                count -= 1
                guard count < Self.storedFieldsMax else { continue }
                writer.writeCounted(raw: walk[name])
                writer.writeCounted(raw: walk[value])
            }
            return nil
        }
        for (field, value) in controls {
            value.withUnsafeReadableBytes { bytes in
                for start in stride(from: 0, to: max(1, bytes.count), by: pieceBytes) {
                    writer.writeCounted(
                        raw: UnsafeRawBufferPointer(start: field.name.utf8Start, count: field.name.utf8CodeUnitCount))
                    writer.writeCounted(raw: UnsafeRawBufferPointer(rebasing: bytes[start...].prefix(pieceBytes)))
                }
            }
        }
        return VersionMetadata(encoded: writer.finish())
    }

    /// A copy with only the collection type and the control fields that `Heads` needs to merge siblings.
    var head: VersionMetadata {
        guard !self.isEmpty else { return self }
        let controls = [ControlField.tally, .summed, .end, .lifetime, .seen, .retired].compactMap { field in
            self.control(field).map { (field, $0) }
        }
        return (Collection.Kind(self)?.metadata ?? .none).with(controls)
    }
}

extension Version {
    package func with(metadata: VersionMetadata, value: ByteBuffer) -> Version {
        Version(dot: self.dot, time: self.time, expiry: self.expiry, metadata: metadata, value: value)
    }

    /// A copy without control fields.
    package var withoutControls: Version {
        self.metadata.hasControls ? self.with(metadata: self.metadata.with([]), value: self.value) : self
    }
}

extension ByteWriter {
    fileprivate mutating func writeCounted(raw bytes: UnsafeRawBufferPointer) {
        self.writeVarint(UInt64(bytes.count))
        self.writeBytes(bytes)
    }
}
