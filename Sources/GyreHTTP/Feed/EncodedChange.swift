import Dispatch
import GyreClient
import GyreReports
import GyreServer
import NIOCore
import Synchronization

/// The JSON fields of one change. They count in the memory budgets until the last reader has dropped them. Sendable.
final class EncodedChange: Sendable {
    /// A number of bytes that counts in the memory budgets until this object is deinitialized.
    private final class Charge: Sendable {
        private let budgets: [MemoryBudget]
        private let bytes = Atomic<Int>(0)

        init(_ budgets: [MemoryBudget]) { self.budgets = budgets }

        deinit { self.set(0) }

        func set(_ bytes: Int) {
            let change = bytes - self.bytes.exchange(bytes, ordering: .relaxed)
            for budget in self.budgets { budget.count(change) }
        }
    }

    private enum Fields: Sendable {
        case ready(EncodedJSON)
        case encoding(Task<EncodedJSON, Never>)
    }

    /// The name of the event.
    let word: String
    private let charge: Charge
    private let content: Fields

    /// Encodes `change` on `queue`, or immediately if there is none.
    init(_ change: KeyChange, on queue: DispatchQueue?, countingIn budgets: [MemoryBudget]) {
        let charge = Charge(budgets)
        self.word = FeedEvent.Kind.changed(change).word
        self.charge = charge
        guard let queue else {
            self.content = .ready(Self.encode(change, charge))
            return
        }
        charge.set(change.record.readableBytes)
        let task = Task<EncodedJSON, Never> {
            await withCheckedContinuation { continuation in
                queue.async { continuation.resume(returning: EncodedChange.encode(change, charge)) }
            }
        }
        self.content = .encoding(task)
    }

    /// The fields of the event other than `event` and `token`.
    func fields() async -> EncodedJSON {
        switch self.content {
        case .ready(let fields): return fields
        case .encoding(let task): return await task.value
        }
    }

    private static func encode(_ change: KeyChange, _ charge: Charge) -> EncodedJSON {
        var fields = EncodedJSON()
        fields.append(fields: FeedEvent.Kind.changed(change).fields)
        charge.set(fields.storedBytes)
        return fields
    }
}
