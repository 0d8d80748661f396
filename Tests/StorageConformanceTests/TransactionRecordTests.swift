import GyreBase
import GyreStorage
import NIOCore
import Testing

@Test(arguments: EngineKind.allCases)
func recordsOfTransactionsAreFoundAtTheNextStart(_ kind: EngineKind) throws {
    let store = try Store(kind)
    let (a, b, c) = (ByteBuffer(string: "a"), ByteBuffer(string: "b"), ByteBuffer(string: "c"))
    _ = try store.commit([.transactions(store.tag(), TransactionChanges([(c, a), (b, a), (a, a)]))])
    _ = try store.commit([
        .transactions(store.tag(), TransactionChanges([(b, nil), (c, nil), (c, b)])),
        .transactions(store.tag(), TransactionChanges()),
    ])
    try store.reopen()
    #expect(store.recovered.transactions.map { [$0.key, $0.value] } == [[a, a], [c, b]])
    #expect(StorageKey.transaction(a) == ByteBuffer(bytes: [0x07, 0x61]))
}

extension TransactionChanges {
    init(_ records: [(key: ByteBuffer, value: ByteBuffer?)]) {
        self.init()
        for (key, value) in records {
            if let value {
                self.put(key: { $0.writeImmutableBuffer(key) }, value: { $0.writeImmutableBuffer(value) })
            } else {
                self.remove { $0.writeImmutableBuffer(key) }
            }
        }
    }
}
