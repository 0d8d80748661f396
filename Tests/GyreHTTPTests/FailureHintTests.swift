import GyreClient
import GyreMessages
import GyreReports
import Testing

@Suite("Hints in HTTP error replies")
struct FailureHintTests {
    @Test("no hint recommends a command-line flag", arguments: [Failure.exists, .timeout, .denied("no")])
    func noFlags(_ failure: Failure) {
        let error = GyreError(failure)
        #expect(!error.json.line.contains("--") && error.commandJSON.line.contains("--"))
    }
}
