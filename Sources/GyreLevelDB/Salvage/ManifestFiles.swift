import Glibc
import GyreSystem

/// The manifest of a store, its mirror, and the file `CURRENT` that names it.
///
/// `CLevelDBEnvironment` syncs each edit to both `MANIFEST-N` and `MIRROR-N` before LevelDB acts on it, so either file suffices.
struct ManifestFiles {
    private static let manifestPrefix = "MANIFEST-"
    private static let mirrorPrefix = "MIRROR-"

    let store: String

    static func manifestName(_ number: UInt64) -> String { Self.manifestPrefix + Manifest.fileName(number, "") }
    static func mirrorName(_ number: UInt64) -> String { Self.mirrorPrefix + Manifest.fileName(number, "") }

    /// Whether a file of the store is one of these.
    static func includes(_ name: String) -> Bool {
        name.hasPrefix(Self.manifestPrefix) || name.hasPrefix(Self.mirrorPrefix) || name == "CURRENT"
    }

    /// The numbers of the manifests that exist, or whose mirror does.
    var numbers: Set<UInt64> {
        let manifests = self.numbers(after: Self.manifestPrefix)
        // The previous release replaces manifests, and leaves their mirrors behind.
        return manifests.union(self.numbers(after: Self.mirrorPrefix).filter { $0 > manifests.max() ?? 0 })
    }

    /// The manifest that `CURRENT` names; nil if that file is missing or damaged.
    func current() throws(FileError) -> UInt64? {
        let contents = try Files.read(self.store + "/CURRENT")
        return self.numbers.first { Self.contentsOfCurrent($0) == contents }
    }

    func makeCurrent(_ number: UInt64) throws(FileError) {
        try AtomicFile.write(Self.contentsOfCurrent(number), to: self.store + "/CURRENT", mode: 0o644)
    }

    /// Reads a manifest or a mirror. Returns nil if it is missing or damaged.
    func read(_ name: String) throws(FileError) -> Manifest? {
        try Files.read("\(self.store)/\(name)").flatMap(Manifest.init)
    }

    /// Whether the disk has all three files of an open store intact. A failure to open one proves nothing.
    var areIntact: Bool {
        for name in Files.names(inDirectory: self.store) where Self.includes(name) {
            Files.dropCache(of: "\(self.store)/\(name)")
        }
        do {
            guard let number = try self.current() else { return false }
            return try self.read(Self.manifestName(number)) != nil && self.read(Self.mirrorName(number)) != nil
        } catch { return true }
    }

    func restoreFromMirror(_ number: UInt64) throws(FileError) {
        let bytes = try Files.read("\(self.store)/\(Self.mirrorName(number))") ?? []
        try AtomicFile.write(bytes, to: "\(self.store)/\(Self.manifestName(number))", mode: 0o644)
    }

    func removeMirrors(except number: UInt64?) {
        for other in self.numbers(after: Self.mirrorPrefix) where other != number {
            unlink("\(self.store)/\(Self.mirrorName(other))")
        }
    }

    private static func contentsOfCurrent(_ number: UInt64) -> [UInt8] {
        Array((Self.manifestName(number) + "\n").utf8)
    }

    private func numbers(after prefix: String) -> Set<UInt64> {
        let names = Files.names(inDirectory: self.store).filter { $0.hasPrefix(prefix) }
        return Set(names.compactMap { UInt64($0.dropFirst(prefix.count)) })
    }
}
