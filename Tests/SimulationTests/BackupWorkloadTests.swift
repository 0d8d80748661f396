import GyreSimulator
import Testing

/// Step simulate-seeds runs the backup workload under faults in the release binary.
@Suite struct BackupWorkload {
    @Test func everyBackupIsConsistentWithoutFaults() throws {
        var options = try SimulationOptions(seed: 1, nodes: 3, virtualSeconds: 1, faults: [])
        options.workload = .backup
        let result = Simulation.run(options)
        #expect(result.violation == nil, "\(result.plan)")
        #expect(result.marks[.backupChecked, default: 0] >= 3)
        #expect(result.marks[.backupOfLongList] != nil)
        #expect(result.marks[.backupWarned] == nil)
    }
}
