import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import Testing

/// What a node takes for the time after it has heard of its peers.
@Suite struct ClusterClockTests {
    private static let base: Int64 = 1_700_000_000_000

    /// The clocks of a machine whose wall clock is wrong by so many seconds.
    private func now(_ off: Int64, after seconds: Int64 = 10) -> Now {
        Now(
            instant: Instant.start.advanced(by: .seconds(seconds)),
            wall: WallTime(milliseconds: UInt64(Self.base + (seconds + off) * 1_000)))
    }

    private func node(_ number: Int) -> NodeID { NodeID(rawValue: UInt64(number + 1)) }

    /// The clock of the first of several machines after it has heard the others, in the order given.
    private func clock(_ offs: [Int64], after seconds: Int64 = 10) -> ClusterClock {
        var clock = ClusterClock(of: self.node(0), at: self.now(offs[0], after: seconds))
        for (number, off) in offs.enumerated().dropFirst() {
            let now = clock.read(self.now(offs[0], after: seconds))
            clock.hear(of: self.node(number), wall: self.now(off, after: seconds).wall, hybrid: .zero, at: now)
        }
        return clock
    }

    private func date(_ clock: inout ClusterClock, _ off: Int64, after seconds: Int64 = 10) -> Int64 {
        let now = clock.read(self.now(off, after: seconds))
        return (Int64(clock.date(at: now).wall.milliseconds) - Self.base) / 1_000 - seconds
    }

    /// Seconds that each clock is off, the date that the first node gives, and by what its values expire.
    @Test(
        arguments: [
            ([0], 0, 0), ([50, 0, -50], 0, 0), ([0, 50, -50], 0, 0), ([-50, 0, 50], 0, 0),
            ([-30, 0, 0], 0, 0), ([86_400, 0, 0], 0, 0), ([0, -1_000_000_000, 0], 0, 0),
            // Nobody can say which of two is right. The later one dates, as nothing is hidden then; each expires by its own.
            ([0, -30], 0, 0), ([-30, 0], 0, -30), ([-30, -30, 0, 0], 0, -30),
        ] as [([Int64], Int64, Int64)])
    func theMiddleOfAllClocksCounts(offs: [Int64], dates: Int64, expires: Int64) {
        var clock = self.clock(offs)
        #expect(self.date(&clock, offs[0]) == dates)
        let wall = Int64(clock.read(self.now(offs[0])).wall.milliseconds)
        #expect((wall - Self.base) / 1_000 - 10 == expires)
    }

    @Test func aNodeWhoseClockIsSetGoesOnByTheTimeOfTheOthers() {
        var clock = self.clock([0, 0, 0])
        #expect(self.date(&clock, 0) == 0)
        #expect(self.date(&clock, -40, after: 11) == 0)
        #expect(clock.wasSet)
        _ = clock.takeWasSet()
        _ = clock.read(self.now(-40, after: 12))
        #expect(!clock.wasSet)
    }

    @Test func aDateHeardOfIsNeverLaterThanTheNextOne() {
        var clock = self.clock([0, 0, 0])
        let heard = HybridTime(wall: self.now(20).wall, logical: 9)
        let now = clock.read(self.now(0))
        clock.hear(of: self.node(1), wall: now.wall, hybrid: heard, at: now)
        #expect(clock.date(at: now) > heard)
    }

    @Test func aClockThatIsOffIsToldOfOnceAndWhenItAgreesAgain() {
        var clock = self.clock([0, 0, -30])
        #expect(clock.newDifferences() == [ClusterClock.Difference(node: self.node(2), milliseconds: -30_000)])
        #expect(clock.newDifferences() == [])
        let now = clock.read(self.now(0, after: 20))
        clock.hear(of: self.node(2), wall: now.wall, hybrid: .zero, at: now)
        #expect(clock.newDifferences() == [ClusterClock.Difference(node: self.node(2), milliseconds: nil)])
        #expect(self.clock([-30, 0, 0]).localDifference == -30_000)
    }

    /// News that was long on its way makes a clock seem behind.
    @Test func aLateMessageChangesLittle() {
        var clock = self.clock([0, 10, 10])
        for number in 1...2 {
            let now = clock.read(self.now(0, after: 20))
            clock.hear(
                of: self.node(number), wall: WallTime(milliseconds: self.now(10, after: 20).wall.milliseconds - 700),
                hybrid: .zero, delay: .unknown, at: now)
        }
        #expect(clock.localDifference == -9_999)
    }

    /// The reading of a peer's clock, in milliseconds ahead of the true time.
    private func reading(of number: Int, in clock: ClusterClock) -> Int64? {
        let now = self.now(0)
        let reading = clock.readings(onlyDisconnected: false, at: now).first { $0.node == self.node(number) }
        return reading.map { Int64($0.wall.milliseconds) - Int64(now.wall.milliseconds) }
    }

    /// The seconds by which two reports are off, their delay, the resulting reading, and whether a probe is needed.
    @Test(
        arguments: [
            (3, .unknown, 3_000, false), (-3, .unknown, -2, true),
            (-3, .atMost(.milliseconds(10)), -2_990, false), (-3, .atMost(.seconds(1)), -2_000, true),
            (-3, .atMost(.seconds(4)), 0, true),
        ] as [(Int64, ClusterClock.Delay, Int64, Bool)])
    func onlyARoundTripSetsAReadingBack(off: Int64, delay: ClusterClock.Delay, reading: Int64, needsProbe: Bool) {
        // A first reading starts from the local clock.
        for var clock in [self.clock([0, 0]), self.clock([0])] {
            clock.setVoters((0..<2).map(self.node))
            for _ in 0..<2 {
                let result = clock.hear(
                    of: self.node(1), wall: self.now(off).wall, hybrid: .zero, delay: delay, at: self.now(0))
                #expect(result.needsProbe == needsProbe)
            }
            #expect(self.reading(of: 1, in: clock) == reading)
        }
    }

    @Test(arguments: [true, false])
    func onlyARoundTripSetsARelayedReadingBack(isKnown: Bool) {
        var clock = self.clock(isKnown ? [0, 0, 0] : [0, 0])
        clock.setVoters((0..<3).map(self.node))
        let now = self.now(0, after: 60)
        let other = ClockReading(node: self.node(2), wall: self.now(-3, after: 60).wall, ageMilliseconds: 0)
        let steps: [(delay: ClusterClock.Delay, reading: Int64?)] = [
            (.unknown, isKnown ? 0 : nil), (.atMost(.seconds(1)), -2_000), (.atMost(.zero), -3_000),
        ]
        for step in steps {
            let result = clock.hear(
                of: self.node(1), wall: now.wall, hybrid: .zero, others: [other], delay: step.delay, at: now)
            #expect(self.reading(of: 2, in: clock) == step.reading)
            #expect(result.needsProbe == (step.reading != -3_000))
        }
    }

    @Test func whoeverIsNoMemberAnyMoreIsForgotten() {
        var clock = self.clock([0, 30, 30])
        #expect(clock.localDifference == -30_000)
        clock.forget { $0 != self.node(0) }
        #expect(clock.localDifference == 0)
    }

    /// Seconds that each known clock is off, the number of voters, and what the first node concludes.
    @Test(
        arguments: [
            ([0], 1, .confirmed), ([0], 2, .unconfirmed), ([0, 5], 2, .confirmed),
            ([0, 60], 2, .disputed(milliseconds: 60_000)),
            ([7_200], 3, .unconfirmed), ([0, 0], 3, .confirmed), ([7_200, 0], 3, .disputed(milliseconds: 7_200_000)),
            ([7_200, 0, 0], 3, .confirmed), ([7_200, 0, -7_200], 3, .confirmed),
            ([7_200, 0, 0, 0], 4, .confirmed), ([60, 60, 0, 0], 4, .disputed(milliseconds: 60_000)),
            ([0, 0], 5, .unconfirmed), ([0, 0, 0], 5, .confirmed), ([0, 0, 60], 5, .disputed(milliseconds: 60_000)),
            ([60, 0, 0, 0], 5, .confirmed),
        ] as [([Int64], Int, ClusterClock.Agreement)])
    func onlyAMajorityConfirmsTheTime(offs: [Int64], voters: Int, agreement: ClusterClock.Agreement) {
        var clock = self.clock(offs)
        clock.setVoters((0..<voters).map(self.node))
        #expect(clock.agreement == agreement)
    }

    @Test func nodesThatAreNotVotersCannotOutvoteTheRing() {
        var clock = self.clock([0, 7_200, 7_200])
        clock.setVoters([self.node(0)])
        #expect(clock.agreement == .confirmed)
        #expect(clock.read(self.now(0)).wall == self.now(0).wall)
    }

    @Test func aDisputeEndsWhenTheOtherClockIsNoLongerReachable() {
        var clock = self.clock([0, 60])
        clock.setVoters((0..<2).map(self.node))
        clock.disconnect(self.node(1))
        #expect(clock.agreement == .unconfirmed)
    }

    @Test func aReadingThatTwoNodesPassBackAndForthDoesNotDrift() {
        var first = self.clock([0, 0, 30])
        var second = ClusterClock(of: self.node(1), at: self.now(0))
        first.setVoters((0..<3).map(self.node))
        second.setVoters((0..<3).map(self.node))
        first.disconnect(self.node(2))
        func pass(from sender: ClusterClock, _ number: Int, to receiver: inout ClusterClock, after seconds: Int64) {
            let others = sender.readings(onlyDisconnected: true, at: self.now(0, after: seconds))
            let arrival = self.now(0, after: seconds + 1)
            receiver.hear(of: self.node(number), wall: arrival.wall, hybrid: .zero, others: others, at: arrival)
        }
        for round: Int64 in 2...100 {
            pass(from: first, 0, to: &second, after: round * 5)
            pass(from: second, 1, to: &first, after: round * 5 + 2)
        }
        let end = self.now(0, after: 600)
        #expect(first.readings(onlyDisconnected: true, at: end).map(\.wall) == [self.now(30, after: 600).wall])
        #expect(second.readings(onlyDisconnected: true, at: end).map(\.wall) == [self.now(29, after: 600).wall])
    }

    @Test(arguments: [0, 1, UInt64.max, 1 << 48, 1 << 63])
    func nothingThatAPeerSaysTraps(wall: UInt64) {
        var clock = self.clock([0])
        for number in 1...3 {
            let now = clock.read(self.now(0))
            let other = ClockReading(node: self.node(4), wall: WallTime(milliseconds: wall), ageMilliseconds: wall)
            clock.setVoters((0...4).map(self.node))
            clock.hear(
                of: self.node(number), wall: WallTime(milliseconds: wall), hybrid: HybridTime(rawValue: wall),
                others: [other], at: now)
            _ = clock.readings(onlyDisconnected: false, at: now)
            _ = clock.date(at: clock.read(self.now(0, after: 11)))
            _ = clock.newDifferences()
        }
    }
}
