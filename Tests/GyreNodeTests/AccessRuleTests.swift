import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

private func grant(_ text: String) throws -> Grant { try #require(Grant(text: text), "\(text)") }

@Suite struct AccessTexts {
    @Test(arguments: ["ada", "a", "ada.lovelace@example.org", "Zoë", "用户", String(repeating: "x", count: 64)])
    func namesAreText(_ text: String) throws { #expect(try UserName(text).description == text) }

    @Test(
        arguments: [
            "", "a b", "a:b", "a\tb", "a\nb", "a\u{7F}b", "a\u{A0}b", "a\u{200B}b", "\u{202E}ada", "\u{FEFF}ada",
            "a\u{3000}b", String(repeating: "x", count: 65), "x" + String(repeating: "é", count: 32),
        ])
    func otherNamesAreRefused(_ text: String) { #expect(throws: UserNameError.self) { try UserName(text) } }

    @Test func namesThatOnlyLookAlikeAreDifferent() throws {
        #expect(try UserName("e\u{301}") != UserName("\u{E9}"))
        #expect(throws: UserNameError.character) { try UserName(ByteBuffer(bytes: [0x61, 0xFF])) }
    }

    @Test(
        arguments: [
            ("read:carts", "read:carts"), ("write,read:carts*", "read,write:carts*"), ("admin:*", "admin:*"),
            ("list:redis:1", "list:redis:1"), ("read,write,list,admin:a,b", "read,write,list,admin:a,b"),
            ("read:100%25", "read:100%25"), ("read:a%2Ab", "read:a%2Ab"), ("read:a%20b", "read:a%20b"),
            ("read:%FF*", "read:%FF*"), ("read:Zoë", "read:Zoë"),
        ])
    func grantsAreReadAndShown(text: String, shown: String) throws {
        #expect(try grant(text).description == shown)
        #expect(Grant(text: shown)?.description == shown)
    }

    @Test(
        arguments: [
            "", "read", ":carts", "read:", "read:**", "read:a*b", "read:a b", "read,read:a", "read,:a", "Read:a",
            "all:a",
            "read:%", "read:%2", "read:%zz", "read:%61", "read:%ff", "read:" + String(repeating: "x", count: 256),
        ])
    func otherTextsAreNoGrants(_ text: String) { #expect(Grant(text: text) == nil) }
}

@Suite struct AccessRules {
    /// The naive twin looks for each permission on its own, among the texts of the grants.
    private func allows(_ rights: UserRights, _ permission: Permissions, _ bucket: String) -> Bool {
        rights.grants.contains { grant in
            let scope = grant.scope.text
            return grant.permissions.contains(permission)
                && (scope.hasSuffix("*") ? bucket.hasPrefix(scope.dropLast()) : bucket == scope)
        }
    }

    @Test(arguments: UInt64(0)..<200)
    func areWhatEachGrantSays(seed: UInt64) throws {
        var draw = RandomUsers(seed: seed)
        let (mine, theirs) = (try draw.rights(), try draw.rights())
        let common = mine.common(with: theirs)
        var less = mine
        let taken = try draw.grant()
        let isTaken = (try? less.apply(.revoke(taken))) != nil
        for bucket in RandomUsers.buckets + ["", "x"] {
            let bytes = ByteBuffer(string: bucket)
            for permission in [Permissions.read, .write, .list, .admin] {
                let expected = self.allows(mine, permission, bucket)
                #expect(mine.allows(permission, on: bytes) == expected)
                #expect(common.allows(permission, on: bytes) == (expected && self.allows(theirs, permission, bucket)))
                guard isTaken else { continue }
                let isGone = taken.permissions.contains(permission) && taken.scope.covers(bytes)
                #expect(less.allows(permission, on: bytes) == (expected && !isGone), "\(taken) of \(mine.grants)")
            }
            #expect(
                mine.allows([.read, .write], on: bytes)
                    == (self.allows(mine, .read, bucket) && self.allows(mine, .write, bucket)))
        }
        #expect(Set(common.secrets) == Set(mine.secrets).intersection(theirs.secrets))
        #expect(mine.common(with: mine).grants.allSatisfy { grant in mine.grants.contains { $0.scope == grant.scope } })
    }

    @Test func decideByModeUserAndNeed() throws {
        let ada = try UserName("ada")
        let bob = try UserName("bob")
        let carts = ByteBuffer(string: "carts")
        let node = NodeID(rawValue: 1)
        func table(_ mode: AccessMode) throws -> AccessTable {
            var rights = UserRights(isEnabled: true)
            _ = try rights.apply(.grant(try grant("read:carts*")))
            _ = try rights.apply(.grant(try grant("write:carts")))
            var admin = UserRights(isEnabled: true)
            _ = try admin.apply(.grant(try grant("admin:*")))
            var table = AccessTable()
            table.merge(sorted: [
                .mode(AccessModeRecord(counter: 1, mode: mode, node: node)),
                .user(.new(ada, rights, as: Dot(node: node, counter: 1))),
                .user(.new(bob, admin, as: Dot(node: node, counter: 2))),
                .user(.new(try UserName("eve"), UserRights(isEnabled: false), as: Dot(node: node, counter: 3))),
            ])
            return table
        }
        let cases: [(UserName?, AccessNeed, Bool)] = [
            (nil, .nothing, true), (nil, .login, false), (nil, .bucket(.read, carts), false), (ada, .login, true),
            (ada, .bucket([.read, .write], carts), true), (ada, .bucket(.list, carts), false),
            (ada, .bucket(.write, ByteBuffer(string: "carts2")), false),
            (ada, .bucket(.read, ByteBuffer(string: "cart")), false), (ada, .everywhere(.read), false),
            (ada, .own(ada), true), (ada, .own(bob), false), (bob, .own(ada), true), (bob, .everywhere(.admin), true),
            (bob, .everywhere([.admin, .list]), false), (bob, .bucket(.read, carts), false),
            (try UserName("eve"), .login, false), (try UserName("nobody"), .login, false),
            (try UserName("nobody"), .nothing, true),
        ]
        for (user, need, isAllowed) in cases {
            let strict = try table(.on).decision(for: user, need)
            // While logins are optional, only a user that exists is held to its rights.
            let isLoggedIn = user != nil && user?.description != "nobody"
            #expect(try table(.off).decision(for: user, need) == (isLoggedIn ? strict : .allowed))
            #expect((strict == .allowed) == isAllowed, "\(String(describing: user)) \(need)")
            guard case .denied(let reason) = strict else { continue }
            #expect(try table(.audit).decision(for: user, need) == .allowedButWouldBeDenied(reason))
        }
        let decision = try table(.on).decision(for: ada, .bucket([.list, .admin], ByteBuffer(string: "a b")))
        #expect(decision == .denied("user ada needs list,admin permission on bucket a%20b"))
    }

    @Test func aWiderGrantIsNotSilentlyKept() throws {
        var rights = UserRights(isEnabled: true)
        _ = try rights.apply(.grant(try grant("read,write:*")))
        _ = try rights.apply(.grant(try grant("read:carts")))
        let before = rights
        let exception = try grant("write:carts")
        let error = #expect(throws: UserChangeError.self) { _ = try rights.apply(.revoke(exception)) }
        #expect(error?.reason.contains("revoke write:*") ?? false)
        rights = before
        #expect(try rights.apply(.revoke(try grant("read:*"))))
        #expect(rights.grants.map(\.description) == ["write:*"])
    }

    @Test func secretsAreTwoAtMostAndTheOldestGoesFirst() throws {
        let secrets = (1...3).map { StoredSecret.digest(ByteBuffer(repeating: UInt8($0), count: 32)) }
        var rights = UserRights(isEnabled: true)
        #expect(try !rights.apply(.addSecret(secrets[0])) && !rights.apply(.addSecret(secrets[1])))
        #expect(try !rights.apply(.addSecret(secrets[1])) && rights.secrets == [secrets[0], secrets[1]])
        #expect(try rights.apply(.addSecret(secrets[2])) && rights.secrets == [secrets[1], secrets[2]])
        #expect(try rights.apply(.removeOldSecret) && rights.secrets == [secrets[2]])
        #expect(try rights.apply(.replaceSecrets(secrets[0])) && rights.secrets == [secrets[0]])
        #expect(try rights.apply(.removeSecrets) && rights.secrets.isEmpty)
        let salt = ByteBuffer(repeating: 0, count: 16)
        let hash = ByteBuffer(repeating: 0, count: 32)
        for bad in [
            StoredSecret.digest(salt), .password(logCost: 14, blockSize: 8, parallelism: 1, salt: hash, hash: hash),
            .password(logCost: 20, blockSize: 8, parallelism: 1, salt: salt, hash: hash),
            .password(logCost: 255, blockSize: 255, parallelism: 1, salt: salt, hash: hash),
        ] { #expect(throws: UserChangeError.self) { _ = try rights.apply(.addSecret(bad)) } }
    }

    @Test func oneGrantMoreThanTheLimitIsRefused() throws {
        var rights = UserRights(isEnabled: true)
        for number in 0..<UserRights.grantsMax { _ = try rights.apply(.grant(try grant("read:b\(number)"))) }
        #expect(throws: UserChangeError.self) { _ = try rights.apply(.grant(try grant("read:one-more"))) }
    }
}
