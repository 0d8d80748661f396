import GyreBase
import GyreMessages

/// Keeps plain `SET`s without ballots in order while they are delegated to another owner (`Node+LongContexts.swift`).
///
/// Pipelined `SET`s of one key normally stay in order because they reach one disk in order. Once that disk refuses a
/// `SET` because the key's causal context is too long, they go through the key's `SetQueue`, which has only one write
/// in flight.
extension Node {
    /// Whether later `SET`s of the same pipeline may be in flight together with this write.
    private static func mayBePipelined(_ write: WriteRequest, _ target: ReplyTarget) -> Bool {
        // A write that is not delegable may be the batch of another queue, and queues must not wait for each other.
        if case .peer = target, !write.isDelegable { return false }
        return target.isClientOrPeer && write.isPlainSet
    }

    /// Queues a `SET` that the disk has refused because of a long context. Returns false for any other write.
    mutating func queueForDelegation(_ put: PutOperation) -> Bool {
        guard case .write(let write) = put.request, Self.mayBePipelined(write, put.target) else { return false }
        var unqueued: [Int] = []
        if self.ballots.sets.queues[put.name]?.isDelegating != true {
            self.puts.indices(into: &unqueued) { other in
                guard other.name == put.name, other.stored == nil, other.ballot == nil, !other.machine.isAnswered,
                    case .write(let later) = other.request
                else { return false }
                return Self.mayBePipelined(later, other.target)
            }
        }
        let sets = ([put.target] + put.followers).map {
            QueuedSet(write: write, target: $0, began: put.started, deadline: put.deadline, wasRefused: true)
        }
        let tags = unqueued.map { self.puts.tag($0) }
        self.ballots.sets.addRefused(sets, of: put.name, unqueued: tags)
        self.ballots.deferred.append(.setEnded(put.name, hasFailed: false))
        return true
    }

    /// Queues a new `SET` if earlier ones of its key are being delegated, and returns whether it has done so.
    mutating func joinDelegatedSets(_ write: WriteRequest, _ admission: Admission) -> Bool {
        guard !admission.isStrict, self.ballots.sets.queues[write.name]?.isDelegating == true,
            Self.mayBePipelined(write, admission.target)
        else { return false }
        self.queueSet(write, admission.target, deadline: admission.deadline)
        return true
    }

    /// Notes the outcome of a put that its key's `SetQueue` may be waiting for. `mayOvertake` means that the put may
    /// take effect ahead of the queue. The earlier `SET`s that the disk refused then fail, because retrying them could
    /// overwrite the put's newer value.
    mutating func endUnqueuedSet(_ index: Int, mayOvertake: Bool) {
        guard !self.ballots.sets.queues.isEmpty else { return }
        let name = self.puts[index].name
        guard self.ballots.sets.removeUnqueued(self.puts.tag(index), of: name) else { return }
        if mayOvertake {
            for set in self.ballots.sets.takeRefused(of: name) {
                self.counters.overloaded += 1
                self.answer(set.target, .failed(.overloaded))
            }
        }
        self.ballots.deferred.append(.setEnded(name, hasFailed: false))
    }
}
