import Foundation
import GyreAdmin
import GyreBase
import GyreMessages
import Testing

@Suite("Leases of backup destinations on a node")
struct BackupLeasesTests {
    private var leases = BackupLeases(holders: [:], at: .start)

    /// The seconds until the lease can be granted; nil if it was.
    private mutating func ask(
        _ event: BackupNotice.Event, run: UInt64, second: Int64, to destination: String = "s3://b"
    ) throws -> Int? {
        var notice = BackupNotice(event, destination: destination, run: run)
        notice.renewsLease = true
        return try self.leases.apply(notice, at: Instant.start.advanced(by: .seconds(second))).map { Int($0.seconds) }
    }

    @Test("one run holds a destination until it ends or stops renewing")
    mutating func exclusive() throws {
        let answers = [
            try self.ask(.reserve, run: 1, second: 0),
            try self.ask(.reserve, run: 2, second: 1),
            try self.ask(.reserve, run: 2, second: 1, to: "s3://other"),
            try self.ask(.running, run: 1, second: 10),
            try self.ask(.withdraw, run: 2, second: 11),
            try self.ask(.reserve, run: 2, second: 24),
            try self.ask(.reserve, run: 2, second: 25),
            try self.ask(.running, run: 1, second: 26),
            try self.ask(.failed, run: 2, second: 27),
            try self.ask(.reserve, run: 3, second: 27),
        ]
        #expect(answers == [nil, 14, nil, nil, nil, 1, nil, 14, nil, nil])
    }

    @Test("a restarted node honors the stored lease, and grants nothing for one term if its file was damaged")
    mutating func restart() throws {
        _ = try self.ask(.reserve, run: 1, second: 100)
        self.leases = BackupLeases(holders: self.leases.holders, at: .start)
        var answers = [try self.ask(.reserve, run: 2, second: 1), try self.ask(.running, run: 1, second: 2)]
        self.leases = BackupLeases(holders: nil, at: .start)
        answers += [try self.ask(.reserve, run: 2, second: 5), try self.ask(.reserve, run: 2, second: 15)]
        #expect(answers == [14, nil, 10, nil])
    }

    @Test("the number of leases is limited")
    mutating func limit() throws {
        for number in 0..<BackupLeases.countMax { _ = try self.ask(.reserve, run: 1, second: 0, to: "s3://\(number)") }
        var full = self
        #expect(throws: Failure.self) { try full.ask(.reserve, run: 1, second: 1) }
        let later = try self.ask(.reserve, run: 1, second: 15)
        #expect(later == nil)
    }

    @Test("a notice keeps its field names")
    func golden() throws {
        var notice = BackupNotice(.failed, destination: "d", run: .max)
        notice.maxAgeMilliseconds = 1
        notice.elapsedMilliseconds = 2
        notice.reason = "r"
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        let expected =
            #"{"destination":"d","elapsedMilliseconds":2,"event":"failed","maxAgeMilliseconds":1,"reason":"r","#
            + #""renewsLease":false,"run":18446744073709551615}"#
        #expect(String(decoding: try encoder.encode(notice), as: UTF8.self) == expected)
        var answer = BackupNotice.Answer()
        answer.busyMilliseconds = 3
        let encoded = String(decoding: try encoder.encode(answer), as: UTF8.self)
        #expect(encoded == #"{"busyMilliseconds":3,"isLimitRefused":false}"#)
        #expect([BackupNotice.topic, BackupsQuestion.topic, BackupExchange.topic] == [28, 29, 30])
    }
}
