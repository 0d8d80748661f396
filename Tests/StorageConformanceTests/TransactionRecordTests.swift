import GyreStorage
import NIOCore
import Testing

@Test(arguments: EngineKind.allCases)
func recordsOfTransactionsAreFoundAtTheNextStart(_ kind: EngineKind) throws {
    let store = try Store(kind)
    let (a, b, c) = (ByteBuffer(string: "a"), ByteBuffer(string: "b"), ByteBuffer(string: "c"))
    _ = try store.commit([.transactions(store.tag(), [(c, a), (b, a), (a, a)])])
    _ = try store.commit([.transactions(store.tag(), [(b, nil), (c, nil), (c, b)]), .transactions(store.tag(), [])])
    try store.reopen()
    #expect(store.recovered.transactions.map { [$0.key, $0.value] } == [[a, a], [c, b]])
    #expect(StorageKey.transaction(a) == ByteBuffer(bytes: [0x07, 0x61]))
}
