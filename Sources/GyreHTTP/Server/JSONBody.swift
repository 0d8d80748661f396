import GyreMessages
import GyreReports
import GyreServer
import HTTPTypes
import NIOCore

/// Parses request bodies as JSON, and bounds the memory that this takes.
enum JSONBody {
    /// The maximum size of a body with bucket properties, repair options or the change of a counter.
    static let smallBytesMax = 64 << 10
    /// How many copies of a body's text exist, besides the body, while it is converted to edits.
    private static let textCopies = 4
    /// The memory for one JSON value and the edit that it becomes, without its text.
    private static let valueBytes = 256

    private static let invalid = Refusal.badRequest("the body is not a valid JSON document")

    /// Parses a body of at most `smallBytesMax`.
    static func small(_ body: ByteBuffer) throws(Refusal) -> JSONText {
        guard body.readableBytes <= Self.smallBytesMax else {
            throw Refusal(.tooLarge(.messageBytes, Self.smallBytesMax))
        }
        guard let document = JSONReader.read(body) else { throw Self.invalid }
        return document
    }

    /// Parses a batch, or the update of a set or map, which takes many times its size in memory.
    /// - Returns: The document, and the bytes reserved in `memory`, which the caller must release.
    /// - Throws: 413 if the document can never fit in the budget, or 503 if it does not fit now.
    static func large(_ body: ByteBuffer, in memory: MemoryBudget) throws(Refusal) -> (JSONText, reservedBytes: Int) {
        let textBytes = body.readableBytes * Self.textCopies
        let valuesMax = min((memory.most - body.readableBytes - textBytes) / Self.valueBytes, CollectionChange.editsMax)
        guard valuesMax > 0 else { throw Self.tooLarge }
        guard memory.take(textBytes) else { throw Refusal(.overloaded) }
        var reader = JSONReader(Array(buffer: body), valuesMax: valuesMax)
        let document = reader.document()
        let bytes = (valuesMax - reader.valuesLeft) * Self.valueBytes
        guard let document, memory.take(bytes) else {
            memory.give(textBytes)
            throw reader.valuesLeft < 0 ? Self.tooLarge : document == nil ? Self.invalid : Refusal(.overloaded)
        }
        return (document, textBytes + bytes)
    }

    private static let tooLarge = Refusal(
        .contentTooLarge, "tooLarge",
        "the JSON document has too many values, or is too large for the node's --memory; nothing was changed",
        try: "split it into several requests")
}
