import GyreBase
import GyreCausality
import GyreMessages
import GyreSecurity
import GyreWire
import NIOCore

/// The scripts that clients have sent, under their hashes: in a bucket of the cluster, so that every node knows them, and here those that are in
/// use. Confined to the shell's loop.
final class ScriptStore {
    /// A bucket that no `SELECT` leads to.
    static let bucket = ByteBuffer(string: "redis:scripts")
    /// The most that is kept here; more begins anew.
    private static let bytesMax = 16 << 20

    private unowned let shell: NodeShell
    private var known: [String: ByteBuffer] = [:]
    /// The other way round, for clients that send the text each time.
    private var hashes: [ByteBuffer: String] = [:]
    private var bytes = 0
    private var sequence: UInt64 = 0

    init(_ shell: NodeShell) { self.shell = shell }

    private func keep(_ body: ByteBuffer, _ hash: String) {
        if self.bytes + body.readableBytes > Self.bytesMax { self.forget() }
        if self.known[hash] == nil {
            let body = ByteBuffer(bytes: body.readableBytesView)
            (self.known[hash], self.hashes[body]) = (body, hash)
            self.bytes += body.readableBytes
        }
    }

    /// Forgets what is known here.
    func forget() { (self.known, self.hashes, self.bytes) = ([:], [:], 0) }

    /// Keeps a script for all nodes; `then` gets its hash, or why it is not kept.
    func add(_ body: ByteBuffer, then: @escaping (Result<String, Failure>) -> Void) {
        let hash = self.hashes[body] ?? ScriptHash.of(body)
        guard self.known[hash] == nil, let name = try? ObjectName(bucket: Self.bucket, key: ByteBuffer(string: hash))
        else {
            return then(.success(hash))
        }
        self.sequence += 1
        // Connections count from 1 on, so this name of a write is nobody else's.
        let id = RequestID(client: self.shell.clientNumber, sequence: self.sequence)
        let put = PutRequest(id: id, name: name, seen: .overwrite, value: body)
        self.shell.calls.ask(.put(put), timeout: self.shell.limits.respTimeout) { response in
            guard case .failed(let failure) = response else {
                self.keep(body, hash)
                return then(.success(hash))
            }
            then(.failure(failure))
        }
    }

    /// Looks a script up; nil for one that nobody has sent.
    func find(_ hash: String, then: @escaping (Result<ByteBuffer?, Failure>) -> Void) {
        let hash = hash.lowercased()
        if let body = self.known[hash] { return then(.success(body)) }
        guard hash.utf8.count == 40, let name = try? ObjectName(bucket: Self.bucket, key: ByteBuffer(string: hash))
        else {
            return then(.success(nil))
        }
        self.shell.calls.ask(.get(GetRequest(name: name)), timeout: self.shell.limits.respTimeout) { response in
            switch response {
            case .found(let record):
                // Whoever may write to the bucket could put another script there.
                guard let body = Siblings.latestValue(of: record), ScriptHash.of(body) == hash else {
                    return then(.success(nil))
                }
                self.keep(body, hash)
                then(.success(body))
            case .failed(let failure): then(.failure(failure))
            default: then(.success(nil))
            }
        }
    }
}
