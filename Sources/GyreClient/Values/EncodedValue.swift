import NIOCore

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// A value as it is stored, and the rules that convert between it and a program's types.
///
/// `Data` is stored as bytes unless its content type is JSON. Earlier clients stored it as a JSON string in base64 under every content
/// type, so bytes of that form are decoded when they are read as `Data`. A put of real bytes that have this form adds `rawMarker`.
struct EncodedValue: Sendable {
    private static let rawMarker = UserMetadata(
        name: ByteBuffer(string: "gyre-encoding"), value: ByteBuffer(string: "raw"))

    let bytes: ByteBuffer
    let contentType: String
    let metadata: [UserMetadata]
    var indexes: [String: [IndexTerm]] = [:]

    init(_ sibling: Sibling) {
        self.bytes = sibling.value
        self.contentType = sibling.contentType
        self.metadata = sibling.metadata
        self.indexes = sibling.indexes
    }

    // MARK: - Encoding

    /// Encodes `value` with the content type and the metadata of `options`.
    init(_ value: some Encodable, _ options: PutOptions, encoder: any ValueEncoder) throws(GyreError) {
        try self.init(value, contentType: options.contentType, metadata: options.metadata, encoder: encoder)
        self.indexes = options.indexes
    }

    /// Encodes `value`. An empty `contentType` selects the default content type for the Swift type of `value`.
    init(
        _ value: some Encodable, contentType: String, metadata: [UserMetadata], encoder: any ValueEncoder
    ) throws(GyreError) {
        let contentType = contentType.isEmpty ? Self.defaultContentType(of: value, encoder: encoder) : contentType
        try self.init(value, storedAs: contentType, metadata: metadata, encoder: encoder)
    }

    /// Encodes a value that replaces `previous`. The content type and metadata default to those of `previous`.
    init(
        _ value: some Encodable, replacing previous: Sibling?, contentType: String, metadata: [UserMetadata]?,
        encoder: any ValueEncoder
    ) throws(GyreError) {
        let metadata = metadata ?? previous?.metadata.filter { !Self.isRawMarker($0) } ?? []
        // The previous content type is kept only if it also describes the new bytes.
        let bypassesEncoder = value is ByteBuffer || value is String || value is Data
        if contentType.isEmpty, let kept = previous?.contentType,
            bypassesEncoder || Self.isJSON(kept) && Self.isJSON(encoder.storedContentType)
        {
            try self.init(value, storedAs: kept, metadata: metadata, encoder: encoder)
        } else {
            try self.init(value, contentType: contentType, metadata: metadata, encoder: encoder)
        }
    }

    private init(
        _ value: some Encodable, storedAs contentType: String, metadata: [UserMetadata], encoder: any ValueEncoder
    ) throws(GyreError) {
        var metadata = metadata
        if let bytes = value as? ByteBuffer {
            self.bytes = bytes
        } else if let text = value as? String {
            self.bytes = ByteBuffer(string: text)
        } else if let data = value as? Data, !Self.isJSON(contentType) {
            self.bytes = ByteBuffer(bytes: data)
            if Self.base64Contents(of: self.bytes) != nil, !metadata.contains(where: Self.isRawMarker) {
                metadata.append(Self.rawMarker)
            }
        } else {
            do { self.bytes = ByteBuffer(bytes: try encoder.encode(value)) } catch {
                let format = Self.isJSON(encoder.storedContentType) ? "JSON" : encoder.storedContentType
                throw GyreError(.badRequest, "the value cannot be encoded as \(format): \(Self.reason(of: error))")
            }
        }
        self.contentType = contentType
        self.metadata = metadata
    }

    /// `options` with the content type, the metadata and the terms of this value.
    func applied(to options: PutOptions) -> PutOptions {
        var options = options
        options.contentType = self.contentType
        options.metadata = self.metadata
        options.indexes = self.indexes
        return options
    }

    private static func defaultContentType(of value: some Encodable, encoder: any ValueEncoder) -> String {
        if value is ByteBuffer { return "" }
        if value is String { return "text/plain;charset=utf-8" }
        if value is Data, !Self.isJSON(encoder.storedContentType) { return "application/octet-stream" }
        return encoder.storedContentType
    }

    // MARK: - Decoding

    /// - Throws: `badRequest` if the bytes cannot be decoded as `type`.
    func decoded<Value: Decodable>(as type: Value.Type, decoder: any ValueDecoder) throws(GyreError) -> Value {
        let view = self.bytes.readableBytesView
        if let value = self.bytes as? Value { return value }
        if type == String.self {
            guard let text = String(validating: view, as: UTF8.self), let value = text as? Value else {
                throw Self.undecodable(type, "it is not valid UTF-8")
            }
            return value
        }
        // A put of an optional `Data` that is nil stores a JSON null.
        let isData = type == Data.self || type == Data?.self && !view.elementsEqual("null".utf8)
        if isData, !Self.isJSON(self.contentType), let value = self.data as? Value { return value }
        do { return try decoder.decode(type, from: Data(view)) } catch {
            throw Self.undecodable(type, Self.reason(of: error))
        }
    }

    /// The value as `Data`, for a content type other than JSON.
    private var data: Data {
        let earlierForm = self.metadata.contains(where: Self.isRawMarker) ? nil : Self.base64Contents(of: self.bytes)
        return earlierForm ?? Data(self.bytes.readableBytesView)
    }

    /// Decodes `bytes` as a JSON string in base64. Returns nil if they do not have this form.
    private static func base64Contents(of bytes: ByteBuffer) -> Data? {
        let view = bytes.readableBytesView
        guard view.first == UInt8(ascii: "\""), view.last == UInt8(ascii: "\"") else { return nil }
        // An error means that the bytes do not have this form.
        return try? JSONDecoder().decode(Data.self, from: Data(view))
    }

    /// Whether `field` is `rawMarker`. The name is compared in lower case, because HTTP clients may change the case of
    /// a header.
    private static func isRawMarker(_ field: UserMetadata) -> Bool {
        field.value == Self.rawMarker.value
            && ByteBuffer(string: String(buffer: field.name).lowercased()) == Self.rawMarker.name
    }

    private static func isJSON(_ contentType: String) -> Bool {
        let mediaType = contentType.prefix { $0 != ";" }.lowercased().filter { !$0.isWhitespace }
        return mediaType == "application/json" || mediaType == "text/json" || mediaType.hasSuffix("+json")
    }

    // MARK: - Errors

    private static func undecodable(_ type: any Decodable.Type, _ reason: String) -> GyreError {
        GyreError(
            .badRequest, "the value cannot be decoded as \(type): \(reason)", try: "check its contentType and raw bytes"
        )
    }

    /// Describes an encoding or decoding error and its coding path in one line.
    private static func reason(of error: any Error) -> String {
        func text(_ description: String, at codingPath: [any CodingKey]) -> String {
            let path = codingPath.map(\.stringValue).joined(separator: ".")
            return path.isEmpty ? description : "\(path): \(description)"
        }
        switch error {
        case DecodingError.typeMismatch(_, let context), DecodingError.valueNotFound(_, let context),
            DecodingError.keyNotFound(_, let context), DecodingError.dataCorrupted(let context):
            return text(context.debugDescription, at: context.codingPath)
        case EncodingError.invalidValue(_, let context): return text(context.debugDescription, at: context.codingPath)
        default: return "\(error)"
        }
    }
}
