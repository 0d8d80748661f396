/// Does `work` for each of `items`, many at once, and hands each result to `done`.
func sideBySide<Item: Sendable, Result: Sendable>(
    _ items: [Item], atOnce: Int = 256, _ work: @escaping @Sendable (Item) async throws -> Result,
    done: (Result) throws -> Void
) async throws {
    try await withThrowingTaskGroup(of: Result.self) { group in
        for (number, item) in items.enumerated() {
            if number >= atOnce, let result = try await group.next() { try done(result) }
            group.addTask { try await work(item) }
        }
        for try await result in group { try done(result) }
    }
}
