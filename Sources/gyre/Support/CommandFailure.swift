import ArgumentParser
import GyreBackup
import GyreClient
import GyreImportExport
import GyreReports
import GyreSystem

/// The failure of a command, with its exit code and a human-readable message.
struct CommandFailure: Error {
    let code: ExitCode
    let message: String
    /// Whether the command may have changed something before it failed.
    let mayHaveHappened: Bool

    init(_ code: ExitCode, _ message: String, mayHaveHappened: Bool = false) {
        self.code = code
        self.message = message
        self.mayHaveHappened = mayHaveHappened
    }
}

/// Adds what a command has already done to the error that stopped it. The exit code stays the same.
func partialFailure(_ error: any Error, after progress: String) -> any Error {
    func failure(_ code: ExitCode, _ cause: String) -> CommandFailure {
        CommandFailure(code, "\(cause.dropLast(cause.hasSuffix(".") ? 1 : 0)); \(progress)", mayHaveHappened: true)
    }
    switch error {
    case let error as GyreError: return error.after(progress, remedy: "check 'gyre status', then run the command again")
    case let error as CommandFailure: return failure(error.code, error.message)
    case let error as any InputOutputError: return failure(.inputOutput, error.description)
    default: return error
    }
}

/// Runs the body of a command, and converts a failure into one line on standard error and its documented exit code.
///
/// - Parameter json: also prints the failure as one JSON document on standard output.
func reportingFailures(json: Bool, _ body: () async throws -> Void) async throws {
    do {
        try await body()
    } catch let failure as CommandFailure {
        StandardStreams.writeError("gyre: \(failure.message)")
        if json {
            let word = failure.code == .usage ? "badRequest" : failure.code == .inputOutput ? "inputOutput" : "failed"
            StandardStreams.writeLine(
                JSONText.failure(word, failure.message, mayHaveHappened: failure.mayHaveHappened).line)
        }
        throw failure.code
    } catch let error as GyreError {
        StandardStreams.writeError("gyre: \(error.commandText)")
        if json { StandardStreams.writeLine(error.commandJSON.line) }
        throw error.exitCode
    } catch let error as any InputOutputError {
        StandardStreams.writeError("gyre: \(error)")
        if json { StandardStreams.writeLine(JSONText.failure("inputOutput", "\(error)").line) }
        throw ExitCode.inputOutput
    }
}

extension GyreError {
    /// The exit code of a command that fails with this error.
    var exitCode: ExitCode {
        switch self.code {
        case .unavailable, .unknown, .overloaded, .timeout, .connectionLost: .quorumMissed
        case .exists: .notFound
        case .corrupt: .inputOutput
        case .tooLarge, .badRequest, .closed: .usage
        case .noNodeReachable, .notMember: .unreachable
        }
    }
}

extension BackupError: InputOutputError {}
extension FileError: InputOutputError {}
