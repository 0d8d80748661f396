import GyreBase
import Testing

@testable import GyreServer

/// Which changes of the data directory's format the log reports.
struct FormatUpgradesTests {
    @Test func anUpgradeThroughSeveralFormatsIsAnnouncedOnce() {
        var upgrades = FormatUpgrades(isNewDirectory: false)
        let lines = [FormatVersion.transactions, .clusterIdentity].map {
            upgrades.announce($0, supportedByAll: .clusterIdentity)
        }
        #expect(lines == [.clusterIdentity, nil])
    }

    @Test func aNewDirectoryIsAnnouncedOnlyWhenItsClusterIsUpgradedLater() {
        var upgrades = FormatUpgrades(isNewDirectory: true)
        let joining = [FormatVersion.transactions, .regions].map {
            upgrades.announce($0, supportedByAll: .keyOperations)
        }
        let later = upgrades.announce(.clusterIdentity, supportedByAll: .clusterIdentity)
        #expect(joining == [nil, nil])
        #expect(later == .clusterIdentity)
    }
}
