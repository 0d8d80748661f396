extension TextTable {
    /// Adds a row of what clients and nodes have said: it is one line in a pipe too, whatever that is, with a dash for what is not known.
    mutating func add(cells: String?...) { self.add(cells.map { TerminalText.escaped($0 ?? "-") }) }
}
