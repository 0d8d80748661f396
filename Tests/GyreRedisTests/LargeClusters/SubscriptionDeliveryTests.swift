import GyreBase
import GyreSimulator
import Testing

/// `PUBLISH` goes only to nodes with a subscriber, so every node must know of a subscription before its confirmation.
@Suite("No subscriber misses a message")
struct SubscriptionDeliveryTests {
    private let cluster: RedisCluster

    init() throws { self.cluster = try .large() }

    /// Returns at the moment at which the confirmation arrives.
    private func subscribe(_ command: String, at node: Int, within span: TimeSpan = .milliseconds(100)) throws
        -> SimConnection
    {
        let subscriber = self.cluster.begin(command, at: node)
        let confirmation = try self.cluster.receive(on: subscriber, within: span)
        #expect(confirmation.hasSuffix(" :1"), "\(command)")
        return subscriber
    }

    private func nodes(except node: Int) -> [Int] { RedisCluster.largeNodes.filter { $0 != node } }

    @Test func afterTheConfirmation() throws {
        try self.checkEveryKindOfSubscription()
        try self.checkKeyspaceNotifications()
        try self.checkSecondSubscriber()
        try self.checkSubscriberThatReplacesAnother()
        try self.checkPipeline()
    }

    @Test func whenNodesOrLinksFail() throws {
        try self.checkRestartedPublisher()
        try self.checkRestartedSubscriber()
        try self.checkSubscriptionWithoutALink()
        try self.checkPausedPeer()
        try self.checkLostCounts()
    }

    // MARK: - Without faults

    private func checkEveryKindOfSubscription() throws {
        for (subscription, publication) in [
            ("SUBSCRIBE news", "PUBLISH news"), ("PSUBSCRIBE sport.*", "PUBLISH sport.chess"),
            ("SSUBSCRIBE orders", "SPUBLISH orders"),
        ] {
            self.cluster.delayMessages(from: 2, to: 7, for: .milliseconds(80))
            let subscriber = try self.subscribe(subscription, at: 2)
            try self.cluster.expectDelivery(to: [subscriber]) { "\(publication) \($0)" }
            subscriber.close()
        }
    }

    private func checkKeyspaceNotifications() throws {
        try self.cluster.run("CONFIG SET notify-keyspace-events E$", at: 3)
        let subscriber = try self.subscribe("SUBSCRIBE __keyevent@0__:set", at: 3)
        try self.cluster.expectDelivery(to: [subscriber]) { "SET \($0) value" }
        subscriber.close()
    }

    private func checkSecondSubscriber() throws {
        self.cluster.delayMessages(from: 4, to: 9, for: .milliseconds(80))
        let first = self.cluster.begin("SUBSCRIBE both", at: 4)
        try self.cluster.pass(.milliseconds(10))
        #expect(first.take() == "")
        let second = try self.subscribe("SUBSCRIBE both", at: 4)
        try self.cluster.expectDelivery(to: [first, second]) { "PUBLISH both \($0)" }

        // The peers know the channel by now, so a third subscriber does not wait for them.
        self.cluster.delayMessages(from: 4, to: 9, for: .milliseconds(20))
        let third = try self.subscribe("SUBSCRIBE both", at: 4, within: .milliseconds(1))
        try self.cluster.expectDelivery(to: [first, second, third]) { "PUBLISH both \($0)" }
    }

    /// The acknowledgment of an earlier subscription must not confirm a later one.
    private func checkSubscriberThatReplacesAnother() throws {
        self.cluster.delayMessages(from: 9, to: 5, for: .milliseconds(20))
        let first = self.cluster.begin("SUBSCRIBE again", at: 5)
        try self.cluster.pass(.milliseconds(5))
        first.close()
        try self.cluster.pass(.milliseconds(5))
        self.cluster.delayMessages(from: 5, to: 9, for: .milliseconds(80))
        let second = try self.subscribe("SUBSCRIBE again", at: 5)
        try self.cluster.expectDelivery(to: [second]) { "PUBLISH again \($0)" }
    }

    /// Node 0 publishes all the time, and learns of each subscription long before the last peer does.
    private func checkPipeline() throws {
        let channels = ["one", "two", "three"]
        let subscriber = self.cluster.connect(6)
        let publisher = self.cluster.connect(0)
        self.cluster.setLinkDelay(.milliseconds(5), of: 11)
        subscriber.send(channels.map { "SUBSCRIBE \($0)" } + ["PING"])
        for number in 0..<30 {
            publisher.send(channels.map { "PUBLISH \($0) \($0)-\(number)" })
            try self.cluster.pass(.milliseconds(2))
        }
        self.cluster.setLinkDelay(.zero, of: 11)
        try self.cluster.pass(.milliseconds(10))
        let words = subscriber.take().split(separator: " ")
        let replies = words.filter { $0.hasPrefix(":") || $0 == "pong" }
        #expect(replies == [":1", ":2", ":3", "pong"])
        for (place, channel) in channels.enumerated() {
            let confirmation = try #require(words.firstIndex(of: ":\(place + 1)"))
            #expect(!words[..<confirmation].contains { $0.hasPrefix("\(channel)-") })
            let numbers = words.filter { $0.hasPrefix("\(channel)-") }.compactMap { Int($0.drop { !$0.isNumber }) }
            let first = try #require(numbers.first)
            #expect(numbers == Array(first..<30))
        }
    }

    // MARK: - With faults

    /// The node publishes before its peers' subscriptions can have reached it.
    private func checkRestartedPublisher() throws {
        let subscribers = try [1, 5].map { try self.subscribe("SUBSCRIBE news", at: $0) }
        try self.cluster.kill(8)
        try self.cluster.start(8)
        for node in [1, 5] { self.cluster.delayMessages(from: node, to: 8, for: .milliseconds(40)) }
        try self.cluster.awaitLinks(of: 8)
        try self.cluster.expectDelivery(to: subscribers) { "PUBLISH news \($0)" }
        try self.cluster.expectDelivery(to: subscribers) { "PUBLISH news \($0)" }
        try converse("PUBSUB NUMSUB news -> *2 $4 news :2", in: self.cluster, on: self.cluster.connect(8))
    }

    /// The new process counts its updates from the beginning, and its peers must not take them for old ones.
    private func checkRestartedSubscriber() throws {
        for number in 0..<3 { _ = try self.subscribe("SUBSCRIBE old\(number)", at: 9) }
        try self.cluster.kill(9)
        try self.cluster.start(9)
        let early = try self.subscribe("SUBSCRIBE early", at: 9)
        try self.cluster.awaitLinks(of: 9)
        try self.cluster.expectDelivery(to: [early]) { "PUBLISH early \($0)" }
        let late = try self.subscribe("SUBSCRIBE late", at: 9)
        try self.cluster.expectDelivery(to: [late]) { "PUBLISH late \($0)" }
        try converse("PUBSUB CHANNELS old* -> *0", in: self.cluster)
    }

    private func checkSubscriptionWithoutALink() throws {
        try self.cluster.closeLink(2, 3)
        self.cluster.dropMessages(from: 2, to: 3, true)
        let subscriber = try self.subscribe("SUBSCRIBE unlinked", at: 2)
        self.cluster.dropMessages(from: 2, to: 3, false)
        self.cluster.delayMessages(from: 2, to: 3, for: .milliseconds(300))
        try self.cluster.awaitLinks(of: 2)
        try self.cluster.expectDelivery(from: [3], to: [subscriber]) { "PUBLISH unlinked \($0)" }
    }

    /// Only the first subscription waits a whole second for the paused peer.
    private func checkPausedPeer() throws {
        self.cluster.pause(10, for: .milliseconds(1_500))
        let resumesAt = self.cluster.now.advanced(by: .milliseconds(1_500))
        let first = try self.subscribe("SUBSCRIBE first", at: 4, within: .milliseconds(1_100))
        try self.cluster.expectDelivery(from: self.nodes(except: 10), to: [first]) { "PUBLISH first \($0)" }
        let second = try self.subscribe("SUBSCRIBE second", at: 4)
        try self.cluster.expectDelivery(from: self.nodes(except: 10), to: [second]) { "PUBLISH second \($0)" }
        try self.cluster.pass(resumesAt.since(self.cluster.now))
        try self.cluster.expectDelivery(to: [first]) { "PUBLISH first \($0)" }
        try self.cluster.expectDelivery(to: [second]) { "PUBLISH second \($0)" }
    }

    private func checkLostCounts() throws {
        // An update that is not acknowledged is repeated, and the confirmation waits for that.
        let subscriber = self.cluster.connect(6)
        try self.cluster.losingMessages(from: 6, to: 0) { subscriber.send(["SUBSCRIBE lost leaving"]) }
        #expect(try self.cluster.receive(2, on: subscriber, within: .milliseconds(500)).hasSuffix(" :2"))
        try self.cluster.expectDelivery(to: [subscriber]) { "PUBLISH lost \($0)" }

        // The end of a subscription is not acknowledged. The periodic digest reveals that loss.
        try self.cluster.losingMessages(from: 6, to: 0) { subscriber.send(["UNSUBSCRIBE leaving"]) }
        try self.cluster.pass(.seconds(6))
        try converse("PUBSUB NUMSUB lost leaving -> *4 $4 lost :1 $7 leaving :0", in: self.cluster)
        try self.cluster.expectDelivery(to: [subscriber]) { "PUBLISH lost \($0)" }
    }
}
