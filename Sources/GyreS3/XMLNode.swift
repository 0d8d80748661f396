import NIOCore

/// An element of an S3 reply. Attributes are ignored, and documents with a DTD are refused.
struct XMLNode: Sendable {
    private static let depthMax = 16
    /// The maximum number of elements in a document. A listing page of 1,000 objects has about 12,000.
    private static let elementsMax = 100_000

    let name: String
    private(set) var children: [XMLNode] = []
    private var content: [UInt8] = []

    private init(name: String) { self.name = name }

    var text: String { String(decoding: self.content, as: UTF8.self) }

    /// The first child with this name.
    func child(_ name: String) -> XMLNode? { self.children.first { $0.name == name } }

    /// The text of the first child with this name.
    subscript(name: String) -> String? { self.child(name)?.text }

    /// Returns the root element, or nil if the document is malformed or incomplete.
    static func parse(_ document: ByteBuffer) -> XMLNode? {
        var scanner = XMLScanner(rest: Array(document.readableBytesView)[...])
        var open: [XMLNode] = []
        var elements = 0
        while let token = scanner.next() {
            let finished: XMLNode
            switch token {
            case .text(let bytes):
                if !open.isEmpty { open[open.count - 1].content += bytes }
                continue
            case .start(let name, let isEmpty):
                elements += 1
                guard open.count < self.depthMax, elements <= self.elementsMax else { return nil }
                guard isEmpty else {
                    open.append(XMLNode(name: name))
                    continue
                }
                finished = XMLNode(name: name)
            case .end(let name):
                guard let last = open.popLast(), last.name == name else { return nil }
                finished = last
            }
            guard !open.isEmpty else { return finished }
            open[open.count - 1].children.append(finished)
        }
        return nil
    }
}

/// Splits a document into tags and text.
private struct XMLScanner {
    enum Token {
        case start(String, isEmpty: Bool)
        case end(String)
        case text([UInt8])
    }

    private static let entities = ["amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'"]

    var rest: ArraySlice<UInt8>

    /// Returns nil at the end of the document and at malformed input.
    mutating func next() -> Token? {
        guard !self.rest.isEmpty else { return nil }
        if self.skip("&") { return self.read(through: ";").flatMap(Self.entity) }
        guard self.skip("<") else {
            let text = self.rest.prefix { $0 != UInt8(ascii: "<") && $0 != UInt8(ascii: "&") }
            self.rest = self.rest.dropFirst(text.count)
            return .text(Array(text))
        }
        if self.skip("?") { return self.read(through: "?>").map { _ in Token.text([]) } }
        if self.skip("!--") { return self.read(through: "-->").map { _ in Token.text([]) } }
        if self.skip("![CDATA[") { return self.read(through: "]]>").map { Token.text(Array($0)) } }
        if self.skip("!") { return nil }
        let isEnd = self.skip("/")
        guard let tag = self.read(through: ">") else { return nil }
        let nameBytes = tag.prefix { $0 > UInt8(ascii: " ") && $0 != UInt8(ascii: "/") }
        let name = String(decoding: nameBytes, as: UTF8.self)
        return isEnd ? .end(name) : .start(name, isEmpty: tag.last == UInt8(ascii: "/"))
    }

    private mutating func skip(_ text: String) -> Bool {
        guard self.rest.starts(with: text.utf8) else { return false }
        self.rest = self.rest.dropFirst(text.utf8.count)
        return true
    }

    /// Returns the bytes before `terminator`, and consumes both.
    private mutating func read(through terminator: String) -> ArraySlice<UInt8>? {
        let start = self.rest
        while !self.rest.isEmpty {
            let end = self.rest.startIndex
            if self.skip(terminator) { return start[..<end] }
            self.rest = self.rest.dropFirst()
        }
        return nil
    }

    private static func entity(_ bytes: ArraySlice<UInt8>) -> Token? {
        let name = String(decoding: bytes, as: UTF8.self)
        if let text = self.entities[name] { return .text(Array(text.utf8)) }
        guard name.hasPrefix("#") else { return nil }
        let number = name.hasPrefix("#x") ? UInt32(name.dropFirst(2), radix: 16) : UInt32(name.dropFirst(), radix: 10)
        guard let number, let scalar = Unicode.Scalar(number) else { return nil }
        return .text(Array(String(scalar).utf8))
    }
}
