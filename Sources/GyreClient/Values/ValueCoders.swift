#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// Turns `Encodable` values into the bytes that are stored. `JSONEncoder` and `PropertyListEncoder` conform to it.
public protocol ValueEncoder: Sendable {
    /// The content type that is stored with a value, unless the call specifies another one.
    var storedContentType: String { get }

    /// Returns the bytes of `value`.
    func encode<Value: Encodable>(_ value: Value) throws -> Data
}

/// Turns stored bytes into `Decodable` values. `JSONDecoder` and `PropertyListDecoder` conform to it.
public protocol ValueDecoder: Sendable {
    /// Returns the value that `data` encodes.
    func decode<Value: Decodable>(_ type: Value.Type, from data: Data) throws -> Value
}

extension JSONEncoder: ValueEncoder {
    /// `application/json`.
    public var storedContentType: String { "application/json" }
}

extension PropertyListEncoder: ValueEncoder {
    /// `application/x-plist`.
    public var storedContentType: String { "application/x-plist" }
}

extension JSONDecoder: ValueDecoder {}

extension PropertyListDecoder: ValueDecoder {}
