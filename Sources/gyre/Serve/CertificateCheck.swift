import ArgumentParser
import FoundationEssentials
import Glibc
import GyreSecurity
import GyreServer

/// The part of `gyre serve --check` that reads the certificate files.
enum CertificateCheck {
    /// Throws the error that the certificate files would cause at startup. This may switch the process to another user.
    static func run(_ options: ServerOptions) throws(CommandFailure) {
        guard let files = options.tls?.files else { return }
        let user = self.becomeOwner(of: [options.dataDirectory, files.key])
        do throws(ServerError) { try ServerTLS.check(files, cluster: options.cluster, name: options.name) } catch {
            throw CommandFailure(.usage, "\(error)" + (user.map { " (checked as user \($0))" } ?? ""))
        }
    }

    /// If the process runs as root, switches to the node's user and returns that user's name. As root the check would
    /// be wrong: root can read any private key file, and the check would reject a key file that the node's user owns.
    /// The node's user is taken to be the owner of the first of `paths` that root does not own.
    private static func becomeOwner(of paths: [String]) -> String? {
        let owners = paths.compactMap { path in
            let file = URL(filePath: path).resolvingSymlinksInPath().path
            return (try? FileManager.default.attributesOfItem(atPath: file))?[.ownerAccountID] as? UInt
        }
        guard geteuid() == 0, let owner = owners.compactMap({ uid_t(exactly: $0) }).first(where: { $0 != 0 }) else {
            return nil
        }
        // In a container, the user may have only a numeric ID and no passwd entry.
        let entry = getpwuid(owner)?.pointee
        let name = entry.map { String(cString: $0.pw_name) } ?? "\(owner)"
        let group = entry?.pw_gid ?? owner
        return initgroups(name, group) == 0 && setgid(group) == 0 && setuid(owner) == 0 ? name : nil
    }
}
