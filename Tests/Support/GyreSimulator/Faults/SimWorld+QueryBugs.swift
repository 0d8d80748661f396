import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Injected bugs in queries. They alter the answers of the owners, so that a correct coordinator produces the result of
/// a faulty one.
extension SimWorld {
    /// Alters the result of an index scan.
    func withQueryBug(_ reply: StorageReply, to request: StorageRequest) -> StorageReply {
        guard let bug = self.options.plantedBug, case .index(_, let range, let countMax) = request,
            case .indexed(var page) = reply.outcome
        else { return reply }
        switch bug {
        case .intersectEntries:
            // The last entry stays, because a cut-off answer must make progress.
            let last = page.isCutOff ? page.entries.last : nil
            page.entries.removeAll { $0 != last && !self.isOnAllOwners(range.parts(of: $0.position)?.key) }
        case .ignoreCutOff:
            let ends = self.members.compactMap { self.entries(in: range, countMax: countMax, at: $0.index).last }
            if page.isCutOff, let end = ends.max(by: { range.reaches($0.position, before: $1.position) }),
                let last = page.entries.last, range.reaches(last.position, before: end.position)
            {
                page.entries[page.entries.count - 1] = end
            }
        default: break
        }
        return StorageReply(tag: reply.tag, outcome: .indexed(page))
    }

    /// Replaces each row with the record of one owner, as if the entry had been trusted without a get.
    func unconfirmed(_ page: QueryAnswer) -> QueryAnswer {
        let rows = page.rows.map { row in
            guard let name = self.workload.names.first(where: { $0.key == row.key }),
                let owner = self.owners(of: name).last, !self.nodes[owner].disk.siblings(name).versions.isEmpty,
                let record = self.nodes[owner].disk.storedBody(name)
            else { return row }
            return QueryAnswer.Row(key: row.key, term: row.term, record: record)
        }
        return QueryAnswer(rows: rows, last: page.last)
    }

    /// Gives each row a term that only a stale owner has, as if the get had not been compared with the entry.
    func withStaleTerms(_ page: QueryAnswer) -> QueryAnswer {
        let rows = page.rows.map { row in
            guard let name = self.workload.names.first(where: { $0.key == row.key }), row.term.readableBytes > 0,
                let current = try? SimTerms.terms(of: Siblings(encoded: row.record))
            else { return row }
            let stored = self.owners(of: name).flatMap { SimTerms.terms(of: self.nodes[$0].disk.siblings(name)) }
            return QueryAnswer.Row(
                key: row.key, term: stored.first { !current.contains($0) } ?? row.term, record: row.record)
        }
        return QueryAnswer(rows: rows, last: page.last)
    }

    private func isOnAllOwners(_ key: ByteBuffer?) -> Bool {
        guard let name = self.workload.names.first(where: { $0.key == key }) else { return true }
        return self.owners(of: name).allSatisfy { !self.nodes[$0].disk.siblings(name).versions.isEmpty }
    }
}
