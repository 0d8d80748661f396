import GyreAdmin
import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore
import Testing

extension Golden {
    /// What is said about users, with everything that there is to say once.
    static func access() throws -> [(name: String, frame: Frame)] {
        let ada = try UserName("ada")
        let digest = StoredSecret.digest(ByteBuffer(repeating: 0xD1, count: 32))
        let password = StoredSecret.password(
            logCost: 14, blockSize: 8, parallelism: 1, salt: ByteBuffer(repeating: 0x5A, count: 16),
            hash: ByteBuffer(repeating: 0xD2, count: 32))
        let grant = try #require(Grant(text: "read,write:carts*"))
        let changes: [UserChange] = [
            .enable, .disable, .addSecret(digest), .replaceSecrets(password), .removeOldSecret, .removeSecrets,
            .grant(grant), .revoke(try #require(Grant(text: "admin:*"))), .remove,
        ]
        var rights = UserRights(isEnabled: true)
        for change in [.addSecret(digest), .grant(grant)] as [UserChange] { _ = try rights.apply(change) }
        let start = UserRecord.new(ada, rights, as: Dot(node: Self.node, counter: 300))
        let other = Dot(node: NodeID(rawValue: 1), counter: 2)
        let one = try #require(start.changed(to: rights, as: Dot(node: Self.node, counter: 301), takesAway: true))
        let two = try #require(start.changed(to: UserRights(isEnabled: false), as: other, takesAway: true))
        let records: [AccessRecord] = [
            .mode(AccessModeRecord(counter: 2, mode: .on, node: Self.node)), .user(one.merged(with: two)),
        ]
        func request(_ request: AdminRequest) -> Frame { .request(tag: 1, timeoutMilliseconds: 1_000, .admin(request)) }
        return [
            ("access-mode", request(.access(.mode))), ("access-set-mode", request(.access(.setMode(.audit)))),
            ("access-users", request(.access(.users))), ("access-user", request(.access(.user(ada)))),
            ("access-change", request(.access(.change(ada, changes, mustBeNew: true)))),
            ("login", request(.login(ada, secret: ByteBuffer(string: "secret")))),
            ("access", .response(tag: 1, .access(AccessReport(mode: .on, users: [UserReport(ada, rights)])))),
            ("access-digest", .peer(.access(.digest(2)))),
            ("access-records", .peer(.access(.records(records, wantsRest: true)))),
        ]
    }
}

/// Every kind of request has golden bytes, so this list has every kind of request.
@Test func everyKindOfRequestNeedsWhatItShould() throws {
    let needs = [
        "put": "write b", "put-blind": "write b", "get": "read b", "delete": "write b", "status": "status",
        "locate": "read b", "get-strict": "read b", "request-explain": "read b", "request-repair": "admin *",
        "request-repair-part": "admin *", "request-repair-counts": "admin *", "request-repair-cancel": "admin *",
        "bucket-list": "list *", "bucket-show": "login", "bucket-set": "admin carts",
        "bucket-unset": "admin carts", "request-list": "list carts", "request-list-buckets": "list *",
        "request-moment": "login", "clear": "write,list carts", "access-mode": "admin *",
        "access-set-mode": "admin *", "access-users": "admin *", "access-user": "be ada", "access-change": "admin *",
        "login": "nothing", "request-exact-moment": "login", "survey": "write,list carts",
    ]
    var missing = Set(needs.keys)
    for (name, frame) in try Golden.frames() {
        guard case .request(_, _, let request) = frame else { continue }
        missing.remove(name)
        #expect(needs[name] == text(need(of: request)), "\(name)")
    }
    #expect(missing.isEmpty)
    // Their bytes are in RingFrameTests.
    let node = NodeID(rawValue: 1)
    #expect(RingRequest.report.use.need == .login)
    for request in [
        RingRequest.join(node), .leave(node, isForced: false), .remove(node, isForced: true),
        .takePlace(node, of: node),
    ] { #expect(request.use.need == .everywhere(.admin)) }
}

private func need(of request: ClientRequest) -> AccessNeed {
    guard case .admin(let admin) = request, let question = admin.equivalentQuestion else { return request.accessNeed }
    return question.use.need
}

private func text(_ need: AccessNeed) -> String {
    switch need {
    case .nothing: "nothing"
    case .login: "login"
    case .status: "status"
    case .bucket(let permissions, let bucket): "\(permissions.text) \(String(buffer: bucket))"
    case .everywhere(let permissions): "\(permissions.text) *"
    case .own(let name): "be \(name)"
    }
}

@Suite struct AccessFrames {
    @Test func aUserMayChangeItsOwnSecretAndNothingElse() throws {
        let ada = try UserName("ada")
        let secret = StoredSecret.digest(ByteBuffer(repeating: 1, count: 32))
        func need(_ changes: UserChange..., isNew: Bool = false) -> AccessNeed {
            AccessRequest.change(ada, changes, mustBeNew: isNew).use.need
        }
        #expect(need(.addSecret(secret)) == .own(ada) && need(.replaceSecrets(secret), .removeOldSecret) == .own(ada))
        #expect(need(.addSecret(secret), isNew: true) == .everywhere(.admin))
        for change in [.enable, .disable, .removeSecrets, .remove, .grant(Grant(.all, on: .all))] as [UserChange] {
            #expect(need(.addSecret(secret), change) == .everywhere(.admin), "\(change)")
        }
    }

    @Test func rulesHaveGoldenBytes() throws {
        let ada = try UserName("ada")
        let rules = UserRules(keys: [.init(ByteBuffer(string: "a*"), .read)], channels: [], commands: ["-del"])
        func payload(_ frame: Frame) throws -> String {
            var bytes = ByteBuffer()
            try FrameEncoder.encode(frame, into: &bytes)
            return bytes.readableBytesView.dropFirst(16 + 8).map { hexadecimal(UInt64($0)).suffix(2) }.joined()
        }
        let change = AccessRequest.change(ada, [.setRules(rules, was: UserRules())], mustBeNew: false)
        #expect(
            try payload(.request(tag: 1, timeoutMilliseconds: 1, .admin(.access(change))))
                == "00000001" + "0d05" + "03616461" + "0001" + "0a" + "020102612a0101042d64656c" + "000000")
        let removal = UserChange.removeSecret(.digest(ByteBuffer(repeating: 0xD1, count: 32)))
        #expect(
            try payload(
                .request(tag: 1, timeoutMilliseconds: 1, .admin(.access(.change(ada, [removal], mustBeNew: false)))))
                == "000000010d050361646100010b0120" + String(repeating: "d1", count: 32))
        let user = UserReport(name: ada, isEnabled: true, secretCount: 0, grants: [], rules: rules)
        let report = ClientResponse.access(AccessReport(mode: .on, users: [user]))
        #expect(
            try payload(.response(tag: 1, report))
                == "0c030103616461030000020102612a0101042d64656c")
        let plain = UserReport(name: ada, isEnabled: true, secretCount: 0, grants: [], rules: UserRules())
        #expect(
            try payload(.response(tag: 1, .access(AccessReport(mode: .on, users: [plain])))) == "0c030103616461010000")
    }

    @Test func aSecretThatIsTooLongIsNotSent() throws {
        var frame = ByteBuffer()
        let secret = ByteBuffer(repeating: 1, count: WireLimits.secretBytesMax + 1)
        #expect(throws: WireError.self) {
            try FrameEncoder.encode(
                .request(tag: 1, timeoutMilliseconds: 1, .admin(.login(try UserName("ada"), secret: secret))),
                into: &frame)
        }
    }
}
