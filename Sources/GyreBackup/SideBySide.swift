/// Runs `work` concurrently for the `items`, at most `atOnce` at a time, and passes each result to `done`.
func sideBySide<Item: Sendable, Result: Sendable>(
    _ items: [Item], atOnce: Int = 256, _ work: @escaping @Sendable (Item) async throws -> Result,
    done: (Result) throws -> Void
) async throws {
    var iterator = items.makeIterator()
    func next() -> Item? { iterator.next() }
    try await sideBySide(next: next, atOnce: atOnce, work, done: done)
}

/// Like the overload for arrays, but takes the items from `next` until it returns nil.
func sideBySide<Item: Sendable, Result: Sendable>(
    next: () throws -> Item?, atOnce: Int, _ work: @escaping @Sendable (Item) async throws -> Result,
    done: (Result) throws -> Void
) async throws {
    try await withThrowingTaskGroup(of: Result.self) { group in
        var started = 0
        while let item = try next() {
            if started >= atOnce, let result = try await group.next() { try done(result) }
            group.addTask { try await work(item) }
            started += 1
        }
        for try await result in group { try done(result) }
    }
}
