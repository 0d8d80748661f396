import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite("Older clients receive only records that they can read")
struct RecordDowngradeTests {
    private let node = NodeID(rawValue: 0xA)
    private let plain: NamedRecord
    private let withBallot: NamedRecord

    init() throws {
        let name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k"))
        let dot = Dot(node: self.node, counter: 1)
        var siblings = Siblings()
        siblings.put(
            Version(dot: dot, time: .zero, expiry: nil, metadata: .none, value: ByteBuffer(string: "v")), seen: .blind)
        self.plain = NamedRecord(name: name, record: siblings.encoded)
        siblings.propose(WriteBallot(number: 5, proposer: 6), of: try #require(ClusterID(rawValue: 0xE1)), adding: dot)
        self.withBallot = NamedRecord(name: name, record: siblings.encoded)
    }

    private func explained(_ heads: ByteBuffer) -> ClientResponse {
        var inspection = Inspection()
        inspection.heads = heads
        inspection.digest = 7
        let entries = [inspection, Inspection(), nil].map {
            ExplainReport.Entry(node: self.node, place: 0, inspection: $0)
        }
        return .explained(
            ExplainReport(token: Token(rawValue: 1), partition: 2, leaf: 3, entries: entries, readers: []))
    }

    @Test(arguments: [FormatVersion.unversioned, .regions, .clusterIdentity, .ballots])
    func inBackupsAndExplanations(format: FormatVersion) {
        let absent = NamedRecord(name: self.plain.name, record: ByteBuffer())
        let stored = [self.withBallot, self.plain, absent]
        let shown = format < .ballots ? [self.plain, self.plain, absent] : stored
        #expect(ClientResponse.compared(.records(stored)).downgraded(to: format) == .compared(.records(shown)))
        #expect(
            ClientResponse.compared(.objects(stored, isComplete: false)).downgraded(to: format)
                == .compared(.objects(shown, isComplete: false)))
        #expect(self.explained(stored[0].record).downgraded(to: format) == self.explained(shown[0].record))
    }

    /// A strict record whose only version is a journal with one entry.
    private func journal(metadata: VersionMetadata, entry: ByteBuffer) throws -> NamedRecord {
        let dot = Dot(node: self.node, counter: 1)
        let put = Version(dot: dot, time: .zero, expiry: nil, metadata: metadata, value: entry)
        var siblings = Siblings()
        siblings.put(try #require(put.entry(after: .start)), seen: .blind)
        siblings.propose(WriteBallot(number: 5, proposer: 6), of: try #require(ClusterID(rawValue: 0xE1)), adding: dot)
        return NamedRecord(name: self.plain.name, record: siblings.encoded)
    }

    @Test(arguments: [FormatVersion.clusterIdentity, .directMessages, .largeValues])
    func aStringJournalBecomesAPlainString(format: FormatVersion) throws {
        let stored = try self.journal(metadata: .none, entry: ByteBuffer(string: "v"))
        let older = format < .ballots ? self.plain : self.withBallot
        let shown = format < .largeValues ? older : stored
        #expect(Siblings.requiredFormat(of: stored.record) == .largeValues)
        #expect(ClientResponse.compared(.records([stored])).downgraded(to: format) == .compared(.records([shown])))
        #expect(ClientResponse.found(record: stored.record).downgraded(to: format) == .found(record: shown.record))

        let digest = Siblings.hash(shown.record, seed: shown.name.token.rawValue)
        let listing = ClientResponse.compared(.objects([stored], isComplete: true)).asDigestListing(for: format)
        #expect(listing == .compared(.keys([NamedDigest(name: shown.name, digest: digest)], isComplete: true)))
    }

    @Test func aCollectionJournalThatOlderClientsReadIsUnchanged() throws {
        let stored = try self.journal(metadata: Collection.Kind.set.metadata, entry: Collection(.set).encoded)
        let response = ClientResponse.compared(.records([stored]))
        #expect(Siblings.requiredFormat(of: stored.record) == .ballots)
        #expect(response.downgraded(to: .directMessages) == response)
    }

    @Test func listedDigestsAreThoseOfTheRecordsThatTheClientReceives() {
        let first = Token(rawValue: 1)
        let last = Token(rawValue: 2)
        let keys = AdminRequest.compare(partition: 3, .keys(first: first, last: last, after: self.plain.name))
        let objects = AdminRequest.compare(partition: 3, .objects(first: first, last: last, after: self.plain.name))
        #expect(ClientRequest.admin(keys).asRecordListing == .admin(objects))
        #expect(ClientRequest.admin(.relay(self.node, keys)).asRecordListing == .admin(.relay(self.node, objects)))
        #expect(ClientRequest.admin(objects).asRecordListing == nil)

        let digest = Siblings.hash(self.plain.record, seed: self.plain.name.token.rawValue)
        let listed = NamedDigest(name: self.plain.name, digest: digest)
        let response = ClientResponse.compared(.objects([self.withBallot, self.plain], isComplete: true))
        #expect(response.asDigestListing(for: .regions) == .compared(.keys([listed, listed], isComplete: true)))
        #expect(ClientResponse.compared(.overloaded).asDigestListing(for: .regions) == .compared(.overloaded))
    }
}
