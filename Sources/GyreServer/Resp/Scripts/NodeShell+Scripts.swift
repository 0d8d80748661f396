import GyreBase
import GyreMessages
import NIOCore
import NIOPosix

extension NodeShell {
    /// Runs a script on another thread, which has the `cells` until `then` gets them back. `read` fetches keys that it has not named; it and `then` are called on the loop.
    func run(
        _ script: RespScript, _ body: ByteBuffer, on cells: inout RespCells,
        read: @escaping ([ObjectName], _ done: @escaping (Result<[RespCell], RespRefusal>) -> Void) -> Void,
        then: @escaping (Result<ScriptHost.End, RespRefusal>, inout RespCells) -> Void
    ) {
        let loop = self.loop
        let bound = NIOLoopBound((shell: self, read: read, then: then), eventLoop: loop)
        let host = ScriptHost(script, at: self.clusterTime) { names in
            let found = loop.flatSubmit {
                let promise = loop.makePromise(of: Result<[RespCell], RespRefusal>.self)
                bound.value.shell.readClock()
                bound.value.read(names) { promise.succeed($0) }
                return promise.futureResult
            }
            // On the script's thread, which may wait.
            return (try? found.wait()) ?? .failure(RespRefusal(RespFailure.text(.notMember)))
        }
        // Without a copy, or each script of a transaction would copy what those before it have changed.
        swap(&host.cells, &cells)
        NIOThreadPool.singleton.submit { _ in
            let result = host.run(body)
            loop.execute {
                bound.value.shell.readClock()
                bound.value.then(result, &host.cells)
            }
        }
    }
}
