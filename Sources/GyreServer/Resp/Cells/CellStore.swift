import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore

/// Reads keys for commands and writes back what they leave. Large collections stay here as commands work with them, so the replicas are
/// asked only for what was appended since; they are asked each time, and so nothing here is ever out of date.
///
/// Confined to the shell's loop.
final class CellStore {
    typealias Reader = (Result<RespCell, RespRefusal>) -> Void

    private struct Known {
        let journal: CollectionJournal
        let usedAt: Instant

        /// About what it takes in memory: members are slices of the entries that were read.
        var bytes: Int {
            let all = self.journal.all
            return 1_024 + self.journal.mark.length * 2 + all.count(at: 0) * (all.kind == .sorted ? 200 : 140)
        }
    }

    /// The most commands that wait for one key.
    static let waitingMax = 16_384
    /// A collection that nobody has asked for so long is let go.
    private static let idleMost = TimeSpan.seconds(300)

    private unowned let shell: NodeShell
    private var known: [ObjectName: Known] = [:]
    private var bytes = 0
    private var sweptAt = Instant.start
    /// By key, who waits for the next read; a key is there while one is under way.
    private var readers: [ObjectName: [Reader]] = [:]

    init(_ shell: NodeShell) { self.shell = shell }

    /// Reads a key. Those who only look at it and come while a read is under way share the next one: a large collection is loaded once.
    func read(_ name: ObjectName, hold: RequestID?, then: @escaping Reader) {
        guard hold == nil else { return self.fetch(name, hold: hold, then: then) }
        guard let count = self.readers[name]?.count else { return self.share(name, among: [then]) }
        guard count < Self.waitingMax else { return then(.failure(RespRefusal(RespFailure.text(.overloaded)))) }
        self.readers[name]?.append(then)
    }

    private func share(_ name: ObjectName, among readers: [Reader]) {
        self.readers[name] = []
        self.fetch(name, hold: nil) { result in
            for reader in readers { reader(result) }
            if let next = self.readers.removeValue(forKey: name), !next.isEmpty { self.share(name, among: next) }
        }
    }

    private func fetch(_ name: ObjectName, hold: RequestID?, then: @escaping Reader) {
        // The answer goes on from this, whatever becomes of what is known meanwhile.
        var before = self.known[name]?.journal
        var get = GetRequest(name: name, hold: hold)
        get.journal = before?.mark ?? .start
        let timeout = hold == nil ? self.shell.limits.respTimeout : self.shell.limits.respUpdateTimeout
        self.shell.calls.ask(.get(get), timeout: timeout) { response in
            guard var cell = RespCell(response, at: self.shell.clusterTime) else {
                return then(.failure(RespRefusal(RespFailure.answer(response))))
            }
            if let (version, mark) = cell.journalFound {
                cell.take(self.follow(name, to: version, mark, from: before.take()))
            } else if before != nil {
                self.set(name, to: nil)
            }
            then(.success(cell))
        }
    }

    private func follow(
        _ name: ObjectName, to version: Version, _ mark: JournalMark, from before: consuming CollectionJournal?
    ) -> CollectionJournal? {
        let latest = self.known[name]?.journal.mark
        if latest == mark { before = self.known[name]?.journal }
        let isOvertaken = latest.map { $0.name == mark.name && $0.length > mark.length && $0 != before?.mark } ?? false
        // Without another copy it is changed in place.
        if !isOvertaken { self.set(name, to: nil) }
        let journal = before == nil ? CollectionJournal(version) : before.take()?.following(version)
        if !isOvertaken { self.set(name, to: journal) }
        return journal
    }

    /// Writes what commands have made of a key that is held; `then` gets what went wrong, or nil.
    func write(
        _ cell: RespCell, _ name: ObjectName, _ id: RequestID, mayAppend: Bool = true,
        then: @escaping (RespAnswer?) -> Void
    ) {
        guard let request = cell.write(name, id, mayAppend: mayAppend) else { return then(nil) }
        let again = request.isAppending ? { self.write(cell, name, id, mayAppend: false, then: then) } : nil
        if again == nil, cell.isJournal { self.set(name, to: nil) }
        self.shell.calls.ask(request, timeout: self.shell.limits.respUpdateTimeout) { response in
            if case .stored = response { return then(nil) }
            if let again, response.refusesAppending { return again() }
            then(RespFailure.answer(response))
        }
    }

    // MARK: - Memory

    /// Lets go of what nobody uses; wanted once a second.
    func sweep() {
        let now = self.shell.now.instant
        guard now.since(self.sweptAt) > Self.idleMost / 5 else { return }
        self.sweptAt = now
        for (name, known) in self.known where now.since(known.usedAt) > Self.idleMost { self.set(name, to: nil) }
    }

    /// Collections take up to half of `--memory`, and those go first that were used longest ago. The latest stays in any case.
    private func set(_ name: ObjectName, to journal: CollectionJournal?) {
        let most = self.shell.memory.most / 2
        let counted = min(self.bytes, most)
        self.bytes -= self.known.removeValue(forKey: name)?.bytes ?? 0
        if let journal {
            let new = Known(journal: journal, usedAt: self.shell.now.instant)
            self.bytes += new.bytes
            if self.bytes > most {
                let oldest = self.known.map { ($0.value.usedAt, $0.key) }.sorted { $0.0 < $1.0 }
                for (_, other) in oldest where self.bytes > most - most / 8 {
                    self.bytes -= self.known.removeValue(forKey: other)?.bytes ?? 0
                }
            }
            self.known[name] = new
        }
        self.shell.memory.count(min(self.bytes, most) - counted)
    }
}
