import GyreBase
import Testing

@Suite struct SmallArrayTests {
    @Test(arguments: [1, 2, 3] as [UInt64])
    func behavesLikeAnArray(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var small = SmallArray<UInt64>()
        var model: [UInt64] = []
        for _ in 0..<2_000 {
            let value = random.below(8)
            let index = Int(random.below(UInt64(model.count + 1)))
            switch random.below(5) {
            case 0:
                small.append(value)
                model.append(value)
            case 1:
                small.insert(value, at: index)
                model.insert(value, at: index)
            case 2 where index < model.count:
                small.remove(at: index)
                model.remove(at: index)
            case 3 where index < model.count:
                small[index] = value
                model[index] = value
            default:
                small.removeAll { $0 % 2 == value % 2 }
                model.removeAll { $0 % 2 == value % 2 }
            }
            #expect(Array(small) == model)
            #expect(small.first == model.first)
            #expect(small == SmallArray(model))
            #expect(small.hashValue == SmallArray(model).hashValue)
        }
    }
}
