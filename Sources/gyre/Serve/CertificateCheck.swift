import ArgumentParser
import FoundationEssentials
import Glibc
import GyreSecurity
import GyreServer

/// The part of `gyre serve --check` that reads the certificate files.
enum CertificateCheck {
    /// Throws what a start would say of the certificate's files. The process may be another user's afterwards.
    static func run(_ options: ServerOptions) throws(CommandFailure) {
        guard let files = options.tls?.files else { return }
        let user = self.becomeOwner(of: [options.dataDirectory, files.key])
        do throws(ServerError) { try ServerTLS.check(files, cluster: options.cluster, name: options.name) } catch {
            throw CommandFailure(.usage, "\(error)" + (user.map { " (checked as user \($0))" } ?? ""))
        }
    }

    /// Root checks for the user that the node runs as: root itself reads every key, and would refuse one that belongs to that user. That is
    /// taken to be the owner of the first of `paths` that root does not own. Returns its name.
    private static func becomeOwner(of paths: [String]) -> String? {
        let owners = paths.compactMap { path in
            let file = URL(filePath: path).resolvingSymlinksInPath().path
            return (try? FileManager.default.attributesOfItem(atPath: file))?[.ownerAccountID] as? UInt
        }
        guard geteuid() == 0, let owner = owners.compactMap({ uid_t(exactly: $0) }).first(where: { $0 != 0 }) else {
            return nil
        }
        // The user of a container has a number only.
        let entry = getpwuid(owner)?.pointee
        let name = entry.map { String(cString: $0.pw_name) } ?? "\(owner)"
        let group = entry?.pw_gid ?? owner
        return initgroups(name, group) == 0 && setgid(group) == 0 && setuid(owner) == 0 ? name : nil
    }
}
