import GyreBase
import Logging

/// Publishing the cluster time and reporting clock skew.
extension NodeShell {
    /// Tells code outside the node's loop the cluster's time, so that it does not have to trust this machine's clock.
    func publishClusterTime() { self.board.clusterTime = self.clusterTime }

    /// Logs that a member's clock differs from the others, or that it is correct again if `milliseconds` is nil.
    func noteClock(of name: String, ahead milliseconds: Int64?) {
        guard let milliseconds else {
            return self.log.notice("the clock of node \(name) is correct again", metadata: ["member": "\(name)"])
        }
        let seconds = Double(abs(milliseconds) / 100) / 10
        self.log.warning(
            "the clock of node \(name) is wrong; correct it, for example with 'chronyc makestep'",
            metadata: ["member": "\(name)", "seconds_\(milliseconds > 0 ? "ahead" : "behind")": "\(seconds)"])
    }

    /// Logs that the node has started or stopped refusing time-dependent requests.
    func noteClockDispute(_ isRefusing: Bool) {
        guard isRefusing else { return self.log.notice("accepting time-dependent requests again") }
        self.log.error(
            """
            refusing time-dependent requests because no majority of nodes agrees on the time; correct the clocks, \
            or start the nodes that are down
            """
        )
    }
}
