import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite("Transactions on the wire and on disk are frozen")
struct TransactionFormatTests {
    private static let id = TransactionID(coordinator: NodeID(rawValue: 1), number: 2)
    private static let parties = Parties(holders: [NodeID(rawValue: 3)], deciders: [NodeID(rawValue: 4)])
    private static let ballot = Ballot(round: 5, nonce: 6)
    private static let idBytes = "0000000000000001 0000000000000002"
    private static let partyBytes = "01 0000000000000003 01 0000000000000004"
    private static let ballotBytes = "00000005 0000000000000006"

    private static func hex(_ bytes: some Sequence<UInt8>) -> String {
        bytes.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
    }

    private static func record() throws -> NamedRecord {
        NamedRecord(
            name: try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k")),
            record: ByteBuffer(string: "r"))
    }

    /// One message of each kind.
    static func messages() throws -> [(message: PeerMessage, payload: String)] {
        let (one, seven) = (try Self.record(), "0000000000000007")
        let all: [(TransactionMessage, String)] = [
            (.lock(round: 1, keep: 2, names: [one.name], waits: true), "01 00000001 00000002 01 0162016b 01"),
            (
                .locked(round: 1, count: 2, grant: 7, dot: Dot(node: NodeID(rawValue: 8), counter: 9)),
                "02 00000001 00000002 \(seven) 0000000000000009 0000000000000008"
            ),
            (.refused, "03"), (.renew, "04"), (.release, "05"), (.check(grant: 7), "06 \(seven)"),
            (.prepare(grant: 7, Self.parties, [one]), "07 \(seven) \(Self.partyBytes) 01 0162016b 0172"), (.yes, "08"),
            (.recover(Self.parties, Self.ballot), "09 \(Self.partyBytes) \(Self.ballotBytes)"),
            (.promised(Self.ballot, accepted: nil), "0a \(Self.ballotBytes) 00"),
            (.accept(Self.parties, Proposal(.abort, Self.ballot)), "0b \(Self.partyBytes) 02 \(Self.ballotBytes)"),
            (.accepted(Self.ballot), "0c \(Self.ballotBytes)"), (.outcome(.commit), "0d 01"), (.done, "0e"),
            (.forget, "0f"),
            (.probe([1, 258]), "10 02 0001 0102"), (.probed(microseconds: 7), "11 \(seven)"),
        ]
        let marks = [TombstoneMark(token: Token(rawValue: 1), digest: 2)]
        return all.map { (.transaction(Self.id, $0), Self.idBytes + $1) }
            + [(.tombstones(.finish(round: 7, marks: marks)), "08 \(seven) 01 \(Self.idBytes)")]
    }

    @Test func messagesHaveTheirBytes() throws {
        #expect(FrameKind.transaction.rawValue == 0x3E)
        for (message, payload) in try Self.messages() {
            var (bytes, decoder) = (ByteBuffer(), FrameDecoder(handshakeDone: true))
            try FrameEncoder.encode(message, into: &bytes)
            #expect(Self.hex(bytes.readableBytesView.dropFirst(16)) == payload.filter { $0 != " " })
            decoder.append(bytes)
            #expect(try decoder.next() == .peer(message))
        }
    }

    @Test func votesHaveTheirBytes() throws {
        let read = VoteRequest.Read(position: 1, digest: 2, ballot: WriteBallot(number: 3, proposer: 4))
        let start = "12 0000000000000007 01 00000001 0000000000000002 0000000000000003 0000000000000004"
        let preparation = VoteRequest.Preparation(
            parties: Self.parties, records: [try Self.record()], need: .update, completesQuorum: true)
        let all: [(TransactionMessage, String)] = [
            (.vote(VoteRequest(grant: 7, reads: [read], preparation: nil)), "\(start) 00"),
            (
                .vote(VoteRequest(grant: 7, reads: [read], preparation: preparation)),
                "\(start) 01 \(Self.partyBytes) 01 0162016b 0172 01 01"
            ),
            (.validated, "13"),
            (.declined(hasOtherRecords: true), "14 01"),
        ]
        for (said, payload) in all {
            let message = PeerMessage.transaction(Self.id, said)
            var bytes = ByteBuffer()
            try FrameEncoder.encode(message, into: &bytes)
            #expect(Self.hex(bytes.readableBytesView.dropFirst(16)) == (Self.idBytes + payload).filter { $0 != " " })
            var decoder = FrameDecoder(handshakeDone: true)
            decoder.append(bytes)
            #expect(try decoder.next() == .peer(message))
        }
    }

    @Test func recordsHaveTheirBytesAndShowAnyDamage() throws {
        let one = try Self.record()
        let records: [(TransactionRecord, String)] = [
            (
                .entry(Self.parties, names: [one.name], records: [one]),
                "01 | 01 \(Self.partyBytes) 01 0162016b 01 0162016b 0172 530a965f40fa583e"
            ),
            (
                .decision(Self.parties, promised: Self.ballot, accepted: .first, outcome: .commit),
                "02 | 01 \(Self.partyBytes) \(Self.ballotBytes) 01 00000000 0000000000000000 01 7f018659a82b418a"
            ),
        ]
        for (record, golden) in records {
            var keyWriter = ByteWriter()
            var valueWriter = ByteWriter()
            record.kind.encodeKey(of: Self.id, into: &keyWriter)
            record.encodeValue(of: Self.id, into: &valueWriter)
            let (key, value) = (keyWriter.finish(), valueWriter.finish())
            #expect(
                Self.hex(key.readableBytesView) + "|" + Self.hex(value.readableBytesView)
                    == (Self.idBytes + golden).filter { $0 != " " })
            #expect(try TransactionRecord.read(key: key, value: value) == (Self.id, record))
            for place in 0..<value.readableBytes {
                var damaged = Array(value.readableBytesView)
                damaged[place] ^= 1
                #expect(throws: DecodeError.self) {
                    try TransactionRecord.read(key: key, value: ByteBuffer(bytes: damaged))
                }
            }
        }
    }
}
