import GyreBase
public import NIOCore

/// The name of a *control field*, a metadata field for internal use. It starts with a zero byte, and clients never see
/// it.
enum ControlField: UInt8 {
    /// An encoded `Counter`.
    case tally
    /// Present if the value is the sum of a counter, rather than a value that a client set.
    case summed
    /// The put adds the number in this field instead of storing its value.
    case addition
    /// The `Counter` that the writer has read. The coordinator removes it before storing the version.
    case read
    /// The put deletes its key.
    case end
    /// The value is a journal that ends at this mark.
    case journal
    /// The put appends to the journal that ends at this mark.
    case appends
    /// A `JournalTrim`. The coordinator removes it before storing the version.
    case trim
    /// A `Lifetime`.
    case lifetime
    /// A `VersionVector` of the writes that were seen by a put or delete that replaced a collection. A merge removes
    /// the members that those writes added.
    case seen
    /// The original expiry of a retired (long expired) version, and whether its value was dropped.
    case retired
    /// An `Intent`. The coordinator removes it before storing the version.
    case intent
    /// A time by which all fields of a hash have expired. It only schedules the removal of the hash.
    case fieldsEnd
    /// The `Version.origins` of a value that builds on an earlier one.
    case origin

    var name: StaticString {
        switch self {
        case .tally: "\0tally"
        case .summed: "\0sum"
        case .addition: "\0add"
        case .read: "\0read"
        case .end: "\0end"
        case .journal: "\0journal"
        case .appends: "\0appends"
        case .trim: "\0trim"
        case .lifetime: "\0life"
        case .seen: "\0seen"
        case .retired: "\0retired"
        case .intent: "\0intent"
        case .fieldsEnd: "\0fields"
        case .origin: "\0origin"
        }
    }

    var nameBytes: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: self.name.utf8Start, count: self.name.utf8CodeUnitCount)
    }

    /// Whether this is the field's name. Every name has 4 to 8 bytes, so its first and last four bytes cover it.
    @inline(__always)
    func hasName(_ other: UnsafeRawBufferPointer) -> Bool {
        let name = self.nameBytes
        func isEqual(at offset: Int) -> Bool {
            name.loadUnaligned(fromByteOffset: offset, as: UInt32.self)
                == other.loadUnaligned(fromByteOffset: offset, as: UInt32.self)
        }
        return other.count == name.count && isEqual(at: 0) && isEqual(at: name.count &- 4)
    }

    /// The field's bit in a set of fields.
    var bit: UInt16 { 1 &<< UInt16(self.rawValue) }

    /// The field with this name, or nil if there is none.
    @inline(__always)
    init?(named name: UnsafeRawBufferPointer) {
        guard name.count > 1 else { return nil }
        switch name[1] {
        case UInt8(ascii: "a"): self = name.count == 4 ? .addition : .appends
        case UInt8(ascii: "e"): self = .end
        case UInt8(ascii: "f"): self = .fieldsEnd
        case UInt8(ascii: "i"): self = .intent
        case UInt8(ascii: "j"): self = .journal
        case UInt8(ascii: "l"): self = .lifetime
        case UInt8(ascii: "o"): self = .origin
        case UInt8(ascii: "r"): self = name.count == 5 ? .read : .retired
        case UInt8(ascii: "s"): self = name.count == 4 ? .summed : .seen
        case UInt8(ascii: "t"): self = name.count == 5 ? .trim : .tally
        default: return nil
        }
        guard self.hasName(name) else { return nil }
    }
}

extension VersionMetadata {
    private static func isControl(_ field: MetadataField) -> Bool {
        field.name.getInteger(at: field.name.readerIndex, as: UInt8.self) == 0
    }

    /// The client's fields, without the control fields.
    public var shownFields: [MetadataField] {
        self.hasControls ? self.fields.filter { !Self.isControl($0) } : self.fields
    }

    /// Whether the client's fields exceed `fieldsMax`.
    public var hasTooManyFields: Bool {
        self.walk { $0.fieldCount } ?? 0 > Self.fieldsMax && self.shownFields.count > Self.fieldsMax
    }

    /// Whether this is the metadata of a put that deletes its key.
    public var isEnding: Bool { self.has(.end) }
    /// Whether the put stores a client's whole value: it is no delete, journal entry or replay from another region.
    public var isWholeValue: Bool {
        !self.isEnding && !self.has(.appends) && !self.has(.trim) && !self.has(.lifetime)
    }
    /// The amount that the put adds to a counter, or nil if it is not an increment.
    public var increment: Int64? { self.control(.addition).flatMap { $0.getInteger(at: $0.readerIndex) } }

    /// Whether the metadata has control fields.
    var hasControls: Bool { self.summary.hasControls }

    /// Whether the metadata has control fields that affect how the value is read or merged.
    var hasControlsBesidesOrigin: Bool { self.hasControls && self.summary.controls != ControlField.origin.bit }

    /// Whether the control field is present.
    func has(_ field: ControlField) -> Bool { self.summary.has(field) }

    /// The value of a control field. A long value is stored in several fields of the same name, which are concatenated.
    @inline(__always)
    func control(_ field: ControlField) -> ByteBuffer? { self.has(field) ? self.value(of: field) : nil }

    private func value(of field: ControlField) -> ByteBuffer? {
        self.walk { walk in
            var found: ByteBuffer?
            while let (name, value) = walk.next() {
                guard field.hasName(walk[name]) else { continue }
                if found?.writeBytes(walk[value]) == nil { found = self.slice(value) }
            }
            return found
        }
    }

    /// A copy whose control fields are exactly `controls`. They follow the client's fields.
    func with(_ controls: [(ControlField, ByteBuffer)]) -> VersionMetadata { self.replacing(nil, by: controls) }

    /// A copy in which `controls` replace the control fields `old`, or all control fields if `old` is nil.
    func replacing(_ old: [ControlField]?, by controls: [(ControlField, ByteBuffer)]) -> VersionMetadata {
        if self.isEmpty, controls.isEmpty { return self }
        var writer = ControlWriter(
            copying: self, without: old?.reduce(0) { $0 | $1.bit },
            extraBytes: controls.reduce(0) { $0 + 12 + $1.1.readableBytes })
        for (field, value) in controls { writer.write(field, value) }
        return writer.finish()
    }

    /// A copy with only the collection type and the control fields that `Heads` needs.
    var head: VersionMetadata {
        guard !self.isEmpty else { return self }
        let controls = [ControlField.tally, .summed, .end, .lifetime, .seen, .retired, .origin].compactMap { field in
            self.control(field).map { (field, $0) }
        }
        return (Collection.Kind(self)?.metadata ?? .none).with(controls)
    }
}

extension Version {
    public func with(metadata: VersionMetadata, value: ByteBuffer) -> Version {
        Version(dot: self.dot, time: self.time, expiry: self.expiry, metadata: metadata, value: value)
    }

    /// A copy without control fields.
    public var withoutControls: Version {
        self.metadata.hasControls ? self.with(metadata: self.metadata.with([]), value: self.value) : self
    }
}
