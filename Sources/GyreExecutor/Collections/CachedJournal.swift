public import GyreCausality
import NIOCore

/// The value of a key, decoded from the part of its journal that has been read so far.
public enum CachedJournal: Sendable {
    case collection(CollectionJournal)
    case string(StringJournal)

    /// Reads a whole journal. Returns nil for any other version.
    public init?(_ version: Version) {
        if version.collectionKind == nil {
            guard let journal = StringJournal(version) else { return nil }
            self = .string(journal)
        } else {
            guard let journal = CollectionJournal(version) else { return nil }
            self = .collection(journal)
        }
    }

    var collection: CollectionJournal? { if case .collection(let journal) = self { journal } else { nil } }
    var string: StringJournal? { if case .string(let journal) = self { journal } else { nil } }

    var mark: JournalMark {
        switch self {
        case .collection(let journal): journal.mark
        case .string(let journal): journal.mark
        }
    }

    /// Advances to the end of `version`, which is a tail that continues this journal or any whole journal. Returns nil
    /// for anything else.
    consuming func following(_ version: Version) -> CachedJournal? {
        let isString = version.collectionKind == nil
        switch consume self {
        case .collection(let journal):
            return isString ? CachedJournal(version) : journal.following(version).map { .collection($0) }
        case .string(let journal):
            return isString ? journal.following(version).map { .string($0) } : CachedJournal(version)
        }
    }
}
