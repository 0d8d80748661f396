/// Iterates over the options of a command.
struct OptionReader {
    let arguments: Arguments
    /// The position of the next argument.
    private(set) var index: Int

    init(_ arguments: Arguments, from index: Int) { (self.arguments, self.index) = (arguments, index) }

    /// Returns the name of the next option, or nil at the end.
    mutating func next() -> Keyword? { (try? self.take()).flatMap(self.arguments.keyword) }

    /// Consumes the `count` values of an option, and returns the position of the first.
    mutating func take(_ count: Int = 1) throws(ReplyError) -> Int {
        guard self.index + count <= self.arguments.count else { throw .syntax }
        self.index += count
        return self.index - count
    }
}
