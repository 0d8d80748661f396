package import GyreRedis
import GyreSecurity
package import NIOCore

extension ImportedLibrary {
    /// Compiles the libraries in a script process, which has the same sandbox and limits as on a node. Blocks until all
    /// are compiled.
    package static func compile(_ texts: [ByteBuffer]) -> [Result<ImportedLibrary, ReplyError>] {
        let process = ScriptProcess()
        defer { process.end() }
        return texts.map { code in
            Result { () throws(ReplyError) in
                try ImportedLibrary(code, hash: { ScriptHash.of($0) }) { ScriptRun.compile($0, for: nil, by: process) }
            }
        }
    }
}
