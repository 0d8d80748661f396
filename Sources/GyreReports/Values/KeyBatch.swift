package import GyreBase
package import GyreCausality
package import GyreClient
package import GyreMessages
import NIOCore

/// Runs the operations of a batch concurrently, each like a single request. The keys must be distinct.
package struct KeyBatch: Sendable {
    package static let operationsMax = 1_000
    /// The limit on the size of a batch, and on the size of the values that its gets return.
    package static let bytesMax = 32 << 20

    /// How one operation has ended.
    package enum Outcome: Sendable {
        /// A get. There are no versions if the key does not exist.
        case read(Siblings)
        case written(context: VersionVector)
        /// A delete without a context has found no value.
        case absent
        case failed(GyreError)
    }

    /// Sends requests concurrently, and returns their results in the same order.
    package typealias Sender = ([ClientRequest]) async -> [Result<ClientResponse, GyreError>]

    package var reads = QuorumSize.standard
    package var primaryReads = QuorumSize.standard
    package var writes = QuorumSize.standard
    package var primaryWrites = QuorumSize.standard
    /// Whether a put without a context replaces the values that a read finds. Otherwise it adds a sibling.
    package var putsReplace = false
    private let bucket: Bucket
    private let nextID: @Sendable () -> RequestID

    package init(in bucket: Bucket, nextID: @escaping @Sendable () -> RequestID) {
        self.bucket = bucket
        self.nextID = nextID
    }

    /// Returns the outcomes in the order of `operations`.
    package func run(_ operations: [BatchOperation], through send: Sender) async -> [Outcome] {
        var outcomes = [Outcome](repeating: .absent, count: operations.count)
        var steps = operations.enumerated().map { Step(place: $0, request: self.firstRequest(of: $1)) }
        while !steps.isEmpty {
            let results = await send(steps.map(\.request))
            steps = zip(steps, results).compactMap { step, result in
                do throws(GyreError) {
                    return try self.next(after: step, result.get(), of: operations[step.place], &outcomes[step.place])
                } catch {
                    outcomes[step.place] = .failed(error)
                    return nil
                }
            }
        }
        return outcomes
    }

    private struct Step {
        let place: Int
        let request: ClientRequest
        /// Whether this is the delete of a counter or collection. A change since the read has copied the old contents
        /// into a version that the context does not cover, so a second delete follows.
        var deletesMerged = false
    }

    private func firstRequest(of operation: BatchOperation) -> ClientRequest {
        if let context = operation.context { return self.write(operation, over: .given(context)) }
        if operation.kind == .put, self.bucket.conflicts == .lww || !self.putsReplace {
            return self.write(operation, over: self.bucket.conflicts == .lww ? .overwrite : .blind)
        }
        return .get(
            GetRequest(
                name: operation.name, reads: self.reads, primaryReads: self.primaryReads,
                headOnly: operation.kind != .get))
    }

    /// Records what a response means, and returns the operation's next step if it has one.
    private func next(
        after step: Step, _ response: ClientResponse, of operation: BatchOperation, _ outcome: inout Outcome
    ) throws(GyreError) -> Step? {
        if case .stored(let context, _, _) = response {
            outcome = .written(context: context)
            return step.deletesMerged ? Step(place: step.place, request: self.write(operation, over: .overwrite)) : nil
        }
        let (context, versions) = try GyreClient.found(response)
        switch operation.kind {
        case .get:
            outcome = .read(Siblings(context: context, sorted: versions))
            return nil
        case .put: return Step(place: step.place, request: self.write(operation, over: .given(context)))
        case .delete:
            guard !versions.isEmpty else { return nil }
            let isStrict = self.bucket.isStrict
            return Step(
                place: step.place, request: self.write(operation, over: isStrict ? .overwrite : .given(context)),
                deletesMerged: !isStrict && versions.contains { !$0.isPlain })
        }
    }

    private func write(_ operation: BatchOperation, over seen: Seen) -> ClientRequest {
        guard operation.kind == .put else {
            return .delete(
                DeleteRequest(
                    id: self.nextID(), name: operation.name, seen: seen, writes: self.writes,
                    primaryWrites: self.primaryWrites))
        }
        return .put(
            PutRequest(
                id: self.nextID(), name: operation.name, seen: seen, value: operation.value,
                metadata: operation.metadata, timeToLiveMilliseconds: operation.timeToLiveMilliseconds,
                writes: self.writes, primaryWrites: self.primaryWrites))
    }
}

extension ValuesDocument {
    /// Appends the result of a batch operation as an object. `describe` gives the error document of a failure.
    package mutating func append(
        _ outcome: KeyBatch.Outcome, of name: ObjectName, describe: (GyreError) -> JSONText
    ) {
        self.append(raw: "{")
        self.append(key: name.key)
        switch outcome {
        case .read(let found):
            let exists = !found.versions.isEmpty && !found.isEmptyCollection(at: self.now)
            self.append(raw: exists ? ",\"status\":200," : ",\"status\":404,")
            self.append(exists ? found : Siblings(context: found.context, sorted: []), of: name)
        case .written(let context):
            self.append(raw: ",\"status\":204,")
            self.append(context: context, of: name)
        case .absent: self.append(raw: ",\"status\":404")
        case .failed(let error):
            self.append(raw: ",\"status\":\(error.httpStatus),")
            if case .object(let fields) = describe(error) { self.append(fields: fields) }
        }
        self.append(raw: "}")
    }
}
