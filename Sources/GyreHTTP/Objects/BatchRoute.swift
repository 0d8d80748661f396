import GyreBase
import GyreClient
import GyreMessages
import GyreReports
import GyreServer
import HTTPTypes
import NIOCore

/// `POST /buckets/B/batch`. Nothing runs unless all operations are valid and permitted.
struct BatchRoute: Sendable {
    let objects: ObjectRoutes
    let access: HTTPAccess
    let memory: MemoryBudget

    func answer(
        _ bucket: BucketName, _ query: Query, _ head: HTTPRequest, _ body: ByteBuffer, for requester: Requester,
        _ channel: any Channel
    ) async throws(Refusal) -> Answer {
        let (json, reservedBytes) = try JSONBody.large(body, in: self.memory)
        defer { self.memory.give(reservedBytes) }
        let operations = try Self.operations(in: json, of: bucket)
        for operation in operations {
            let permission: Permissions = operation.kind == .get ? .read : .write
            let use = HTTPUse(.bucket(permission, bucket.bytes), operation.kind.rawValue, key: operation.name.key)
            try self.access.authorize(use, isDelete: operation.kind == .delete, for: requester, channel)
        }
        let outcomes = try await self.run(operations, in: bucket, query, head)

        var document = ValuesDocument(at: self.objects.local.clusterTime)
        document.append(raw: "{\"results\":[")
        for (place, outcome) in outcomes.enumerated() {
            if place > 0 { document.append(raw: ",") }
            document.append(outcome, of: operations[place].name, describe: Refusal.document(of:))
        }
        document.append(raw: "]}\n")
        return Answer(confidential: document)
    }

    private static func operations(in json: JSONText, of bucket: BucketName) throws(Refusal) -> [BatchOperation] {
        guard case .list(let items)? = try JSONObject(json, in: "the body", known: ["operations"])["operations"] else {
            throw .badRequest(
                "the field 'operations' must be an array", try: #"{"operations":[{"op":"get","key":"a"}]}"#)
        }
        guard items.count <= KeyBatch.operationsMax else {
            throw Refusal(
                .contentTooLarge, "tooLarge",
                "a batch can have at most \(KeyBatch.operationsMax) operations, but this one has \(items.count); "
                    + "nothing was changed", try: "split it into several batches")
        }
        var operations: [BatchOperation] = []
        var places: [ObjectName: Int] = [:]
        for (place, item) in items.enumerated() {
            do { operations.append(try BatchOperation(item, in: bucket.bytes, place: "operations[\(place)]")) } catch {
                throw Refusal(error)
            }
            guard let earlier = places.updateValue(place, forKey: operations[place].name) else { continue }
            throw .badRequest(
                "operations[\(place)] has the same key as operations[\(earlier)]; nothing was changed",
                try: "send them in separate batches, because the operations of a batch run in no particular order")
        }
        return operations
    }

    private func run(
        _ operations: [BatchOperation], in bucket: BucketName, _ query: Query, _ head: HTTPRequest
    ) async throws(Refusal) -> [KeyBatch.Outcome] {
        // The parameters do not depend on the key, and are checked even if the batch is empty.
        let shared = try await self.objects.request(for: try HTTPRoutes.newName(in: bucket), query, head)
        let local = self.objects.local
        var batch = KeyBatch(in: try await self.objects.bucket(of: shared)) { local.makeRequestID() }
        batch.reads = shared.reads
        batch.primaryReads = shared.primaryReads
        batch.writes = shared.writes
        batch.primaryWrites = shared.primaryWrites
        return await batch.run(operations) { requests in
            let responses = await local.submit(all: requests, timeout: shared.timeout, valueBytesMax: KeyBatch.bytesMax)
            return zip(requests, responses).map { request, response in
                guard case .failed(let failure) = response else { return .success(response) }
                let isRead = if case .get = request { true } else { false }
                return .failure(GyreError(failure, isRead: isRead))
            }
        }
    }
}
