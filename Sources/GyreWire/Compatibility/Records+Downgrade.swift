package import GyreBase
import GyreCausality
package import GyreMessages
import NIOCore

// A client older than `FormatVersion.ballots` cannot decode a record that has ballots, and a client older than
// `FormatVersion.largeValues` would misread the journals of that format. The responses to ordinary gets have neither, but
// `gyre backup` and `gyre explain` receive records as they are stored, and `gyre export` asks for journals.

extension ClientRequest {
    /// Converts a backup's request for digests into a request for the same objects with their records; nil for any
    /// other request.
    ///
    /// An older `gyre backup` compares the listed digests with the digests of the downgraded records that it has
    /// received. The stored digests would never match, so it would copy those records again in every backup and report
    /// them as changed. The node therefore executes this request instead, and replies with
    /// `ClientResponse.asDigestListing(for:)`.
    package var asRecordListing: ClientRequest? {
        guard case .admin(.compare(let partition, .keys(let first, let last, let after))) = self.unrelayed else {
            return nil
        }
        let listing = AdminRequest.compare(partition: partition, .objects(first: first, last: last, after: after))
        guard case .admin(.relay(let node, _)) = self else { return .admin(listing) }
        return .admin(.relay(node, listing))
    }
}

extension ClientResponse {
    /// Converts the response to `ClientRequest.asRecordListing` into a list of digests. Each digest is computed after
    /// downgrading the record to `format`.
    package func asDigestListing(for format: FormatVersion) -> ClientResponse {
        guard case .compared(.objects(let entries, let isComplete)) = self else { return self }
        let digests = entries.map { entry in
            let digest = Siblings.hash(entry.downgraded(to: format).record, seed: entry.name.token.rawValue)
            return NamedDigest(name: entry.name, digest: digest)
        }
        return .compared(.keys(digests, isComplete: isComplete))
    }
}

extension ExchangeAnswer {
    func downgraded(to format: FormatVersion) -> ExchangeAnswer {
        switch self {
        case .records(let entries): .records(entries.map { $0.downgraded(to: format) })
        case .objects(let entries, let isComplete):
            .objects(entries.map { $0.downgraded(to: format) }, isComplete: isComplete)
        case .same, .inners, .notReady, .leaves, .keys, .merged, .mergedInPart, .overloaded: self
        }
    }
}

extension ExplainReport {
    /// The report without ballots in its records. The digests and sizes remain those of the stored records, so replicas
    /// that differ only in their ballots are not shown as in sync.
    var withoutBallots: ExplainReport {
        var report = self
        report.entries = self.entries.map { entry in
            guard var inspection = entry.inspection else { return entry }
            inspection.heads = Siblings.withoutBallots(inspection.heads)
            return Entry(node: entry.node, place: entry.place, inspection: inspection)
        }
        return report
    }
}

extension NamedRecord {
    fileprivate func downgraded(to format: FormatVersion) -> NamedRecord {
        NamedRecord(name: self.name, record: Siblings.downgraded(self.record, to: format))
    }
}
