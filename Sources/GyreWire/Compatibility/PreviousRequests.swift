package import GyreAdmin
import GyreBase
package import GyreMessages
import NIOCore

/// The previous release sends the requests that are now questions in binary form, by type:
///
/// - 4 status
/// - 5 locate: name
/// - 6 bucket list
/// - 7 bucket show: counted bucket
/// - 8 bucket set: counted bucket, list (≤ 32) of bucket changes
/// - 13 access: access request
/// - 0x10 explain: name
/// - 0x11 repair: repair
/// - 0x12 repair counts: u64 ID
/// - 0x13 repair cancel: u64 ID
///
/// Other requests to `Node` are inquiries with the topics 16 and 23 to 27, whose bodies are not JSON.
extension AdminRequest {
    /// The question that replaces a request of the previous release. It says which permission the request needs.
    package var equivalentQuestion: (any Question)? {
        switch self {
        case .status: StatusQuestion()
        case .locate(let name): LocateQuestion(name)
        case .explain(let name): ExplainQuestion(name)
        case .repair(let request): RepairQuestion.start(request)
        case .repairCounts(let id): RepairQuestion.progress(id: id)
        case .repairCancel(let id): RepairQuestion.cancel(id: id)
        case .bucketList: BucketQuestion.list
        case .bucketShow(let name): BucketQuestion.show(name)
        case .bucketSet(let name, let changes): BucketQuestion.set(name, changes)
        case .ring(let request): request
        case .access(let request): request
        case .changeRegions(let change): change
        case .regionBarrier: RegionBarrier()
        case .strictRedis(let isOn): StrictRedisChange(isOn: isOn)
        case .moment, .clear, .login, .transact, .operate, .inquire, .cut, .relay, .keyCounts, .changes, .takeoverView:
            nil
        }
    }

    /// This request in a form that the previous release understands.
    var forPreviousRelease: AdminRequest {
        switch self {
        case .relay(let node, let request): return .relay(node, request.forPreviousRelease)
        case .keyCounts(let bucket): return .inquire(Inquiry(topic: 16, body: bucket))
        case .changes(let request): return .inquire(Inquiry(topic: 25, body: request.fieldBytes))
        case .inquire(let inquiry):
            let types: [any NodeQuestion.Type] = [
                StatusQuestion.self, LocateQuestion.self, ExplainQuestion.self, RepairQuestion.self,
                BucketQuestion.self, RingRequest.self, AccessRequest.self, RegionChange.self, RegionBarrier.self,
                StrictRedisChange.self,
            ]
            guard let type = types.first(where: { $0.topic == inquiry.topic }), let question = try? type.init(inquiry)
            else { return self }
            return question.nodeRequest
        default: return self
        }
    }

    /// Creates the request for a received inquiry.
    init(received inquiry: Inquiry) throws(DecodeError) {
        switch inquiry.topic {
        case 16 where inquiry.body.readableBytes <= ObjectName.bucketBytesMax: self = .keyCounts(inquiry.body)
        case 23: self = .changeRegions(try RegionChange(fieldBytes: inquiry.body))
        case 24: self = .regionBarrier
        case 25: self = .changes(try FeedRequest(fieldBytes: inquiry.body))
        case 26, 27: self = .strictRedis(isOn: inquiry.topic == 26)
        default: self = .inquire(inquiry)
        }
    }

    /// Appends a request that only the previous release sends.
    func encodePreviousKind(into buffer: inout ByteWriter) throws(DecodeError) {
        func write(_ bytes: UInt8...) { for byte in bytes { buffer.writeInteger(byte) } }
        switch self {
        case .status: write(4)
        case .locate(let name):
            write(5)
            name.encode(into: &buffer)
        case .bucketList: write(6)
        case .bucketShow(let name):
            write(7)
            name.encode(into: &buffer)
        case .bucketSet(let name, let changes):
            write(8)
            name.encode(into: &buffer)
            try BucketChange.encode(changes, into: &buffer)
        case .access(let request):
            write(13)
            try request.encode(into: &buffer)
        case .explain(let name):
            write(0x10)
            name.encode(into: &buffer)
        case .repair(let request):
            write(0x11)
            try request.encode(into: &buffer)
        case .repairCounts(let id):
            write(0x12)
            buffer.writeInteger(id)
        case .repairCancel(let id):
            write(0x13)
            buffer.writeInteger(id)
        case .changeRegions(let change):
            write(0x22, 23)
            buffer.writeCounted(change.fieldBytes)
        case .regionBarrier: write(0x22, 24, 0)
        case .strictRedis(let isOn): write(0x22, isOn ? 26 : 27, 0)
        default: throw .invalid(field: "client request")
        }
    }

    init(previousKind kind: UInt8, decoding buffer: inout ByteReader) throws(DecodeError) {
        switch kind {
        case 4: self = .status
        case 5: self = .locate(try ObjectName(decoding: &buffer))
        case 6: self = .bucketList
        case 7: self = .bucketShow(try BucketName(decoding: &buffer))
        case 8: self = try .bucketSet(BucketName(decoding: &buffer), BucketChange.list(decoding: &buffer))
        case 13: self = .access(try AccessRequest(decoding: &buffer))
        case 0x10: self = .explain(try ObjectName(decoding: &buffer))
        case 0x11: self = .repair(try RepairRequest(decoding: &buffer))
        case 0x12: self = .repairCounts(id: try buffer.readFixed())
        case 0x13: self = .repairCancel(id: try buffer.readFixed())
        default: throw .invalid(field: "client request")
        }
    }
}
