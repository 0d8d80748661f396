import Dispatch
import GyreBase
import GyreLevelDB
import GyreMembership
import GyreMessages

/// What a node needs to know about its cluster if its store cannot be opened. It is the file `members` in the data
/// directory: the authentication mode on the first line, followed by one address on each line.
struct MembersNote: Equatable, Sendable {
    /// Any member reports all others, so a few addresses suffice.
    static let addressesMax = 64
    private static let fileName = "members"
    private static let openLine = "auth off"
    private static let queue = DispatchQueue(label: "gyre.members")

    var addresses: [PeerAddress] = []
    /// Whether any client may administer the cluster. It is false if the note is missing.
    var isOpen = false
    private(set) var exists = true

    static func file(in directory: DataDirectory) -> NoteFile { NoteFile(Self.fileName, in: directory) }

    /// Whether a node that may have lost its users must require a login. Without the note, only other members can tell.
    func requiresLogin(isAlone: Bool) -> Bool { !self.isOpen && (self.exists || isAlone) }

    init(addresses: [PeerAddress], isOpen: Bool) {
        self.addresses = Array(addresses.sorted().prefix(Self.addressesMax))
        self.isOpen = isOpen
    }

    /// Reads the note. An unreadable one is empty.
    init(in directory: String) {
        let bytes = (try? NoteFile.read(Self.fileName, inDirectory: directory)) ?? []
        self.exists = !bytes.isEmpty
        let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n")
        self.isOpen = lines.first.map { $0 == Self.openLine } ?? false
        self.addresses = lines.dropFirst().compactMap { line in
            let words = line.split(separator: " ")
            guard words.count == 2, let port = UInt16(words[1]) else { return nil }
            return PeerAddress(host: String(words[0]), port: port)
        }
    }

    /// Writes the note on another thread, and then calls `onFailure` there if that has failed.
    func write(to file: NoteFile, onFailure: @escaping @Sendable () -> Void) {
        let lines = [self.isOpen ? Self.openLine : "auth on"] + self.addresses.map { "\($0.host) \($0.port)" }
        Self.queue.async {
            do { try file.replace(with: Array((lines.joined(separator: "\n") + "\n").utf8)) } catch {
                // An outdated note could claim that authentication is off.
                file.remove()
                onFailure()
            }
        }
    }

    /// Waits until earlier writes have ended.
    static func finishWriting() async {
        await withCheckedContinuation { continuation in Self.queue.async { continuation.resume() } }
    }
}
