import GyreClient
import GyreReports

extension RestoreJob {
    /// Warns if the Redis databases were strict in the backup's cluster, but are not in the target. Returns the target's
    /// setting `strict-redis`, which a restore never changes.
    func checkStrictness(_ status: ClusterStatus) -> Bool {
        let receipt = self.backup.receipt
        let isOn = StrictnessSummary(status).isOn
        if !isOn, receipt.isRedisStrict == true || receipt.isStrictBySize == true {
            self.meter.warn(
                "the Redis databases were strict in the original cluster, but strict-redis is off in this cluster. "
                    + "To turn it on, run 'gyre strict-redis on'.")
        }
        return isOn
    }
}
