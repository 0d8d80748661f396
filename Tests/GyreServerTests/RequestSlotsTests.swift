import Testing

@testable import GyreServer

@Suite struct RequestSlotsTests {
    /// A stop that reaches its deadline ends the requests, and the disk may finish their writes afterward.
    @Test func aLateAnswerToAnEndedRequestReachesNobody() {
        var slots = RequestSlots<String>()
        let ended = slots.insert("ended")
        #expect(slots.takeAll() == ["ended"])
        let later = slots.insert("later")
        #expect(slots.take(ended) == nil)
        #expect(slots.take(later) == "later")
    }
}
