import GyreBase
import GyreRedis
import Testing

@Suite("The ordered set of objects")
struct OrderedObjectSetTests {
    private final class Object {}

    @Test(arguments: [3, 12, 80])
    func behavesLikeAnArray(size: Int) throws {
        var random = SeededRandom(seed: UInt64(size))
        let objects = (0..<size).map { _ in Object() }
        var set = OrderedObjectSet<Object>()
        var expected: [Object] = []
        for step in 0..<2_000 {
            let object = objects[Int(random.below(UInt64(size)))]
            let isShrinking = step / 250 % 2 == 1
            if random.chance(isShrinking ? 9 : 2, in: 10) {
                set.remove(object)
                expected.removeAll { $0 === object }
            } else if !expected.contains(where: { $0 === object }) {
                set.append(object)
                expected.append(object)
            }
            try #require(set.map { ObjectIdentifier($0) } == expected.map { ObjectIdentifier($0) })
            try #require(set.count == expected.count && set.first === expected.first)
        }
    }
}
