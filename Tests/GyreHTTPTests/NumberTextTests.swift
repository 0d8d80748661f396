import GyreReports
import Testing

@Suite("Numbers in reports")
struct NumberTextTests {
    @Test("a duration prints with at most three decimals")
    func durations() {
        #expect("\(Duration.microseconds(3_861_200).roundedSeconds)" == "3.861")
        for milliseconds in 0..<10_000 {
            let text = "\(Duration.milliseconds(milliseconds).roundedSeconds)"
            #expect(text.count <= 5, "\(text)")
        }
    }

    @Test("a count agrees with its noun")
    func counts() {
        #expect([0, 1, 2].map { countText($0, "key") } == ["0 keys", "1 key", "2 keys"])
        #expect(countText(2, "key differs", "keys differ") == "2 keys differ")
    }
}
