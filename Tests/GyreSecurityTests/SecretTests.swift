import Foundation
import GyreMessages
import GyreSecurity
import NIOCore
import Synchronization
import Testing

@Suite("Secrets")
struct SecretTests {
    private static func bytes(_ hexadecimal: String) -> ByteBuffer {
        let digits = Array(hexadecimal.filter { !$0.isWhitespace })
        return ByteBuffer(
            bytes: stride(from: 0, to: digits.count, by: 2).map { UInt8(String(digits[$0...$0 + 1]), radix: 16) ?? 0 })
    }

    @Test("generated ones differ, and are words to a shell, a URL and a Redis client")
    func generated() throws {
        let secrets = (0..<100).map { _ in SecretText.make() }
        #expect(Set(secrets).count == 100)
        for secret in secrets {
            #expect(secret.wholeMatch(of: /gyre_[0-9a-f]{64}/) != nil && SecretText.isGenerated(secret.utf8))
            let stored = try StoredSecret(hashing: secret)
            #expect(!stored.isOfPassword && stored.matches(ByteBuffer(string: secret)))
        }
        let text = secrets[0]
        for other in [
            "", "gyre_", String(text.dropLast()), text + "0", text.uppercased(), " " + text.dropFirst(),
            text.dropLast() + "g",
        ] { #expect(!SecretText.isGenerated(other.utf8), "\(other)") }
    }

    @Test("a new password costs what OWASP asks for, and no more than nodes of every version allow")
    func cost() throws {
        let stored = try StoredSecret(hashing: "password")
        guard case .password(15, 8, 3, _, _) = stored else { return #expect(Bool(false), "\(stored)") }
        #expect(stored.isSound)
    }

    // RFC 7914 has 64 bytes of each; the first 32 are the same when no more are asked for.
    @Test(
        "passwords are kept as RFC 7914 says",
        arguments: [
            (
                "password", "NaCl", 10 as UInt8, 8 as UInt8, 16 as UInt8,
                "fdbabe1c9d3472007856e7190d01e9fe7c6ad7cbc8237830e77376634b373162"
            ),
            (
                "pleaseletmein", "SodiumChloride", 14, 8, 1,
                "7023bdcb3afd7348461c06cd81fd38ebfda8fbba904f8e3ea9b543f6545da1f2"
            ),
        ])
    func vectors(
        _ password: String, _ salt: String, _ logCost: UInt8, _ blockSize: UInt8, _ parallelism: UInt8, _ hash: String
    ) {
        let stored = StoredSecret.password(
            logCost: logCost, blockSize: blockSize, parallelism: parallelism, salt: ByteBuffer(string: salt),
            hash: Self.bytes(hash))
        #expect(stored.matches(ByteBuffer(string: password)))
        #expect(!stored.matches(ByteBuffer(string: password + "x")))
    }

    @Test("a password that somebody chose matches itself only, and never looks the same twice")
    func password() throws {
        let stored = try StoredSecret(hashing: "correct horse")
        #expect(stored.isOfPassword && stored.matches(ByteBuffer(string: "correct horse")))
        for wrong in ["", "correct", "correct horse ", String(repeating: "x", count: 1_025)] {
            #expect(!stored.matches(ByteBuffer(string: wrong)))
        }
        #expect(try StoredSecret(hashing: "correct horse") != stored)
        for length in [0, 1_025] {
            #expect(throws: SecretError.length(length)) {
                try StoredSecret(hashing: String(repeating: "x", count: length))
            }
        }
    }

    @Test("a record that asks for absurd costs matches nothing, at once")
    func absurdCosts() {
        let hash = Self.bytes(String(repeating: "00", count: 32))
        for (logCost, blockSize, parallelism) in [
            (255, 8, 1), (24, 255, 255), (17, 8, 1), (14, 64, 1), (14, 8, 255), (0, 8, 1), (14, 0, 1), (14, 8, 0),
            (20, 1, 1),
        ] as [(UInt8, UInt8, UInt8)] {
            let began = ThreadClock.seconds
            let stored = StoredSecret.password(
                logCost: logCost, blockSize: blockSize, parallelism: parallelism, salt: ByteBuffer(string: "salt"),
                hash: hash)
            #expect(!stored.matches(ByteBuffer(string: "x")))
            // Processor time does not depend on what else the machine runs.
            let elapsed = ThreadClock.seconds - began
            #expect(elapsed < 2, "\(logCost) \(blockSize) \(parallelism): \(elapsed)")
        }
        for hash in ["", "00"] {
            #expect(!StoredSecret.digest(Self.bytes(hash)).matches(ByteBuffer(string: "x")))
        }
    }
}

@Suite("The checker of passwords", .serialized)
struct PasswordCheckerTests {
    /// As cheap as scrypt can be, where the time does not matter.
    private static let quick = StoredSecret.password(
        logCost: 10, blockSize: 8, parallelism: 16, salt: ByteBuffer(string: "NaCl"),
        hash: ByteBuffer(bytes: [
            0xFD, 0xBA, 0xBE, 0x1C, 0x9D, 0x34, 0x72, 0x00, 0x78, 0x56, 0xE7, 0x19, 0x0D, 0x01, 0xE9, 0xFE, 0x7C, 0x6A,
            0xD7,
            0xCB, 0xC8, 0x23, 0x78, 0x30, 0xE7, 0x73, 0x76, 0x63, 0x4B, 0x37, 0x31, 0x62,
        ]))

    @Test("takes either of two secrets, of both kinds, and no other")
    func twoSecrets() async throws {
        let checker = PasswordChecker()
        let (first, second) = (SecretText.make(), SecretText.make())
        let secrets = [try StoredSecret(hashing: first), try StoredSecret(hashing: second)]
        for (presented, stored, verdict) in [
            (first, secrets, .right), (second, secrets, .right), (SecretText.make(), secrets, .wrong),
            ("", secrets, .wrong),
            ("password", secrets + [Self.quick], .right), (first, [Self.quick, secrets[0]], .right),
            ("passwort", [Self.quick, secrets[0]], .wrong), (first, [], .wrong), ("password", [], .wrong),
        ] as [(String, [StoredSecret], PasswordChecker.Verdict)] {
            #expect(await checker.check(ByteBuffer(string: presented), against: stored) == verdict, "\(presented)")
        }
        let chosen = try await checker.store("correct horse")
        #expect(await checker.check(ByteBuffer(string: "correct horse"), against: [chosen]) == .right)
    }

    @Test("answers 2,000 generated secrets before it returns, and so without hashing a password")
    func storm() throws {
        let checker = PasswordChecker()
        let secret = SecretText.make()
        // One of a password as well, which must not be looked at.
        let stored = [try StoredSecret(hashing: secret), Self.quick]
        let presented = [ByteBuffer(string: secret), ByteBuffer(string: SecretText.make())]
        let right = Atomic(0)
        let answered = Atomic(0)
        var late = 0
        for number in 0..<2_000 {
            checker.check(presented[number % 2], against: stored) { verdict in
                if verdict == .right { right.add(1, ordering: .relaxed) }
                answered.add(1, ordering: .relaxed)
            }
            // Passwords are hashed on another thread.
            if answered.load(ordering: .relaxed) <= number { late += 1 }
        }
        #expect(right.load(ordering: .relaxed) == 1_000)
        #expect(late == 0)
    }

    @Test("hashes a password once for all who present it, then remembers it until the user's secrets change")
    func remembered() async throws {
        // With a queue of none, a second one that had to be hashed would be refused.
        let checker = PasswordChecker(threadsMax: 1, queueMax: 0)
        let password = ByteBuffer(string: "password")
        let verdicts = await withTaskGroup(of: PasswordChecker.Verdict.self) { group in
            for _ in 0..<2_000 { group.addTask { await checker.check(password, against: [Self.quick]) } }
            return await group.reduce(into: Set()) { $0.insert($1) }
        }
        #expect(verdicts == [.right])
        #expect(Self.verdictAtOnce(checker, password, [Self.quick]) == .right)
        // With other secrets it is looked at anew.
        let other = try StoredSecret(hashing: "other")
        let patient = PasswordChecker()
        #expect(await patient.check(password, against: [Self.quick]) == .right)
        #expect(await patient.check(password, against: [other]) == .wrong)
        #expect(await patient.check(password, against: [other, Self.quick]) == .right)
    }

    @Test("refuses at once what would wait too long, and forgets the oldest of too many")
    func limits() async throws {
        let checker = PasswordChecker(threadsMax: 1, queueMax: 2, waitingMax: 5, rememberedMax: 2)
        /// What is refused of these while the only thread is kept busy, and what comes of the others afterwards.
        func check(_ passwords: [String]) async throws -> (refused: Int, wrong: Int) {
            let verdicts = Mutex<[PasswordChecker.Verdict]>([])
            let isHeld = Mutex(false)
            let gate = DispatchSemaphore(value: 0)
            checker.check(ByteBuffer(string: "first"), against: [Self.quick]) { _ in
                isHeld.withLock { $0 = true }
                gate.wait()
            }
            while !isHeld.withLock({ $0 }) { try await Task.sleep(for: .milliseconds(5)) }
            for password in passwords {
                checker.check(ByteBuffer(string: password), against: [Self.quick]) { verdict in
                    verdicts.withLock { $0.append(verdict) }
                }
            }
            let refused = verdicts.withLock { $0 }.count { $0 == .busy }
            gate.signal()
            while verdicts.withLock({ $0.count }) < passwords.count { try await Task.sleep(for: .milliseconds(5)) }
            return (refused, verdicts.withLock { $0 }.count { $0 == .wrong })
        }
        #expect(try await check((0..<10).map { "wrong \($0)" }) == (refused: 8, wrong: 2))
        #expect(try await check(Array(repeating: "same", count: 50)) == (refused: 45, wrong: 5))
        // Two are remembered, the last ones.
        let password = ByteBuffer(string: "password")
        let users = [1, 2, 3].map { Self.quick(salt: $0) }
        for user in users { #expect(await checker.check(password, against: [user, Self.quick]) == .right) }
        #expect(Self.verdictAtOnce(checker, password, [users[2], Self.quick]) == .right)
        #expect(Self.verdictAtOnce(checker, password, [users[0], Self.quick]) == nil)
        #expect(await checker.check(password, against: [users[0], Self.quick]) == .right)
    }

    /// Another user's, which no password fits.
    private static func quick(salt: UInt8) -> StoredSecret {
        .password(
            logCost: 10, blockSize: 8, parallelism: 1, salt: ByteBuffer(bytes: [salt]),
            hash: ByteBuffer(repeating: 0, count: 32))
    }

    /// What is answered within the call; nil when the password is hashed, which another thread does.
    private static func verdictAtOnce(
        _ checker: PasswordChecker, _ password: ByteBuffer, _ secrets: [StoredSecret]
    ) -> PasswordChecker.Verdict? {
        let caller = pthread_self()
        let found = Mutex<PasswordChecker.Verdict?>(nil)
        checker.check(password, against: secrets) { verdict in
            if pthread_self() == caller { found.withLock { $0 = verdict } }
        }
        return found.withLock { $0 }
    }
}
