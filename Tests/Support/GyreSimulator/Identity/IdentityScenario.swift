/// The situation that a run with `--faults addresses` sets up (docs/internals/testing.md#the-simulator).
enum IdentityScenario: String, CaseIterable {
    /// Two clusters, whose nodes stop and start at each other's addresses. One node may lose its store.
    case swappedAddresses
    /// New nodes start in any order, with one of several kinds of seed lists.
    case founding
    /// Four new nodes with two seeds start during a network partition that has one seed on each side.
    case partitionedFounding
    /// The first new node has no seeds, and each later node has the previous one as its seed.
    case chainedSeeds
    /// N is 1, and only the first of three seeds exists.
    case firstSeedOnly
    /// A founder loses its data directory during the founding.
    case wipedFounder
    /// The only seed of a new node is an address at which nothing listens.
    case mistypedSeed
    /// One of the seeds of two new nodes is a member of an existing cluster.
    case foreignSeed
    /// A new node has one seed in each of two clusters.
    case seedsInTwoClusters
    /// A new node of one cluster starts at the address of a stopped node of the other.
    case newNodeAtReusedAddress
    /// The first node of a new cluster starts at the address of a stopped node of an existing one.
    case firstNodeAtReusedAddress
    /// A node with seeds loses its data directory or its store.
    case wipedNode
    /// The node that has no seeds loses its data directory.
    case wipedNodeWithoutSeeds
    /// Two of three nodes lose their data directories.
    case wipedMajority
    /// A cluster without an ID is upgraded, while a node joins or while one of its members owns no partitions.
    case upgrade
    /// A cluster without an ID is upgraded, and swaps addresses with a cluster that has one.
    case upgradeBesideCluster
    /// A cluster without an ID is upgraded, while a new node has seeds both in that cluster and in a cluster with an
    /// ID.
    case upgradeWithSharedNode

    /// Selects the scenario for a random seed. Consecutive seeds cycle through all scenarios, and every fourth is
    /// `swappedAddresses`.
    init(seed: UInt64) {
        let others = Self.allCases.filter { $0 != .swappedAddresses }
        self = seed % 4 == 0 ? .swappedAddresses : others[Int((seed - seed / 4 - 1) % UInt64(others.count))]
    }
}

extension PlantedBug {
    /// The scenario that exposes a cluster identity bug. Nil for all other bugs.
    var identityScenario: IdentityScenario? {
        switch self {
        case .foundAfterTimeout: .mistypedSeed
        case .foundWithHalfOfSeeds: .partitionedFounding
        case .countSeedsOfProposerOnly: .chainedSeeds
        case .storeIDWithFirstMark, .ignoreIDOfOwnProposal: .founding
        case .serveBeforeCommit: .foreignSeed
        case .ignoreIDOfOwner, .drawIDAtUpgrade, .deriveIDFromRing: .upgrade
        case .takeIDOfProposedOwner: .upgradeWithSharedNode
        case .takeIDOfAnyDialler: .newNodeAtReusedAddress
        case .takeIDOfSeedDespiteRing, .acceptListenerWithoutID: .upgradeBesideCluster
        case .loseIDWithStore: .swappedAddresses
        case .keepIDOfUnusedNode, .giveUpIDDespiteData: .wipedNodeWithoutSeeds
        case .rejoinUnderAnyName: .firstNodeAtReusedAddress
        case .compareMembersInsteadOfIDs: .seedsInTwoClusters
        default: nil
        }
    }

    /// Whether the bug concerns cluster identity, and so needs the family `addresses`.
    package var isOfIdentity: Bool { self.identityScenario != nil }
}
