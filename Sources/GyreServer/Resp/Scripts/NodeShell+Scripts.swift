import GyreBase
import GyreMessages
import NIOCore
import NIOPosix

extension NodeShell {
    /// Runs a script on another thread. `read` fetches keys that it has not named; it and `then` are called on the loop.
    func run(
        _ script: RespScript, _ body: ByteBuffer, on cells: consuming RespCells,
        read: @escaping ([ObjectName], _ done: @escaping (Result<[RespCell], RespRefusal>) -> Void) -> Void,
        then: @escaping (Result<ScriptHost.End, RespRefusal>) -> Void
    ) {
        let loop = self.loop
        let bound = NIOLoopBound((shell: self, read: read, then: then), eventLoop: loop)
        let host = ScriptHost(script, cells, at: self.clusterTime) { names in
            let found = loop.flatSubmit {
                let promise = loop.makePromise(of: Result<[RespCell], RespRefusal>.self)
                bound.value.shell.readClock()
                bound.value.read(names) { promise.succeed($0) }
                return promise.futureResult
            }
            // On the script's thread, which may wait.
            return (try? found.wait()) ?? .failure(RespRefusal(RespFailure.text(.notMember)))
        }
        NIOThreadPool.singleton.submit { _ in
            let result = host.run(body)
            loop.execute {
                bound.value.shell.readClock()
                bound.value.then(result)
            }
        }
    }
}
