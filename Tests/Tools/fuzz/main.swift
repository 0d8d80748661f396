// Feeds libFuzzer's bytes to every decoder of the wire. Run by Tests/long/fuzz; see docs/internals/wire.md.

import NIOCore
import WireChecks

@_silgen_name("LLVMFuzzerRunDriver")
private func runFuzzer(
    _ argumentCount: UnsafeMutablePointer<Int32>,
    _ arguments: UnsafeMutablePointer<UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>>,
    _ callback: @convention(c) (UnsafePointer<UInt8>?, Int) -> Int32
) -> Int32

private var argumentCount = CommandLine.argc
private var arguments = CommandLine.unsafeArgv
private let status = withUnsafeMutablePointer(to: &argumentCount) { count in
    withUnsafeMutablePointer(to: &arguments) { list in
        runFuzzer(count, list) { start, count in
            check(ByteBuffer(bytes: UnsafeRawBufferPointer(start: start, count: count)))
            return 0
        }
    }
}
precondition(status == 0, "the fuzzer did not run")
