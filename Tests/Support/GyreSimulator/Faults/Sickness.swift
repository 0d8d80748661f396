import GyreBase

/// A fault that lasts on one machine until it is cured. A machine has at most one at a time.
enum Sickness: Hashable, Sendable {
    /// Every sync takes this long.
    case slowDisk(sync: TimeSpan)
    /// No sync completes, so all later writes wait too.
    case hungDisk(blocksReads: Bool)
    /// Every message to or from the machine is delayed by this much.
    case slowLink(delay: TimeSpan)
    /// The process stops for `length` at the beginning of every `period`.
    case pauses(length: TimeSpan, period: TimeSpan)
    /// No message passes to or from the machine, and its connections stay open.
    case isolation
    /// The machine is switched off.
    case absence
    /// The disk has no free space, not even in its reserve.
    case fullDisk

    /// Draws a sickness of the given family, which must be one of `FaultClass.ofSickness`.
    init(_ family: FaultClass, random: inout SeededRandom) {
        switch family {
        case .slowDisk:
            self = .slowDisk(sync: .milliseconds(random.within(30...600)))
        case .hungDisk:
            self = .hungDisk(blocksReads: random.chance(1, in: 3))
        case .slowLink:
            self = .slowLink(delay: .milliseconds(random.within(20...600)))
        case .repeatedPause:
            let period = random.within(200...2_000)
            self = .pauses(length: .milliseconds(period * random.within(2...8) / 10), period: .milliseconds(period))
        case .absence:
            self = .absence
        case .fullDisk:
            self = .fullDisk
        case .network, .crash, .power, .disk, .clock, .membership, .replicas, .upgrade, .pause, .addresses, .marks,
            .shutdown:
            preconditionFailure("the family \(family) is not a sickness")
        }
    }

    /// How long this sickness may last in a random run, in milliseconds. Some durations are long enough for the node to
    /// report a health fault.
    var millisecondsRange: ClosedRange<Int64> { self == .absence ? 10_000...600_000 : 500...25_000 }
}

extension SimulationPlan {
    /// Adds sickness fault families to the plan. They are drawn from a separate random stream, so they do not change
    /// the rest of the plan.
    mutating func drawSicknesses(_ options: SimulationOptions) {
        var random = SeededRandom(seed: options.seed).split("sickness")
        let quarters: UInt64 = self.isLarge ? 3 : 1
        for family in FaultClass.ofSickness where options.faults.contains(family) {
            if !options.hasAllFaults || random.chance(quarters, in: 4) { self.faults.append(family) }
        }
        self.faults += FaultClass.byName.filter(options.faults.contains)
    }
}
