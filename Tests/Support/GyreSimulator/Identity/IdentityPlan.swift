import GyreBase
import GyreMembership
import GyreNode

/// One of the two clusters of a run, as its operator intends it. The nodes never see this value.
enum IntendedCluster: String, CaseIterable {
    case shop
    case staging
}

/// The machines, operator actions and faults of one run with `--faults addresses`, drawn from its seed.
struct IdentityPlan {
    /// How a machine is set up.
    struct Machine {
        var name: String
        /// The cluster that the machine is meant for. Nil if it may join either cluster, or found another one.
        var cluster: IntendedCluster?
        var address: PeerAddress
        var seeds: [PeerAddress]
        /// Whether the machine starts from the migrated disk of a cluster that predates cluster IDs.
        var isMigrated = false
        /// Whether the machine is a member that owns no partitions.
        var isHeld = false
        /// Whether its cluster is founded before faults and actions begin.
        var isEstablished = false
        /// The usual upper bound on the duration of a disk sync.
        var syncMost = TimeSpan.milliseconds(4)
    }

    /// An action of the scenario. Each `Int` is an index into `machines`.
    enum Action {
        case start(Int)
        /// The machine stops. It returns at `spareAddress` when the faults end.
        case evict(Int)
        /// The machine restarts with an empty data directory, and is then meant for the given cluster.
        case wipe(Int, IntendedCluster?)
        case loseStore(Int)
        case cutPower(Int)
        /// The links between two groups of machines are cut for a time.
        case separate([Int], [Int], TimeSpan)
    }

    /// An address at which nothing ever listens.
    static let mistypedAddress = Self.address(99)
    /// An address that is not a seed of any node.
    static let spareAddress = Self.address(98)
    /// The points of a ring change that concern the cluster ID.
    private static let crashSteps: [RingStep] = [
        .foundingProposed, .foundingKept, .newerRingLearned, .changeProposed, .proposalLearned, .knowsKept, .syncedKept,
        .movedKept, .changeCommitted, .commitKept,
    ]

    let scenario: IdentityScenario
    private(set) var machines: [Machine] = []
    /// The actions. Their times count from the moment at which the established clusters are ready.
    private(set) var script: [(time: TimeSpan, action: Action)] = []
    /// N of both clusters. R and W are majorities.
    private(set) var replicas: Int
    /// The faults that recur. `addresses` swaps the addresses of two nodes.
    private(set) var faults: [FaultClass]
    /// The mean time between two faults of one family.
    let faultInterval: TimeSpan
    /// The ring change steps at which each machine may crash once.
    private(set) var armedSteps: [RingStep]
    /// Whether each machine may crash once after it has synced a cluster ID and before it has stored the ring.
    let crashesAfterID: Bool
    /// Whether the first node of each cluster keeps its address. If not, all addresses are restored when the faults end.
    let keepsFirstAddresses: Bool
    /// How long clients wait before they use a machine with a new data directory.
    let clientDelay: TimeSpan
    /// How long the other owners wait for the first owner to propose a ring change. A short time causes competing
    /// proposals.
    let ringChangeTimeout: TimeSpan
    /// Whether the run requires every node to end up in a complete cluster (INV 34).
    private(set) var mustSettle = true
    /// Whether so few disks are lost that every acknowledged write must survive.
    private(set) var keepsWrites = true
    private var random: SeededRandom

    /// Draws a plan. An injected bug affects only the choice of scenario, so correct nodes are tested with the same
    /// plans.
    init(options: SimulationOptions) {
        var random = SeededRandom(seed: options.seed).split("plan")
        self.scenario = options.plantedBug?.identityScenario ?? IdentityScenario(seed: options.seed)
        self.replicas = [1, 2, 3, 3][Int(random.below(4))]
        self.faults = [.network, .crash, .power].filter { _ in random.chance(1, in: 2) }
        self.faultInterval = .milliseconds(random.within(1_500...6_000))
        self.armedSteps = Self.crashSteps.filter { _ in random.chance(1, in: 4) }
        self.crashesAfterID = random.chance(1, in: 2)
        self.keepsFirstAddresses = random.chance(1, in: 2)
        self.clientDelay = random.chance(1, in: 2) ? .zero : .milliseconds(random.within(0...20_000))
        self.ringChangeTimeout =
            random.chance(1, in: 2) ? .milliseconds(random.within(0...20)) : RingChangeOptions().proposalDelay
        self.random = random
        self.drawScenario()
    }

    /// A one-line summary for display.
    var summary: String {
        let faults = self.faults.isEmpty ? "none" : self.faults.map(\.rawValue).joined(separator: ",")
        return "scenario=\(self.scenario.rawValue) nodes=\(self.machines.count) n=\(self.replicas) faults=\(faults)"
    }

    private mutating func drawScenario() {
        switch self.scenario {
        case .swappedAddresses: self.drawSwaps()
        case .founding: self.drawFounding()
        case .partitionedFounding:
            self.schedule(.separate([0, 2], [1, 3], self.drawTime(3_000...12_000)), within: 0...0)
            for _ in 0..<4 { self.addNewNode(.shop, seeds: Self.addresses(0..<2)) }
        case .chainedSeeds:
            for index in 0..<3 { self.addNewNode(.shop, seeds: index == 0 ? [] : [Self.address(index - 1)]) }
        case .firstSeedOnly:
            self.replicas = 1
            self.addNewNode(.shop, seeds: Self.addresses(0..<3))
        case .wipedFounder:
            for _ in 0..<3 { self.addNewNode(nil, seeds: Self.addresses(0..<3), within: 0...500) }
            self.schedule(.wipe(0, nil), within: 1_000...2_500)
            self.mustSettle = false
            self.keepsWrites = false
        case .mistypedSeed:
            self.addCluster(.shop)
            self.addNewNode(.shop, seeds: [Self.mistypedAddress])
        case .foreignSeed:
            let staging = self.addCluster(.staging)
            let seeds = Self.addresses([staging.count, staging.count + 1, 0])
            let founders = (0..<2).map { _ in self.addNewNode(nil, seeds: seeds, within: 0...500) }
            self.schedule(.separate(founders, staging, self.drawTime(0...4_000)), within: 0...0)
            self.mustSettle = false
        case .seedsInTwoClusters:
            let seeds = [self.addCluster(.shop)[0], self.addCluster(.staging)[0]]
            self.addNewNode(nil, seeds: Self.addresses(seeds))
        case .newNodeAtReusedAddress, .firstNodeAtReusedAddress: self.drawReusedAddress()
        case .wipedNode, .wipedNodeWithoutSeeds, .wipedMajority: self.drawWipes()
        case .upgrade, .upgradeBesideCluster, .upgradeWithSharedNode: self.drawUpgrade()
        }
    }

    // MARK: - Scenarios

    private mutating func drawSwaps() {
        let shop = self.addCluster(.shop)
        self.addCluster(.staging)
        self.faults.append(.addresses)
        guard self.replicas > 1, self.random.chance(1, in: 2) else { return }
        self.schedule(.loseStore(self.drawIndex(among: shop)), within: 1_000...8_000)
    }

    private mutating func drawFounding() {
        let count = Int(self.random.within(2...5))
        let kind = self.random.below(4)
        let shared = Self.addresses(0..<Int(self.random.within(1...Int64(count))))
        let spread: ClosedRange<Int64> = self.random.chance(1, in: 2) ? 0...300 : 0...6_000
        for index in 0..<count {
            var seeds = shared
            if kind == 0 { seeds = Self.addresses((0..<count).filter { $0 != index }) }
            if kind == 1, index >= shared.count { seeds = [Self.address(0), Self.mistypedAddress] }
            self.addNewNode(.shop, seeds: seeds, within: spread)
        }
    }

    private mutating func drawReusedAddress() {
        let shop = self.addCluster(.shop)
        let evicted = shop[shop.count - 1]
        self.schedule(.evict(evicted), within: 0...0)
        guard self.scenario == .newNodeAtReusedAddress else {
            let first = self.addNewNode(.staging, seeds: [], within: 1...4_000)
            self.machines[first].address = Self.address(evicted)
            // The seed of this second node does not respond until `first` has started at that address.
            self.addNewNode(.staging, seeds: [Self.address(evicted)], within: 1...8_000)
            return
        }
        let staging = self.addCluster(.staging)
        let newcomer = self.addNewNode(.staging, seeds: Self.addresses(staging), within: 1...2_000)
        self.machines[newcomer].address = Self.address(evicted)
        self.schedule(.separate([newcomer], staging, self.drawTime(0...6_000)), within: 0...0)
    }

    private mutating func drawWipes() {
        self.replicas = max(2, self.replicas)
        let shop = self.addCluster(.shop, count: self.scenario == .wipedMajority ? 3 : nil)
        if self.scenario == .wipedNode {
            let victim = self.drawIndex(among: shop)
            self.schedule(self.random.chance(2, in: 3) ? .wipe(victim, .shop) : .loseStore(victim), within: 0...4_000)
            return
        }
        self.schedule(.wipe(0, nil), within: 0...4_000)
        if self.scenario == .wipedNodeWithoutSeeds {
            for index in shop { self.machines[index].seeds = [Self.address(0)] }
            return
        }
        self.schedule(.wipe(1, nil), within: 0...4_000)
        self.schedule(.separate([0, 1], [2], self.drawTime(0...10_000)), within: 0...0)
        self.mustSettle = false
        self.keepsWrites = false
    }

    private mutating func drawUpgrade() {
        var migrated = self.addCluster(.shop)
        if self.scenario == .upgradeBesideCluster {
            self.addCluster(.staging)
            self.faults.append(.addresses)
        } else if self.scenario == .upgradeWithSharedNode {
            let staging = self.addCluster(.staging)
            let newcomer = self.addNewNode(nil, seeds: Self.addresses([0, staging[0]]), within: 0...100)
            self.schedule(.separate([newcomer], staging, self.drawTime(0...2_000)), within: 0...0)
            // Cut the new node's power before it has stored the ring. One cluster then proposes it as an owner while it
            // is still free to join the other.
            self.machines[newcomer].syncMost = .seconds(1)
            self.schedule(.cutPower(newcomer), within: 300...900)
        } else if self.random.chance(1, in: 2) {
            self.addNewNode(.shop, seeds: [Self.address(0)], within: 0...1_500)
            // A node that crashes at this step restarts with an older ring than the others.
            self.armedSteps.append(.changeCommitted)
        } else {
            migrated.append(self.machines.count)
            self.machines.append(
                Machine(
                    name: "held", cluster: .shop, address: Self.address(self.machines.count), seeds: [Self.address(0)],
                    isHeld: true))
            // The owners do not wait for the node `held`, so a crash at this step makes it miss the whole ring change.
            self.armedSteps.append(.proposalLearned)
        }
        for index in migrated {
            self.machines[index].isEstablished = false
            self.machines[index].isMigrated = true
            self.schedule(.start(index), within: 0...3_000)
        }
    }

    // MARK: - Parts

    /// Adds an established cluster whose nodes are all seeds, and returns their indices. Both clusters use the same node names.
    @discardableResult
    private mutating func addCluster(_ cluster: IntendedCluster, count: Int? = nil) -> [Int] {
        let first = self.machines.count
        let indices = Array(first..<first + (count ?? Int(self.random.within(2...3))))
        for index in indices {
            self.machines.append(
                Machine(
                    name: "n\(index - first + 1)", cluster: cluster, address: Self.address(index),
                    seeds: Self.addresses(indices), isEstablished: true))
        }
        return indices
    }

    /// Adds a node that starts with an empty data directory, and returns its index.
    @discardableResult
    private mutating func addNewNode(
        _ cluster: IntendedCluster?, seeds: [PeerAddress], within milliseconds: ClosedRange<Int64> = 0...4_000
    ) -> Int {
        let index = self.machines.count
        self.machines.append(Machine(name: "new\(index)", cluster: cluster, address: Self.address(index), seeds: seeds))
        self.schedule(.start(index), within: milliseconds)
        return index
    }

    private mutating func schedule(_ action: Action, within milliseconds: ClosedRange<Int64>) {
        let time = self.drawTime(milliseconds)
        self.script.append((time, action))
    }

    private mutating func drawTime(_ milliseconds: ClosedRange<Int64>) -> TimeSpan {
        .milliseconds(self.random.within(milliseconds))
    }

    private mutating func drawIndex(among indices: [Int]) -> Int {
        indices[Int(self.random.below(UInt64(indices.count)))]
    }

    private static func address(_ index: Int) -> PeerAddress { PeerAddress(host: "10.0.0.\(index + 1)", port: 7_400) }

    private static func addresses(_ indices: some Sequence<Int>) -> [PeerAddress] { indices.map(Self.address) }
}
