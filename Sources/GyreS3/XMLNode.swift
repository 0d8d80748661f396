import CExpat
import NIOCore

/// An element of an S3 reply, parsed by libexpat. Attributes are ignored. Documents with a DTD are refused, so they
/// cannot declare entities.
struct XMLNode: Sendable {
    fileprivate static let depthMax = 16
    /// The maximum number of elements in a document. A listing page of 1,000 objects has about 12,000.
    fileprivate static let elementsMax = 100_000

    let name: String
    fileprivate(set) var children: [XMLNode] = []
    fileprivate(set) var text = ""

    /// The first child with this name.
    func child(_ name: String) -> XMLNode? { self.children.first { $0.name == name } }

    /// The text of the first child with this name.
    subscript(name: String) -> String? { self.child(name)?.text }

    /// Returns the root element, or nil if the document is malformed or incomplete.
    static func parse(_ document: ByteBuffer) -> XMLNode? {
        guard let length = Int32(exactly: document.readableBytes), let parser = XML_ParserCreate(nil) else {
            return nil
        }
        defer { XML_ParserFree(parser) }
        let builder = TreeBuilder(parser)
        XML_SetUserData(parser, Unmanaged.passUnretained(builder).toOpaque())
        XML_SetStartDoctypeDeclHandler(parser) { builder, _, _, _, _ in TreeBuilder.at(builder)?.refuse() }
        XML_SetStartElementHandler(parser) { builder, name, _ in
            TreeBuilder.at(builder)?.start(name.map { String(cString: $0) } ?? "")
        }
        XML_SetEndElementHandler(parser) { builder, _ in TreeBuilder.at(builder)?.end() }
        XML_SetCharacterDataHandler(parser) { builder, text, count in
            TreeBuilder.at(builder)?.append(UnsafeRawBufferPointer(start: text, count: Int(count)))
        }
        let status = document.withUnsafeReadableBytes { bytes in
            XML_Parse(parser, bytes.assumingMemoryBound(to: CChar.self).baseAddress, length, 1)
        }
        return withExtendedLifetime(builder) { status == XML_STATUS_OK ? builder.root : nil }
    }
}

/// Collects the elements that libexpat reports, and stops it at the limits.
private final class TreeBuilder {
    private(set) var root: XMLNode?
    private let parser: XML_Parser
    private var open: [XMLNode] = []
    private var elements = 0

    init(_ parser: XML_Parser) { self.parser = parser }

    /// The builder that a handler receives as its user data.
    static func at(_ address: UnsafeMutableRawPointer?) -> TreeBuilder? {
        address.map { Unmanaged<TreeBuilder>.fromOpaque($0).takeUnretainedValue() }
    }

    /// Makes `XML_Parse` fail. A few more handlers may be called before it does.
    func refuse() { XML_StopParser(self.parser, 0) }

    func start(_ name: String) {
        self.open.append(XMLNode(name: name))
        self.elements += 1
        if self.open.count > XMLNode.depthMax || self.elements > XMLNode.elementsMax { self.refuse() }
    }

    /// Adds UTF-8 text to the innermost open element. libexpat never splits a character between two calls.
    func append(_ text: UnsafeRawBufferPointer) {
        guard let last = self.open.indices.last else { return }
        self.open[last].text += String(decoding: text, as: UTF8.self)
    }

    func end() {
        guard let element = self.open.popLast() else { return }
        if let parent = self.open.indices.last {
            self.open[parent].children.append(element)
        } else {
            self.root = element
        }
    }
}
