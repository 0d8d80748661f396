public import GyreBase
import GyreCausality
public import GyreExecutor
public import NIOCore

/// All function libraries of a cluster. They are stored in one hash, so that a change is atomic and changes to
/// different libraries merge.
///
/// Each library is stored in the field with its name. For each function, the field `:NAME` holds the name of its
/// library.
public struct FunctionCatalog: Sendable {
    /// The catalog's bucket, which clients cannot `SELECT`.
    static let bucket = ByteBuffer(string: "redis:functions")
    /// The key of the hash.
    public static let name: ObjectName = {
        guard let name = try? ObjectName(bucket: Self.bucket, key: ByteBuffer(string: "libraries")) else {
            preconditionFailure("the name is within the limits")
        }
        return name
    }()
    private static let mark = UInt8(ascii: ":")

    private let fields: Collection

    /// Reads the catalog from its key.
    public init(_ key: inout KeyState) throws(KeyError) { self.fields = try key.collection(.hash, byName: true) }

    /// The texts of all libraries.
    public func texts() throws -> [ByteBuffer] { try self.libraries().map(\.code) }

    func libraries() throws -> [FunctionLibrary] {
        var fields = self.fields
        fields.settle()
        return try fields.pairs(at: 0).filter { $0.key.readableBytesView.first != Self.mark }
            .map { try FunctionLibrary(name: $0.key, encoded: $0.value) }
    }

    func library(_ name: ByteBuffer) throws -> FunctionLibrary? {
        guard name.readableBytesView.first != Self.mark else { return nil }
        return try self.fields.value(of: name, at: 0).map { try FunctionLibrary(name: name, encoded: $0) }
    }

    /// Looks up a function by its case-insensitive name. After a network partition, a field may point to a library that
    /// no longer has the function.
    func function(_ name: ByteBuffer) throws -> (library: FunctionLibrary, function: FunctionLibrary.Function)? {
        guard name.readableBytes <= FunctionLibrary.nameBytesMax,
            let library = try self.fields.value(of: Self.field(of: name), at: 0).flatMap(self.library)
        else { return nil }
        let all = library.functions
        return (all.first { $0.name == name } ?? all.first { $0.name.lowercased == name.lowercased })
            .map { (library, $0) }
    }

    private static func field(of function: ByteBuffer) -> ByteBuffer {
        ByteBuffer(bytes: [Self.mark] + function.lowercased.readableBytesView)
    }

    /// Adds libraries, replacing those with the same names. Either all are added or none.
    static func add(_ libraries: [FunctionLibrary], to key: inout KeyState) throws {
        let names = Set(libraries.map(\.name))
        for function in libraries.flatMap(\.functions) {
            if let owner = try Self(&key).function(function.name)?.library, !names.contains(owner.name) {
                throw ReplyError("ERR Function \(String(buffer: function.name)) already exists")
            }
        }
        let old = try libraries.compactMap { try Self(&key).library($0.name) }
        try Self.replace(old, with: libraries, in: &key)
    }

    static func replace(_ old: [FunctionLibrary], with new: [FunctionLibrary], in key: inout KeyState) throws {
        try key.change(.hash, byName: true) { fields in
            for library in old {
                fields.remove(library.name, at: 0)
                for field in library.functions.map({ Self.field(of: $0.name) })
                where fields.value(of: field, at: 0) == library.name { fields.remove(field, at: 0) }
            }
            for library in new {
                fields.put(library.name, library.encoded)
                for function in library.functions { fields.put(Self.field(of: function.name), library.name) }
            }
        }
    }
}
