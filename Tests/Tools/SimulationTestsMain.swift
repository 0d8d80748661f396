import Foundation
import GyreBase
import Testing

/// Runs the tests of step `test-simulations`. They use modules of the release build, in which invariants are off by default.
@main enum SimulationTestsMain {
    static func main() async {
        Invariants.enable { failure in
            FileHandle.standardError.write(Data("a test violated an invariant at \(failure)\n".utf8))
        }
        await Testing.__swiftPMEntryPoint() as Never
    }
}
