import GyreSystem

/// Reads the small text files that hold profiles and tokens. An error never repeats their contents.
enum CredentialFile {
    static func read(_ path: String, bytesMax: Int) throws(S3Error) -> [UInt8] {
        do { return Array(try TextFile.read(path, bytesMax: bytesMax).utf8) } catch {
            throw S3Error.settings(error.description)
        }
    }

    /// Reads the token in the file that the environment variable `variable` names.
    static func token(at path: String, variable: String) throws(RequestFailure) -> String {
        do throws(S3Error) {
            let token = self.trimmed(try self.read(path, bytesMax: Credentials.bytesMax)[...])
            guard !token.isEmpty else { throw S3Error.settings("\(path) is empty") }
            try Credentials.check(token, name: "the token in \(path)")
            return token
        } catch {
            throw RequestFailure(kind: .settings, cause: error.description, advice: "check \(variable)")
        }
    }

    /// The text without white space at either end.
    static func trimmed(_ bytes: ArraySlice<UInt8>) -> String {
        var rest = bytes.drop(while: self.isSpace)
        while let last = rest.last, self.isSpace(last) { rest.removeLast() }
        return String(decoding: rest, as: UTF8.self)
    }

    static func isSpace(_ byte: UInt8) -> Bool { " \t\r\n".utf8.contains(byte) }
}
