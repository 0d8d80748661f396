extension TextTable {
    /// Adds a row of text that came from clients or nodes. Control characters are escaped even in a pipe, so that the
    /// row stays on one line. A nil cell is shown as a dash.
    mutating func add(cells: String?...) { self.add(cells.map { TerminalText.escaped($0 ?? "-") }) }
}
