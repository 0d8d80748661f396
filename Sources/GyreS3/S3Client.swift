import Glibc
import GyreBase
import GyreSystem
package import NIOCore
import NIOHTTP1

/// Reads and writes the objects of one bucket.
///
/// Every call blocks its thread until it has succeeded or its retries are used up. Calls may come from several threads
/// at once, but not from an event loop. A write or deletion that throws may still have taken effect.
package final class S3Client: Sendable {
    private let bucket: String
    private let settings: S3Settings
    private let address: Endpoint
    private let connections: ConnectionPool

    /// Does not contact the store.
    package init(bucket: String, settings: S3Settings) throws(S3Error) {
        try S3Location.check(bucket: bucket)
        let address = settings.address(ofBucket: bucket)
        try settings.proxy.requireDirectAccess(to: address)
        let connections = try ConnectionPool(
            address: address, caBundlePath: settings.caBundlePath, connectTimeout: settings.connectTimeout,
            stallTimeout: settings.stallTimeout)
        self.bucket = bucket
        self.settings = settings
        self.address = address
        self.connections = connections
    }

    /// Creates or replaces an object. The store checks its hashes, and makes it visible completely or not at all.
    /// - Returns: the object's ETag, without quotes.
    @discardableResult
    package func put(_ key: String, _ body: ByteBuffer) throws(S3Error) -> String? {
        let request = S3Request(operation: .put(S3Request.Payload(body)), key: key, kmsKey: self.settings.kmsKey)
        guard body.readableBytes <= S3Request.objectBytesMax else {
            throw self.error(.tooLarge("the object", bytesMax: S3Request.objectBytesMax), in: request)
        }
        return S3Object.entityTag(in: try self.perform(request).head.headers.first(name: "etag"))
    }

    /// Reads an object or a part of it. Like `pread`, it returns fewer bytes if the object ends before the range does.
    package func get(_ key: String, range: Range<UInt64>? = nil) throws(S3Error) -> ByteBuffer {
        let request = S3Request(operation: .get(range: range), key: key)
        if let range {
            guard !range.isEmpty else { return ByteBuffer() }
            guard range.upperBound - range.lowerBound <= UInt64(S3Request.objectBytesMax) else {
                throw self.error(.tooLarge("the range", bytesMax: S3Request.objectBytesMax), in: request)
            }
        }
        let reply = try self.perform(request)
        return reply.isSuccess ? reply.body : ByteBuffer()
    }

    /// Returns nil if the object does not exist.
    package func size(of key: String) throws(S3Error) -> UInt64? {
        // Use GET, because a reply to HEAD has no error code, so a missing bucket would look like a missing object.
        let request = S3Request(operation: .get(range: 0..<1), key: key)
        let reply: Reply
        do throws(S3Error) {
            reply = try self.perform(request)
        } catch {
            guard error.kind == .notFound else { throw error }
            return nil
        }
        guard reply.isSuccess else { return 0 }
        guard let size = reply.objectSize else {
            throw self.error(.notS3("the reply does not state the object's size"), in: request)
        }
        return size
    }

    /// Lists all keys that start with `prefix`. Keys that contain `delimiter` after it are returned as common prefixes.
    package func list(prefix: String, delimiter: String? = nil) throws(S3Error) -> S3Listing {
        var query = ["list-type": "2", "encoding-type": "url", "prefix": prefix]
        query["delimiter"] = delimiter
        let entriesMax = self.settings.listingEntriesMax
        let pagesMax = self.settings.listingPagesMax
        var listing = S3Listing()
        var pages = 0
        while true {
            let request = S3Request(operation: .list(query: query), key: prefix)
            let reply = try self.perform(request)
            let page: ListingPage
            do throws(RequestFailure) {
                page = try ListingPage(reply.document, prefix: prefix)
            } catch {
                throw self.error(error, in: request)
            }
            listing.objects += page.entries.objects
            listing.prefixes += page.entries.prefixes
            pages += 1
            guard listing.objects.count + listing.prefixes.count <= entriesMax, pages <= pagesMax else {
                let cause = "the listing has more than \(entriesMax) entries or \(pagesMax) pages"
                let failure = RequestFailure(kind: .other, cause: cause, advice: "use a prefix that holds only backups")
                throw self.error(failure, in: request)
            }
            guard let token = page.continuationToken else { return listing }
            guard token != query["continuation-token"] else {
                throw self.error(.notS3("the store returned the same page twice"), in: request)
            }
            query["continuation-token"] = token
        }
    }

    /// Deletes an object. Succeeds even if the object does not exist.
    package func delete(_ key: String) throws(S3Error) {
        do throws(S3Error) {
            _ = try self.perform(S3Request(operation: .delete, key: key))
        } catch {
            guard error.kind == .notFound else { throw error }
        }
    }

    /// Returns nil if the object has no retention, the bucket has no Object Lock, or the store does not implement it.
    package func retention(of key: String) throws(S3Error) -> S3Retention? {
        let request = S3Request(operation: .getRetention, key: key)
        let reply = try self.perform(request)
        do throws(RequestFailure) {
            return try S3Retention(reply)
        } catch {
            throw self.error(error, in: request)
        }
    }

    /// Sets the retention of an object. Call it only if `retention(of:)` has returned a retention for this bucket,
    /// because a store that ignores the query would replace the object with the request's body.
    package func setRetention(_ retention: S3Retention, of key: String) throws(S3Error) {
        let request = S3Request(operation: .putRetention(S3Request.Payload(retention.document)), key: key)
        guard S3Retention.isMode(retention.mode) else {
            let failure = RequestFailure(
                kind: .settings, cause: "the retention mode is invalid", advice: "use GOVERNANCE or COMPLIANCE")
            throw self.error(failure, in: request)
        }
        _ = try self.perform(request)
    }

    /// Returns a successful reply, status 416 for a range that starts beyond the end of the object, or an error reply
    /// that means that an object has no retention.
    private func perform(_ request: S3Request) throws(S3Error) -> Reply {
        try self.checkKey(of: request)
        var random = SystemRandomNumberGenerator()
        var attempts = 0
        while true {
            attempts += 1
            do throws(RequestFailure) {
                return try self.attempt(request)
            } catch {
                guard error.isTransient, attempts < self.settings.attempts else {
                    throw self.error(error, in: request, attempts: attempts)
                }
            }
            Self.sleep(self.settings.backoff.delay(after: attempts, using: &random))
        }
    }

    /// Sends the request, and sends it once more if its credentials have expired and the source has newer ones.
    private func attempt(_ request: S3Request) throws(RequestFailure) -> Reply {
        let credentials = try self.settings.credentials.current()
        do throws(RequestFailure) {
            return try self.send(request, credentials: credentials)
        } catch {
            guard error.needsNewCredentials else { throw error }
            let renewed = try self.settings.credentials.replace(credentials)
            guard renewed.secrets != credentials.secrets else { throw error }
            return try self.send(request, credentials: renewed)
        }
    }

    private func send(_ request: S3Request, credentials: Credentials) throws(RequestFailure) -> Reply {
        let head = Signature.signedHead(
            of: request, at: self.address, region: self.settings.region, credentials: credentials,
            time: WallTime.current)
        var reply = try self.connections.send(request.transfer, head: head)
        if reply.head.status.code == 416, request.range != nil { return reply }
        reply.parseDocument(answering: request)
        if reply.isError {
            let error = ErrorReply(reply, to: request, settings: self.settings, credentials: credentials)
            guard error.meansNoRetention else { throw error.failure }
            return reply
        }
        try reply.check(answers: request)
        return reply
    }

    /// Checks the request's key. An empty key would address the bucket itself, and could create or delete it.
    private func checkKey(of request: S3Request) throws(S3Error) {
        if case .list = request.operation { return }
        guard (1...S3Request.keyBytesMax).contains(request.key.utf8.count) else {
            let cause = "a key must be 1 to \(S3Request.keyBytesMax) bytes long"
            throw self.error(RequestFailure(kind: .settings, cause: cause, advice: "check the prefix"), in: request)
        }
    }

    private func error(_ failure: RequestFailure, in request: S3Request, attempts: Int = 1) -> S3Error {
        let subject = "cannot \(request.action) s3://\(self.bucket)/\(request.key) at \(self.settings.endpoint)"
        let count = attempts > 1 ? " after \(attempts) attempts" : ""
        return S3Error(kind: failure.kind, description: "\(subject)\(count): \(failure.cause); \(failure.advice)")
    }

    private static func sleep(_ amount: TimeAmount) {
        let nanoseconds = Int(amount.nanoseconds)
        var remaining = timespec(tv_sec: nanoseconds / 1_000_000_000, tv_nsec: nanoseconds % 1_000_000_000)
        while true {
            var requested = remaining
            guard nanosleep(&requested, &remaining) != 0, errno == EINTR else { return }
        }
    }
}
