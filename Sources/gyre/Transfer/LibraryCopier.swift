import GyreBackup
import GyreBase
import GyreClient
import GyreExecutor
import GyreMessages
import GyreRedis
import GyreReports
import GyreServer
import NIOCore

/// Copies the function libraries of an import. It never deletes a library, and one that cannot be copied does not stop
/// the import.
final class LibraryCopier {
    private enum Outcome {
        case copied
        case equal
        case skipped(reason: String)
    }

    private let cluster: RedisDatabases
    private let meter: WorkMeter
    private let isDry: Bool
    private let ids = RequestIDs()
    /// The texts that the source had at the previous call of `copy`.
    private var previousTexts: Set<ByteBuffer> = []
    private var copiedCount = 0
    private var equalCount = 0
    private(set) var skippedCount = 0

    init(_ cluster: RedisDatabases, meter: WorkMeter, isDry: Bool) {
        self.cluster = cluster
        self.meter = meter
        self.isDry = isDry
    }

    /// Whether the source had any library.
    var hasResults: Bool { self.copiedCount + self.equalCount + self.skippedCount > 0 }

    var summary: String {
        let counts = [
            (self.copiedCount, self.isDry ? "to copy" : "copied"), (self.equalCount, "equal"),
            (self.skippedCount, "skipped"),
        ]
        return counts.filter { $0.0 > 0 }.map { "\($0) \($1)" }.joined(separator: ", ")
    }

    var json: JSONText {
        .object([
            ("copied", .integer(Int64(self.copiedCount))), ("equal", .integer(Int64(self.equalCount))),
            ("skipped", .integer(Int64(self.skippedCount))),
        ])
    }

    /// Copies the libraries that are new or have changed since the previous call. Without `overwrites`, it replaces a
    /// library only if Gyre still has the text that the source had at that call.
    func copy(_ texts: [ByteBuffer], overwrites: Bool) async throws {
        let changed = texts.filter { !self.previousTexts.contains($0) }
        for (code, compiled) in zip(changed, ImportedLibrary.compile(changed)) {
            switch try await self.outcome(of: compiled, overwrites: overwrites) {
            case .copied: self.copiedCount += 1
            case .equal: self.equalCount += 1
            case .skipped(let reason):
                self.skippedCount += 1
                let title = String(decoding: code.readableBytesView.prefix(200).prefix { $0 >= 32 }, as: UTF8.self)
                self.meter.warn("the function library '\(title)' is not imported: \(reason)")
            }
        }
        self.previousTexts = Set(texts)
    }

    private func outcome(of compiled: Result<ImportedLibrary, ReplyError>, overwrites: Bool) async throws -> Outcome {
        do {
            return try await self.store(compiled.get(), overwrites: overwrites)
        } catch let error as ReplyError {
            return .skipped(reason: error.text)
        } catch let error as GyreError where error.concernsOneKey {
            return .skipped(reason: error.commandText)
        } catch let error as KeyError {
            return .skipped(reason: GyreError(error).commandText)
        }
    }

    private func store(_ library: ImportedLibrary, overwrites: Bool) async throws -> Outcome {
        let name = FunctionCatalog.name
        let response = try await self.cluster.call([.get(GetRequest(name: name, reads: .quorum))])[0]
        var key = try KeyState(response, name, at: WallTime(milliseconds: self.cluster.now))
        if let stored = try library.storedCode(in: &key) {
            if stored == library.code { return .equal }
            guard overwrites || self.previousTexts.contains(stored) else {
                return .skipped(reason: "Gyre has a different library with this name; use --overwrite to replace it")
            }
        }
        try library.add(to: &key)
        // The write changes only the fields of this library, so it merges with concurrent changes of other libraries.
        if let write = try key.request(self.ids.next()), !self.isDry { _ = try await self.cluster.call([write]) }
        return .copied
    }
}
